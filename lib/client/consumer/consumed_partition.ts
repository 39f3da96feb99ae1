/**
 * This module consumes one partition that is assigned to a member of a consumer group. It claims
 * the partition (registers this member as its owner, which fences earlier owners), fetches
 * messages, and releases the partition when it is revoked.
 *
 * A message is first fetched, then delivered to the application, then done (processed by the
 * application), and finally committed. The offsets therefore always satisfy `committed <= done <=
 * delivered <= fetched`.
 */

import { Backoff, type BackoffRange } from "../../base/async/backoff.ts";
import { sleep, type Timer } from "../../base/time/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { phrase, sentence } from "../../base/text/sentence.ts";
import { inWordsOf } from "../application_wording.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { PartitionRequest, PartitionRequests } from "../connection/access.ts";
import type { ConsumerSettings } from "./consumer_options.ts";
import { PartitionReader } from "./partition_reader.ts";
import {
  type AssignedPartition,
  claimMethod,
  commitMethod,
  listOffsetsMethod,
  type Method,
} from "../../protocol/mod.ts";

/** The settings and callbacks that a consumer passes to each of its partitions. */
interface ConsumedPartitionOptions extends ConsumerSettings {
  readonly group: string;
  /** The id of the member that the partition is assigned to. */
  readonly member: string;
  /** Aborts when the consumer has stopped. */
  readonly signal: AbortSignal;
  /** Called when messages become available, or when no more will follow. */
  readonly onUpdate: (partition: ConsumedPartition) => void;
  /** Called when the partition has been released or lost to another member. */
  readonly onEnded: (partition: ConsumedPartition) => void;
  /**
   * Reports an error to the application. After a retryable error the partition tries again. After
   * any other error it waits for a seek.
   */
  readonly onFailed: (error: TrilogError) => void;
}

/**
 * The timeout of one request. Requests are retried until the consumer's retry timeout
 * (`patienceMs`) has elapsed.
 */
const REQUEST_TIMEOUT_MS = 5_000;
/**
 * The errors that mean that the partition belongs to another member or was deleted. The next
 * assignment will show this too.
 */
const PARTITION_GONE_CODES: ReadonlySet<ErrorCode> = new Set([
  "fenced",
  "no_such_topic",
  "no_such_partition",
  "topic_replaced",
]);
const RETRY_BACKOFF: BackoffRange = { firstMs: 50, longestMs: 1_000 };

