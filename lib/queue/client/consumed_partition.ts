/**
 * One partition that was granted to a member of a consumer group: claims it, fetches, keeps count
 * of what was handed out and committed, and gives it up when it is to go to another member.
 *
 *     committed <= done <= handed out <= fetched
 */

import { Backoff, type PauseRange } from "../../base/backoff.ts";
import { sleep, type Timer } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { BatchRecord } from "../batch/batch_reader.ts";
import type { PartitionRequest, PartitionRequests } from "./access.ts";
import type { ConsumerSettings } from "./consumer_options.ts";
import { PartitionReader } from "./partition_reader.ts";
import {
  type AssignedPartition,
  claimMethod,
  commitMethod,
  listOffsetsMethod,
  type Method,
} from "../protocol/mod.ts";

/** What a partition needs of its consumer. */
interface ConsumedOptions extends ConsumerSettings {
  readonly group: string;
  /** Name of the member that the partition is granted to. */
  readonly member: string;
  /** Aborts when the consumer has stopped. */
  readonly signal: AbortSignal;
  /** There are messages to hand out, or there will be no more. */
  readonly onNews: (partition: ConsumedPartition) => void;
  /** It is not consumed here any more: given up, or lost to another member. */
  readonly onEnded: (partition: ConsumedPartition) => void;
  /**
   * The program gets this error. Where the error is retryable it is tried again; else the
   * partition waits for a seek.
   */
  readonly onFailed: (error: TrilogError) => void;
}

/** For one request; it is repeated until the consumer's patience is over. */
const REQUEST_MS = 5_000;
/** The partition is another member's, or was deleted; the managers will say so, too. */
const GONE: ReadonlySet<ErrorCode> = new Set([
  "fenced",
  "no_such_topic",
  "no_such_partition",
  "topic_replaced",
]);
const PAUSES: PauseRange = { firstMs: 50, longestMs: 1_000 };

