/**
 * This module reads one partition in offset order. It prefetches the next messages while the caller
 * processes the current ones. Leader changes and lost connections only cause a delay.
 */

import { endOfGapAt, isRestoreJump } from "../../protocol/topics/epoch_offsets.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import { type ErrorCode, toTrilogError } from "../../base/errors.ts";
import { readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../protocol/batch/batch_reader.ts";
import type { PartitionPin, PartitionRequests } from "../connection/access.ts";
import { warnOfLoss } from "./losses.ts";
import { type Message, messageOf } from "./message.ts";
import { choiceOption, integerOption } from "../options.ts";
import type { FetchResponse } from "../../protocol/mod.ts";
import { mayHaveJumped, PartitionReads } from "./partition_reads.ts";

/** The options of a partition reader. Only `from` is required. */
export interface ReaderOptions {
  /** The offset of the first message to read. */
  readonly from: number;
  /**
   * What to do if retention has deleted the next message. `fail`, the default, rejects with
   * `offset_out_of_range`. `earliest` and `latest` continue at the start or the end of the
   * partition.
   */
  readonly onBehind?: "earliest" | "latest" | "fail";
  /** The number of bytes to fetch in one request. Defaults to 1 MiB. */
  readonly maxBytes?: number;
  /** How long the broker may wait for a message to arrive, in milliseconds. Defaults to 500. */
  readonly maxWaitMs?: number;
  /**
   * How long `next` retries without any response before it fails, in milliseconds. Defaults to
   * 30,000.
   */
  readonly patienceMs?: number;
  /**
   * Aborting this signal ends a loop over the reader without an error, and `offset` is then that of
   * the first message that the loop has not received. `next` no longer retries failed attempts.
   */
  readonly signal?: AbortSignal;
  /**
   * What to do if the topic was deleted and created again. `fail`, the default, rejects with
   * `topic_replaced`. `restart` continues at the first message of the new topic.
   */
  readonly onReplaced?: "restart" | "fail";
  /**
   * Called when the messages from offset `from` up to but excluding `to` were lost in an unclean
   * recovery. Reading continues after them. By default the reader prints a warning.
   */
  readonly onLoss?: (from: number, to: number) => void;
  /**
   * The partition's Raft group id, if the caller knows it.
   *
   * @internal
   */
  readonly groupId?: string;
}

/**
 * Consecutive messages, and the start and end offsets of their partition at the time of the fetch.
 */
export interface Fetched {
  /** The messages. The list is empty if none arrived in time. */
  readonly records: readonly BatchRecord[];
  /** The partition number. */
  readonly partition: number;
  /** The offset of the oldest retained message. */
  readonly startOffset: number;
  /** The offset that the next message will get. */
  readonly endOffset: number;
}

const MAX_BYTES = 1024 * 1024;
const MAX_WAIT_MS = 500;
const DEFAULT_TIMEOUT_MS = 30_000;
/**
 * Reading the clock for every message would slow a fast loop by a fifth. A loop that has taken this
 * many steps within one slice therefore reads it only once in `STEPS_PER_CHECK` steps.
 */
const FAST_LOOP_STEPS = 1_000;
const STEPS_PER_CHECK = 16;

/** Reads one partition in offset order. Use `client.reader` to create it. */
export class PartitionReader implements AsyncIterable<Message> {
  private position: number;
  /** The offset of the message that a loop has received last, until it asks for the next one. */
  private offsetInHand: number | null = null;
  private prefetched: Promise<FetchResponse> | null = null;
  private readonly pin: PartitionPin;

  /** @internal */
  constructor(
    private readonly client: Pick<
      PartitionRequests,
      "partitionRequest" | "clock" | "isApplication" | "warn"
    >,
    readonly topic: string,
    readonly partition: number,
    private readonly options: ReaderOptions,
  ) {
    this.position = integerOption("from", options.from, 0);
    choiceOption("onBehind", options.onBehind ?? "fail", ["earliest", "latest", "fail"]);
    choiceOption("onReplaced", options.onReplaced ?? "fail", ["restart", "fail"]);
    this.pin = { raftGroupId: options.groupId ?? null };
  }

  /**
   * The offset at which a new reader would skip nothing. In a loop, and after the loop has been left,
   * it stays at the message in hand until you ask for the next one.
   */
  get offset(): number {
    return this.offsetInHand ?? this.position;
  }

  /** Continues at another offset. */
  seek(offset: number): void {
    this.position = integerOption("offset", offset, 0);
    this.offsetInHand = this.prefetched = null;
  }

  /**
   * Returns the next messages. Do not call it again before it has settled. Rejects with
   * `offset_out_of_range` (see `onBehind`, or call `seek`), `no_such_topic`, `topic_replaced` (see
   * `onReplaced`), or `unavailable` if no broker answered within `patienceMs`. After an error, the
   * next call tries again.
   */
  async next(): Promise<Fetched> {
    this.offsetInHand = null;
    const requestedOffset = this.position;
    const response = await this.responseAt(requestedOffset);
    const restoredTo = mayHaveJumped(response, requestedOffset)
      ? (await this.partitionReads(0).gaps()).restoredTo
      : 0;
    const { startOffset, endOffset } = response;
    const records: BatchRecord[] = [];
    const fetched = { records, partition: this.partition, startOffset, endOffset };
    // A seek was made during the fetch, so the response is discarded.
    if (this.position !== requestedOffset) return fetched;
    for (const batch of response.batches) {
      const { baseOffset, offsets } = readBatchHeader(batch);
      // Offsets that compaction removed still belong to a batch, so a gap between batches means
      // loss.
      if (baseOffset > this.position) this.reportLoss(this.position, baseOffset, restoredTo);
      for (const record of recordsOf(batch)) {
        if (record.offset >= requestedOffset) records.push(record);
      }
      this.position = Math.max(this.position, baseOffset + offsets);
    }
    // An empty response before the end offset means that the remaining offsets were lost. Skip
    // them, so that a reader that waits for the end reaches it.
    if (
      response.batches.length === 0 && startOffset <= requestedOffset && requestedOffset < endOffset
    ) {
      this.reportLoss(requestedOffset, endOffset, restoredTo);
      this.position = endOffset;
    }
    if (this.position < endOffset) {
      this.prefetched = this.fetch(this.position);
      awaitedLater(this.prefetched);
    }
    return fetched;
  }

  /**
   * Returns the prefetched response or fetches one. Moves the position if it is in a lost range
   * before the first message, or if `onBehind` or `onReplaced` applies.
   */
  private async responseAt(requestedOffset: number): Promise<FetchResponse> {
    const { prefetched } = this;
    this.prefetched = null;
    try {
      return await (prefetched ?? this.fetch(requestedOffset));
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "offset_out_of_range" && await this.passLostRange(requestedOffset)) {
        return { batches: [], startOffset: this.position, endOffset: this.position };
      }
      const at = this.resumePoint(code);
      if (at === null) throw thrown;
      // Keep the old topic's Raft group id until the new topic has responded, so that the next call
      // can try again.
      const pin = code === "topic_replaced" ? { raftGroupId: null } : this.pin;
      const offset = await this.partitionReads(0, pin).offset(at);
      this.pin.raftGroupId = pin.raftGroupId;
      if (this.position === requestedOffset) this.position = offset;
      return { batches: [], startOffset: offset, endOffset: offset };
    }
  }

  /**
   * Moves behind the lost range that contains `offset`, and returns whether there is one. If a
   * recovery has lost the oldest messages, the partition starts behind the gap, and the broker
   * refuses its offsets like those that retention has deleted.
   */
  private async passLostRange(offset: number): Promise<boolean> {
    const gaps = await this.partitionReads(0).gaps();
    const end = endOfGapAt(gaps, offset);
    if (end === null) return false;
    // A seek during the requests takes precedence.
    if (this.position !== offset) return true;
    this.reportLoss(offset, end, gaps.restoredTo);
    this.position = end;
    return true;
  }

  /** Reports a gap, unless it is only the jump of a restore. */
  private reportLoss(from: number, to: number, restoredTo: number): void {
    if (isRestoreJump({ from, to }, restoredTo)) return;
    const { topic, partition, options: { onLoss } } = this;
    if (onLoss) onLoss(from, to);
    else warnOfLoss(this.client, { topic, partition, from, to });
  }

  /** Returns where reading resumes after an error, or null if it does not resume. */
  private resumePoint(code: ErrorCode): "earliest" | "latest" | null {
    const { onBehind = "fail", onReplaced = "fail" } = this.options;
    if (code === "offset_out_of_range" && onBehind !== "fail") return onBehind;
    return code === "topic_replaced" && onReplaced === "restart" ? "earliest" : null;
  }

  /** Iterates over single messages until `signal` aborts. Rejects in the same cases as {@link next}. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Message, void, undefined> {
    let stepsInSlice = 0;
    const { signal } = this.options;
    this.offsetInHand = null;
    while (!signal?.aborted) {
      const records = signal
        ? await this.recordsUnlessAborted(signal)
        : (await this.next()).records;
      const end = this.position;
      let received = 0;
      try {
        for (const record of records) {
          if (signal?.aborted) return;
          received += 1;
          this.offsetInHand = record.offset;
          yield messageOf(this.topic, this.partition, record);
          stepsInSlice += 1;
          const isDue = stepsInSlice <= FAST_LOOP_STEPS || stepsInSlice % STEPS_PER_CHECK === 0;
          const turn = isDue && this.client.clock.yieldIfBusy?.();
          if (turn) {
            await turn;
            stepsInSlice = 0;
          }
          this.offsetInHand = null;
        }
      } finally {
        // A loop that ends early must not skip the rest of its batch. A seek by its body takes
        // precedence.
        if (received < records.length && this.position === end) {
          this.position = records[received].offset;
          this.prefetched = null;
        }
      }
    }
  }

  /** It abandons only the fetch, because an abandoned call of `next` would still move the position. */
  private async recordsUnlessAborted(signal: AbortSignal): Promise<readonly BatchRecord[]> {
    await unlessAborted(
      Promise.allSettled([this.prefetched ??= this.fetch(this.position)]),
      signal,
    );
    try {
      return signal.aborted ? [] : (await this.next()).records;
    } catch (thrown) {
      if (signal.aborted) return [];
      throw thrown;
    }
  }

  /** Fetches from an offset, and retries until a broker responds. */
  private async fetch(offset: number): Promise<FetchResponse> {
    const { maxBytes = MAX_BYTES, maxWaitMs = MAX_WAIT_MS } = this.options;
    return await this.partitionReads(maxWaitMs).fetch(offset, maxBytes, { maxWaitMs });
  }

  /**
   * Returns a helper for requests that are retried until a broker responds or `patienceMs` has
   * elapsed.
   */
  private partitionReads(extraMs: number, pin = this.pin): PartitionReads {
    const { patienceMs: timeoutMs = DEFAULT_TIMEOUT_MS, signal } = this.options;
    const requestOptions = { deadlineMs: timeoutMs + extraMs, signal, pin };
    return new PartitionReads(this.client, this, () => requestOptions);
  }
}