export class ConsumedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly raftGroupId: string;
  readonly generation: number;
  /** Whether the partition is being moved to another member. See {@link setRevoked}. */
  isRevoked = false;
  isPaused = false;
  /**
   * The generation in which the group was created. It distinguishes the group from a deleted
   * group of the same name.
   */
  private readonly born: number;
  private readonly signal: AbortSignal;
  private readonly endController = new AbortController();
  private readonly backoff: Backoff;
  /** The records of the last fetch. Those from `nextRecord` on have not been delivered yet. */
  private records: readonly BatchRecord[] = [];
  private nextRecord = 0;
  private deliveredOffset = 0;
  /**
   * No messages exist between the delivered offset and this offset. The gap counts as done once all
   * delivered messages are done.
   */
  private gapEndOffset = 0;
  /** The offset of the first message that was delivered but not committed, if there is one. */
  private firstUncommittedOffset = 0;
  private started = false;
  /** The target of a seek that was made before consuming started. */
  private pendingSeekOffset: number | null = null;
  private seekCount = 0;
  /** The number of seeks that had been made when the offset of the current request was chosen. */
  private appliedSeekCount = 0;
  private doneOffset = 0;
  private committed = 0;
  /** The highest offset that the partition is known to have reached. */
  private knownEndOffset = 0;
  /** The offset to commit. */
  private commitTarget = 0;
  /** The commit in flight. */
  private committing: Promise<void> | null = null;
  private revokeTimer: Timer | null = null;
  /** The pending call of the application's `onRevoked` listener. */
  private revokeListener: Promise<void> | null = null;
  private draining = false;
  private finished = false;
  /** Whether the partition has failed and is waiting for a seek. */
  private suspended = false;
  /** Wakes the fetch loop. */
  private wake: (() => void) | null = null;
  private lastResponseMs: number;

  constructor(
    private readonly access: PartitionRequests,
    assignment: AssignedPartition,
    private readonly options: ConsumedPartitionOptions,
  ) {
    this.topic = assignment.topic;
    this.partition = assignment.partition;
    this.raftGroupId = assignment.raftGroupId;
    this.generation = assignment.generation;
    this.born = assignment.born;
    this.signal = AbortSignal.any([options.signal, this.endController.signal]);
    this.backoff = new Backoff(access.random, RETRY_BACKOFF);
    this.lastResponseMs = access.clock.monotonicMs();
  }

  get ended(): boolean {
    return this.signal.aborted;
  }

  /**
   * Whether no more messages will be delivered, because the end was reached or the partition
   * failed.
   */
  get atEnd(): boolean {
    return this.suspended || (this.finished && !this.hasMessages);
  }

  /** Whether {@link take} would return messages. */
  get hasMessages(): boolean {
    return !this.ended && !this.isRevoked && !this.isPaused &&
      this.nextRecord < this.records.length;
  }

  /** The timestamp of the message that {@link take} would return first. It needs {@link hasMessages}. */
  get nextTimestampMs(): number {
    return this.records[this.nextRecord].timestampMs;
  }

  /** Whether any delivered message has not been committed. */
  get uncommitted(): boolean {
    return this.committed < this.deliveredOffset;
  }

  /** The offset from which on the delivered messages are not done, or null if all are. */
  get firstUnfinishedOffset(): number | null {
    return this.doneOffset < this.deliveredOffset ? this.doneOffset : null;
  }

  get committedOffset(): number {
    return this.committed;
  }

  start(): void {
    void this.run();
  }

  /** Returns up to `count` messages and marks them as delivered. */
  take(count: number): readonly BatchRecord[] {
    if (!this.hasMessages) return [];
    const records = this.records.slice(this.nextRecord, this.nextRecord + count);
    if (!this.uncommitted) this.firstUncommittedOffset = records[0].offset;
    this.nextRecord += records.length;
    this.deliveredOffset = this.knownEndOffset = records[records.length - 1].offset + 1;
    if (this.nextRecord >= this.records.length) this.wakeUp();
    return records;
  }

  /** Marks the delivered messages as done, or only those before `offset`. */
  settle(offset: number = Infinity): void {
    this.doneOffset = Math.max(this.doneOffset, Math.min(offset, this.deliveredOffset));
    this.skipGap();
    if (this.isRevoked && this.options.autoCommit) void this.drain();
  }

  /**
   * Skips offsets that compaction or aborted transactions left empty, so that a group that has
   * processed everything shows no lag.
   */
  private skipGap(): void {
    const isEmpty = this.doneOffset === this.deliveredOffset &&
      this.gapEndOffset > this.deliveredOffset;
    // With manual commits, skipped offsets would look uncommitted and delay a revocation.
    if (!isEmpty || !this.options.autoCommit) return;
    if (!this.uncommitted) this.firstUncommittedOffset = this.gapEndOffset;
    this.doneOffset = this.deliveredOffset = this.knownEndOffset = this.gapEndOffset;
  }

  /**
   * The offset after the last delivered message, with the identity under which this member owns the
   * partition. A transaction commits the offset in this form.
   */
  get handedOut() {
    return { ...this.claimant(), born: this.born, offset: this.deliveredOffset };
  }

  markCommitted(offset: number): void {
    this.doneOffset = Math.max(this.doneOffset, offset);
    this.committed = this.commitTarget = Math.max(this.committed, offset);
    // More messages may have been delivered during the commit. An abort must rewind only to the
    // first of these newer messages.
    this.firstUncommittedOffset = Math.max(
      this.firstUncommittedOffset,
      Math.min(offset, this.deliveredOffset),
    );
    this.releaseIfCommitted();
  }

  /**
   * Rewinds to the first uncommitted message, so that it and all later ones are delivered again.
   */
  redeliver(): void {
    this.seek(this.firstUncommittedOffset);
    this.releaseIfCommitted();
  }

  /** Pauses or resumes the delivery of messages. */
  setPaused(paused: boolean): void {
    if (this.isPaused === paused || this.ended) return;
    this.isPaused = paused;
    this.options.onUpdate(this);
  }

  /**
   * Continues at another offset. Fetched messages are dropped, and delivered messages count as
   * done.
   */
  seek(offset: number): void {
    if (this.ended) return;
    this.seekCount += 1;
    this.records = [];
    this.nextRecord = this.gapEndOffset = 0;
    this.finished = false;
    if (this.started) this.deliveredOffset = this.doneOffset = this.firstUncommittedOffset = offset;
    else this.pendingSeekOffset = offset;
    this.options.onUpdate(this);
    this.wakeUp();
  }

  /**
   * Commits the messages that are done. Rejects with `fenced` if another member owns the partition.
   */
  async commit(): Promise<void> {
    await this.commitUpTo(this.doneOffset);
  }

  /**
   * Starts or cancels the revocation of the partition. While it is revoked, no more messages are
   * delivered, but delivered ones can be committed for up to `revokeMs`. Within that time, the
   * partition is kept until `revokeListener` has resolved.
   */
  setRevoked(revoked: boolean, revokeListener: Promise<void> | null = null): void {
    if (this.isRevoked === revoked || this.ended) return;
    this.isRevoked = revoked;
    this.revokeTimer?.cancel();
    this.revokeListener = revokeListener;
    revokeListener?.then(() => {
      if (this.revokeListener !== revokeListener) return;
      this.revokeListener = null;
      this.releaseIfCommitted();
    });
    if (!revoked) {
      if (this.hasMessages) this.options.onUpdate(this);
      return;
    }
    this.revokeTimer = this.access.clock.after(this.options.revokeMs, () => this.end());
    if (this.options.autoCommit) void this.drain();
    this.releaseIfCommitted();
    this.options.onUpdate(this);
  }

  /** Stops consuming the partition immediately. */
  end(): void {
    if (this.ended) return;
    this.revokeTimer?.cancel();
    this.endController.abort();
    this.wakeUp();
    this.options.onEnded(this);
  }

  private releaseIfCommitted(): void {
    const isFullyCommitted = !this.uncommitted && this.committing === null;
    if (this.isRevoked && isFullyCommitted && this.revokeListener === null) this.end();
  }

  /**
   * Commits the messages that are done, and retries for as long as the revocation is in progress.
   */
  private async drain(): Promise<void> {
    if (this.draining) return;
    this.draining = true;
    while (!this.ended && this.isRevoked && this.committed < this.doneOffset) {
      await this.commit().catch(() => sleep(this.access.clock, RETRY_BACKOFF.firstMs));
    }
    this.draining = false;
  }

  private async commitUpTo(offset: number): Promise<void> {
    this.commitTarget = Math.max(this.commitTarget, offset);
    if (this.commitTarget <= this.committed) return;
    await (this.committing ??= this.commitToTarget());
    this.releaseIfCommitted();
  }

  private async commitToTarget(): Promise<void> {
    try {
      while (this.committed < this.commitTarget) {
        const offset = this.commitTarget;
        // Only the partition can refuse an offset beyond its end. The commit may therefore go to
        // the coordinator only if the offset is known to be within the partition.
        await this.request(
          commitMethod,
          { ...this.claimant(), offset },
          offset <= this.knownEndOffset,
        );
        this.committed = Math.max(this.committed, offset);
      }
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "fenced") this.end();
      // Drop the offset whose commit failed. That offset may be invalid, and a seek may since have
      // moved to a lower offset.
      this.commitTarget = this.committed;
      throw error;
    } finally {
      this.committing = null;
    }
  }

  private async run(): Promise<void> {
    while (!this.ended) {
      try {
        await this.claimAndConsume();
      } catch (thrown) {
        if (!this.ended) await this.recover(toTrilogError(thrown));
      }
    }
  }

  private async recover(error: TrilogError): Promise<void> {
    if (PARTITION_GONE_CODES.has(error.code)) return this.end();
    // A seek was made while the failed request was in flight, so try the new offset first.
    if (this.appliedSeekCount !== this.seekCount) return;
    const unresponsiveMs = this.access.clock.monotonicMs() - this.lastResponseMs;
    const withinTimeout = unresponsiveMs <= this.options.patienceMs;
    if (error.retryable && withinTimeout) {
      return await sleep(this.access.clock, this.backoff.next());
    }
    this.suspended = !error.retryable;
    this.options.onFailed(error);
    if (this.suspended) await this.waitForWakeUp();
    else await sleep(this.access.clock, this.backoff.next());
    this.suspended = false;
    this.recordResponse();
  }

  /** Claims the partition and consumes it until it is released. */
  private async claimAndConsume(): Promise<void> {
    this.appliedSeekCount = this.seekCount;
    const claim = { ...this.claimant(), born: this.born };
    const { offset } = await this.request(claimMethod, claim, true);
    if (this.ended) return;
    // After an outage, consuming resumes after the messages that were already delivered since this
    // member claimed the partition.
    if (!this.started) await this.startFromCommitted(offset);
    while (!this.ended) await this.readLoop();
  }

  /** Starts at the committed offset, or at the target of a seek that was made in the meantime. */
  private async startFromCommitted(committed: number | null): Promise<void> {
    if (committed !== null) this.startAt(committed);
    else if (this.pendingSeekOffset === null) await this.startAtBound(this.options.from);
    if (this.pendingSeekOffset !== null) {
      this.startAt(this.pendingSeekOffset);
      this.committed = this.commitTarget = committed ?? -1;
    }
    this.started = true;
  }

  private startAt(offset: number): void {
    this.firstUncommittedOffset = this.deliveredOffset = this.doneOffset = offset;
    this.committed = this.commitTarget = offset;
  }

  private async boundAt(at: "earliest" | "latest"): Promise<number> {
    const { offset } = await this.request(listOffsetsMethod, { at, timeMs: 0 });
    this.knownEndOffset = offset;
    return offset;
  }

  /**
   * Starts at the first offset or at the end of the partition. If `shouldCommit` is true, the offset is
   * committed immediately. That is needed when starting at the end, because the next owner would
   * otherwise start at a later end, and when the committed offset was beyond the end.
   */
  private async startAtBound(
    at: "earliest" | "latest",
    shouldCommit = at === "latest",
  ): Promise<void> {
    const { seekCount } = this;
    const offset = await this.boundAt(at);
    if (seekCount !== this.seekCount) return;
    this.startAt(offset);
    if (shouldCommit) {
      this.committed = -1;
      await this.commitUpTo(offset);
    }
  }

  /**
   * Reads from the current position until the partition is released or a seek moves the position.
   */
  private async readLoop(): Promise<void> {
    const seekCount = this.appliedSeekCount = this.seekCount;
    const { maxBytes, until, signal, onLoss } = this.options;
    const { topic, partition } = this;
    const end = until(topic, partition);
    const reader = new PartitionReader(this.access, topic, partition, {
      from: this.deliveredOffset,
      maxBytes,
      patienceMs: REQUEST_TIMEOUT_MS,
      signal,
      groupId: this.raftGroupId,
      ...onLoss && { onLoss: (from, to) => onLoss({ topic, partition, from, to }) },
    });
    // The position is past `until`. Either other members advanced that far, or the offset does not
    // exist.
    if (this.deliveredOffset > end && reader.offset > await this.boundAt("latest")) {
      await this.skipTo(reader);
    }
    while (!this.ended && seekCount === this.seekCount) {
      if (reader.offset >= end) {
        this.finished = true;
        await this.notifyAndWait();
        continue;
      }
      const records = await this.fetch(reader);
      if (this.ended || seekCount !== this.seekCount) return;
      this.records = records.filter(({ offset }) => offset < end);
      this.nextRecord = 0;
      if (this.records.length > 0) await this.notifyAndWait();
      else {
        this.gapEndOffset = Math.min(reader.offset, end);
        this.skipGap();
      }
    }
  }

  private async fetch(reader: PartitionReader): Promise<readonly BatchRecord[]> {
    try {
      const fetched = await this.unlessWoken(reader.next());
      this.recordResponse();
      return fetched?.records ?? [];
    } catch (thrown) {
      const error = toTrilogError(thrown);
      const isCurrent = this.appliedSeekCount === this.seekCount;
      if (error.code !== "offset_out_of_range" || this.ended || !isCurrent) throw error;
      await this.skipTo(reader, error);
      return [];
    }
  }

  /**
   * Applies `onBehind` when retention has deleted the next message or the position is beyond the
   * end.
   */
  private async skipTo(reader: PartitionReader, cause?: TrilogError): Promise<void> {
    const { onBehind, group } = this.options;
    const end = await this.boundAt("latest");
    if (this.appliedSeekCount !== this.seekCount) return;
    const isBeyond = reader.offset > end;
    if (onBehind === "fail") {
      const reason = isBeyond
        ? `the partition ends at offset ${end}, so new messages before this offset would be ` +
          "skipped"
        : "the message no longer exists";
      const action = `consume ${this.topic}/${this.partition} at offset ${reader.offset}`;
      const flag = phrase("flag_of_option", " (--on-behind)");
      const advice = sentence`reset the group, seek, or choose another onBehind${flag}`;
      const message = sentence`Cannot ${action} for group ${group}: ${reason}; ${advice}`;
      throw inWordsOf(this.access, new TrilogError("offset_out_of_range", message, { cause }));
    }
    await this.startAtBound(onBehind, isBeyond);
    reader.seek(this.deliveredOffset);
  }

  /** Notifies the consumer and waits for {@link waitForWakeUp}. */
  private async notifyAndWait(): Promise<void> {
    const waitForWakeUp = this.waitForWakeUp();
    this.options.onUpdate(this);
    await waitForWakeUp;
  }

  /**
   * Resolves when all fetched messages have been delivered, after a seek, or when the partition is
   * released.
   */
  private waitForWakeUp(): Promise<void> {
    if (this.ended) return Promise.resolve();
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  /**
   * Returns the result of `work`, or null if a seek or the release of the partition comes first.
   */
  private async unlessWoken<T>(work: Promise<T>): Promise<T | null> {
    const { promise, resolve, reject } = Promise.withResolvers<T | null>();
    this.wake = () => resolve(null);
    work.then(resolve, reject);
    try {
      return await promise;
    } finally {
      this.wake = null;
    }
  }

  private wakeUp(): void {
    this.wake?.();
    this.wake = null;
  }

  private claimant() {
    const { group, member } = this.options;
    return { group, generation: this.generation, member };
  }

  private recordResponse(): void {
    this.lastResponseMs = this.access.clock.monotonicMs();
    this.backoff.reset();
  }

  /**
   * Sends a request to the partition. If `viaCoordinator` is true, the group's coordinator may answer
   * instead.
   */
  private async request<Request extends PartitionRequest, Result>(
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    viaCoordinator = false,
  ): Promise<Result> {
    const { topic, partition, signal } = this;
    const group = viaCoordinator ? this.options.group : undefined;
    const requestOptions = {
      deadlineMs: REQUEST_TIMEOUT_MS,
      signal,
      pin: { raftGroupId: this.raftGroupId },
      group,
    };
    const response = await this.access.partitionRequest(
      topic,
      partition,
      method,
      request,
      requestOptions,
    );
    this.recordResponse();
    return response;
  }
}