export class ConsumedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly groupId: string;
  readonly generation: number;
  /** Whether it is to go to another member; see {@link setRevoked}. */
  isRevoked = false;
  isPaused = false;
  private readonly born: number;
  private readonly signal: AbortSignal;
  private readonly ending = new AbortController();
  private readonly backoff: Backoff;
  /** Fetched and not handed out. */
  private records: readonly BatchRecord[] = [];
  private nextRecord = 0;
  private handed = 0;
  /** Behind what was handed out nothing lies before this offset; it counts as done together with that. */
  private emptyTo = 0;
  /** The first of those that were handed out and not committed, where there are any. */
  private openFrom = 0;
  private started = false;
  /** Where a seek sent it before it had begun. */
  private sought: number | null = null;
  private seeks = 0;
  /** How many seeks there were when what is asked for now was chosen. */
  private heededSeeks = 0;
  private done = 0;
  private committed = 0;
  /** The partition has offsets up to here, as far as is known. */
  private seen = 0;
  /** What is to be committed, and the work on it. */
  private wanted = 0;
  private committing: Promise<void> | null = null;
  private revokeTimer: Timer | null = null;
  /** The program's listener to the revocation, until it is done. */
  private listening: Promise<void> | null = null;
  private draining = false;
  private finished = false;
  /** It failed, and waits for a seek. */
  private suspended = false;
  /** Ends what the run waits for. */
  private wake: (() => void) | null = null;
  private answeredMs: number;

  constructor(
    private readonly access: PartitionRequests,
    grant: AssignedPartition,
    private readonly options: ConsumedOptions,
  ) {
    this.topic = grant.topic;
    this.partition = grant.partition;
    this.groupId = grant.groupId;
    this.generation = grant.generation;
    this.born = grant.born;
    this.signal = AbortSignal.any([options.signal, this.ending.signal]);
    this.backoff = new Backoff(access.random, PAUSES);
    this.answeredMs = access.clock.monotonicMs();
  }

  get ended(): boolean {
    return this.signal.aborted;
  }

  /** Whether nothing more will be handed out: the end was reached, or it failed. */
  get atEnd(): boolean {
    return this.suspended || (this.finished && !this.hasMessages);
  }

  /** Whether {@link take} has something. */
  get hasMessages(): boolean {
    return !this.ended && !this.isRevoked && !this.isPaused &&
      this.nextRecord < this.records.length;
  }

  /** Whether something that was handed out is not committed. */
  get uncommitted(): boolean {
    return this.committed < this.handed;
  }

  start(): void {
    void this.run();
  }

  /** Up to `count` messages; they count as handed out from now on. */
  take(count: number): readonly BatchRecord[] {
    if (!this.hasMessages) return [];
    const taken = this.records.slice(this.nextRecord, this.nextRecord + count);
    if (!this.uncommitted) this.openFrom = taken[0].offset;
    this.nextRecord += taken.length;
    this.handed = this.seen = taken[taken.length - 1].offset + 1;
    if (this.nextRecord >= this.records.length) this.wakeUp();
    return taken;
  }

  /** The program is done with what was handed out, or with what of it lies before `offset`. */
  settle(offset: number = Infinity): void {
    this.done = Math.max(this.done, Math.min(offset, this.handed));
    this.passOver();
    if (this.isRevoked && this.options.autoCommit) void this.drain();
  }

  /** Compactions and aborted transactions leave offsets out: a group with nothing to do is at the end. */
  private passOver(): void {
    const isEmpty = this.done === this.handed && this.emptyTo > this.handed;
    // A program that commits by itself is not to be waited for.
    if (!isEmpty || !this.options.autoCommit) return;
    if (!this.uncommitted) this.openFrom = this.emptyTo;
    this.done = this.handed = this.seen = this.emptyTo;
  }

  /** All that was handed out, as a transaction commits it. */
  get handedOut() {
    return { ...this.claimant(), born: this.born, offset: this.handed };
  }

  committedElsewhere(offset: number): void {
    this.done = Math.max(this.done, offset);
    this.committed = this.wanted = Math.max(this.committed, offset);
    // Messages may have been delivered during the commit: an abort must rewind only to those.
    this.openFrom = Math.max(this.openFrom, Math.min(offset, this.handed));
    this.giveUpWhenClean();
  }

  /** What is not committed was not done, and comes again. */
  handOutAgain(): void {
    this.seek(this.openFrom);
    this.giveUpWhenClean();
  }

  /** While it is paused nothing is handed out. */
  setPaused(paused: boolean): void {
    if (this.isPaused === paused || this.ended) return;
    this.isPaused = paused;
    this.options.onNews(this);
  }

  /** Goes on at another offset; what was fetched is dropped, what was handed out counts as done. */
  seek(offset: number): void {
    if (this.ended) return;
    this.seeks += 1;
    this.records = [];
    this.nextRecord = this.emptyTo = 0;
    this.finished = false;
    if (this.started) this.handed = this.done = this.openFrom = offset;
    else this.sought = offset;
    this.options.onNews(this);
    this.wakeUp();
  }

  /** Commits what is done. Rejects with `fenced` where another member has the partition. */
  async commit(): Promise<void> {
    await this.commitUpTo(this.done);
  }

  /**
   * The partition is to go to another member (or is not any more): what was handed out may still
   * be committed for a while, nothing else is handed out. It stays until `listening` has resolved.
   */
  setRevoked(revoked: boolean, listening: Promise<void> | null = null): void {
    if (this.isRevoked === revoked || this.ended) return;
    this.isRevoked = revoked;
    this.revokeTimer?.cancel();
    this.listening = listening;
    listening?.then(() => {
      if (this.listening !== listening) return;
      this.listening = null;
      this.giveUpWhenClean();
    });
    if (!revoked) {
      if (this.hasMessages) this.options.onNews(this);
      return;
    }
    this.revokeTimer = this.access.clock.after(this.options.revokeMs, () => this.end());
    if (this.options.autoCommit) void this.drain();
    this.giveUpWhenClean();
    this.options.onNews(this);
  }

  /** Stops consuming it at once. */
  end(): void {
    if (this.ended) return;
    this.revokeTimer?.cancel();
    this.ending.abort();
    this.wakeUp();
    this.options.onEnded(this);
  }

  private giveUpWhenClean(): void {
    const clean = !this.uncommitted && this.committing === null;
    if (this.isRevoked && clean && this.listening === null) this.end();
  }

  /** Commits what is done, as often as it takes, while the partition is to go and is not gone. */
  private async drain(): Promise<void> {
    if (this.draining) return;
    this.draining = true;
    while (!this.ended && this.isRevoked && this.committed < this.done) {
      await this.commit().catch(() => sleep(this.access.clock, PAUSES.firstMs));
    }
    this.draining = false;
  }

  private async commitUpTo(offset: number): Promise<void> {
    this.wanted = Math.max(this.wanted, offset);
    if (this.wanted <= this.committed) return;
    await (this.committing ??= this.commitWanted());
    this.giveUpWhenClean();
  }

  private async commitWanted(): Promise<void> {
    try {
      while (this.committed < this.wanted) {
        const offset = this.wanted;
        // Only the partition itself can refuse an offset that it does not have.
        await this.request(commitMethod, { ...this.claimant(), offset }, offset <= this.seen);
        this.committed = Math.max(this.committed, offset);
      }
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "fenced") this.end();
      // The next commit is of what is done then: a seek may have gone back from an impossible offset.
      this.wanted = this.committed;
      throw error;
    } finally {
      this.committing = null;
    }
  }

  private async run(): Promise<void> {
    while (!this.ended) {
      try {
        await this.begin();
      } catch (thrown) {
        if (!this.ended) await this.recover(toTrilogError(thrown));
      }
    }
  }

  private async recover(error: TrilogError): Promise<void> {
    if (GONE.has(error.code)) return this.end();
    // A seek came while the failure was on its way here: it is tried at the new place first.
    if (this.heededSeeks !== this.seeks) return;
    const silentMs = this.access.clock.monotonicMs() - this.answeredMs;
    const patient = silentMs <= this.options.patienceMs;
    if (error.retryable && patient) return await sleep(this.access.clock, this.backoff.next());
    this.suspended = !error.retryable;
    this.options.onFailed(error);
    if (this.suspended) await this.woken();
    else await sleep(this.access.clock, this.backoff.next());
    this.suspended = false;
    this.answered();
  }

  /** Claims the partition and consumes it until it is given up. */
  private async begin(): Promise<void> {
    this.heededSeeks = this.seeks;
    const claim = { ...this.claimant(), born: this.born };
    const { offset } = await this.request(claimMethod, claim, true);
    if (this.ended) return;
    // After an outage it goes on behind what was handed out under this claim already.
    if (!this.started) await this.startBehind(offset);
    while (!this.ended) await this.readOn();
  }

  /** Begins at the committed offset, or where a seek has sent it meanwhile. */
  private async startBehind(committed: number | null): Promise<void> {
    if (committed !== null) this.startAt(committed);
    else if (this.sought === null) await this.startAtBound(this.options.from);
    if (this.sought !== null) {
      this.startAt(this.sought);
      this.committed = this.wanted = committed ?? -1;
    }
    this.started = true;
  }

  private startAt(offset: number): void {
    this.openFrom = this.handed = this.done = offset;
    this.committed = this.wanted = offset;
  }

  private async boundAt(at: "earliest" | "latest"): Promise<number> {
    const { offset } = await this.request(listOffsetsMethod, { at, timeMs: 0 });
    this.seen = offset;
    return offset;
  }

  /**
   * `latest` is committed at once: else the next owner would begin at a later end. So is what takes
   * the place of an offset beyond the end.
   */
  private async startAtBound(at: "earliest" | "latest", commits = at === "latest"): Promise<void> {
    const { seeks } = this;
    const offset = await this.boundAt(at);
    if (seeks !== this.seeks) return;
    this.startAt(offset);
    if (commits) {
      this.committed = -1;
      await this.commitUpTo(offset);
    }
  }

  /** Reads from its position until it has ended or a seek sends it elsewhere. */
  private async readOn(): Promise<void> {
    const seeks = this.heededSeeks = this.seeks;
    const { maxBytes, until, signal } = this.options;
    const { topic, partition } = this;
    const end = until(topic, partition);
    const reader = new PartitionReader(this.access, topic, partition, {
      from: this.handed,
      maxBytes,
      patienceMs: REQUEST_MS,
      signal,
      groupId: this.groupId,
      onLoss: (from, to) => this.options.onLoss({ topic, partition, from, to }),
    });
    // Others may have come further than the end that this member looked up; or there is no such offset.
    if (this.handed > end && reader.offset > await this.boundAt("latest")) {
      await this.skipTo(reader);
    }
    while (!this.ended && seeks === this.seeks) {
      if (reader.offset >= end) {
        this.finished = true;
        await this.announce();
        continue;
      }
      const records = await this.fetch(reader);
      if (this.ended || seeks !== this.seeks) return;
      this.records = records.filter(({ offset }) => offset < end);
      this.nextRecord = 0;
      if (this.records.length > 0) await this.announce();
      else {
        this.emptyTo = Math.min(reader.offset, end);
        this.passOver();
      }
    }
  }

  private async fetch(reader: PartitionReader): Promise<readonly BatchRecord[]> {
    try {
      const fetched = await this.unlessWoken(reader.next());
      this.answered();
      return fetched?.records ?? [];
    } catch (thrown) {
      const error = toTrilogError(thrown);
      const isWanted = this.heededSeeks === this.seeks;
      if (error.code !== "offset_out_of_range" || this.ended || !isWanted) throw error;
      await this.skipTo(reader, error);
      return [];
    }
  }

  /** Retention was faster than this group, or the group is beyond the end. */
  private async skipTo(reader: PartitionReader, cause?: TrilogError): Promise<void> {
    const { onBehind, group } = this.options;
    const end = await this.boundAt("latest");
    if (this.heededSeeks !== this.seeks) return;
    const isBeyond = reader.offset > end;
    if (onBehind === "fail") {
      const state = isBeyond
        ? `the partition ends at ${end}, and the new messages up to there would be skipped`
        : "the message is not there any more";
      throw new TrilogError(
        "offset_out_of_range",
        `Cannot consume ${this.topic}/${this.partition} at offset ${reader.offset} for group ` +
          `${group}: ${state}; reset the group, seek, or choose another onBehind (--on-behind)`,
        { cause },
      );
    }
    await this.startAtBound(onBehind, isBeyond);
    reader.seek(this.handed);
  }

  /** Notifies the consumer, and waits: see {@link woken}. */
  private async announce(): Promise<void> {
    const woken = this.woken();
    this.options.onNews(this);
    await woken;
  }

  /** Resolves when all messages are taken, after a seek, and at the end. */
  private woken(): Promise<void> {
    if (this.ended) return Promise.resolve();
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }

  /** What `work` comes to, or null where a seek or the end comes first. */
  private async unlessWoken<T>(work: Promise<T>): Promise<T | null> {
    const { promise, resolve, reject } = deferred<T | null>();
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

  private answered(): void {
    this.answeredMs = this.access.clock.monotonicMs();
    this.backoff.reset();
  }

  /** `atHome`: the group's home may answer. */
  private async request<Request extends PartitionRequest, Answer>(
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    atHome = false,
  ): Promise<Answer> {
    const { topic, partition, signal } = this;
    const group = atHome ? this.options.group : undefined;
    const bounds = { deadlineMs: REQUEST_MS, signal, pin: { groupId: this.groupId }, group };
    const answer = await this.access.partitionRequest(topic, partition, method, request, bounds);
    this.answered();
    return answer;
  }
}
