/**
 * Reads one partition in order of offset. The next part is fetched while the caller works on the
 * one it has; a change of leader or a lost connection is not seen, only waited for.
 */

import { type ErrorCode, toTrilogError } from "../../base/errors.ts";
import { readBatchHeader } from "../batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../batch/batch_reader.ts";
import type { PartitionPin, PartitionRequests } from "./access.ts";
import { type Message, messageOf } from "./message.ts";
import { choiceOption, wholeOption } from "./options.ts";
import type { FetchAnswer } from "../protocol/mod.ts";
import { PartitionReads } from "./partition_reads.ts";

/** Where and how to read; all but `from` have defaults. */
export interface ReaderOptions {
  /** Offset of the first message wanted. */
  readonly from: number;
  /**
   * What to do where the next message is not there any more (retention dropped it, or it was lost
   * in a recovery): reject with `offset_out_of_range` (`fail`, the default), or go on at the
   * partition's `earliest` or `latest` message.
   */
  readonly onBehind?: "earliest" | "latest" | "fail";
  /** Bytes asked for at once. Default 1 MiB. */
  readonly maxBytes?: number;
  /** Longest time the broker may wait for a message, in milliseconds. Default 500. */
  readonly maxWaitMs?: number;
  /** Time without any answer after which `next` fails, in milliseconds. Default 30 s. */
  readonly patienceMs?: number;
  /** Once it is aborted, a failed attempt is the last. */
  readonly signal?: AbortSignal;
  /**
   * What to do where the topic was deleted and another of its name was made: `fail` with
   * `topic_replaced` (the default), or `restart` at the new topic's first message.
   */
  readonly onReplaced?: "restart" | "fail";
  /**
   * Called where no message has the offsets from `from` to before `to`: those that had them were lost
   * in a recovery. Reading goes on behind them.
   */
  readonly onLoss?: (from: number, to: number) => void;
  /**
   * The group that the partition is, where the caller has it.
   *
   * @internal
   */
  readonly groupId?: string;
}

/** Messages that follow each other, and the ends of their partition when they were read. */
export interface Fetched {
  /** Possibly none, when nothing came in time. */
  readonly records: readonly BatchRecord[];
  /** Number of the partition. */
  readonly partition: number;
  /** Offset of the first message that is kept. */
  readonly startOffset: number;
  /** Offset that the next message will get. */
  readonly endOffset: number;
}

const MAX_BYTES = 1024 * 1024;
const MAX_WAIT_MS = 500;
const PATIENCE_MS = 30_000;

/** One partition, front to back; made by `client.reader`. */
export class PartitionReader implements AsyncIterable<Message> {
  private position: number;
  private ahead: Promise<FetchAnswer> | null = null;
  private readonly pin: PartitionPin;

  /** @internal */
  constructor(
    private readonly client: Pick<PartitionRequests, "partitionRequest">,
    readonly topic: string,
    readonly partition: number,
    private readonly options: ReaderOptions,
  ) {
    this.position = wholeOption("from", options.from, 0);
    choiceOption("onBehind", options.onBehind ?? "fail", ["earliest", "latest", "fail"]);
    choiceOption("onReplaced", options.onReplaced ?? "fail", ["restart", "fail"]);
    this.pin = { groupId: options.groupId ?? null };
  }

  /** Offset of the next message that {@link next} gives. */
  get offset(): number {
    return this.position;
  }

  /** Goes on at another offset. */
  seek(offset: number): void {
    this.position = wholeOption("offset", offset, 0);
    this.ahead = null;
  }

  /**
   * The next messages. Rejects with `offset_out_of_range` (see `onBehind`; `seek` goes on), with
   * `no_such_topic`, with `topic_replaced` (see `onReplaced`), or with `unavailable` when no broker
   * answered for the reader's patience; the next call asks again. One call at a time.
   */
  async next(): Promise<Fetched> {
    const asked = this.position;
    const answer = await this.answerAt(asked);
    const { startOffset, endOffset } = answer;
    const records: BatchRecord[] = [];
    const fetched = { records, partition: this.partition, startOffset, endOffset };
    const { onLoss = () => {} } = this.options;
    // A seek came meanwhile: what was asked for is not wanted any more.
    if (this.position !== asked) return fetched;
    for (const batch of answer.batches) {
      const { baseOffset, offsets } = readBatchHeader(batch);
      // What a compaction has left out belongs to a batch all the same.
      if (baseOffset > this.position) onLoss(this.position, baseOffset);
      for (const record of recordsOf(batch)) {
        if (record.offset >= asked) records.push(record);
      }
      this.position = Math.max(this.position, baseOffset + offsets);
    }
    // The last offsets were lost, too: a reader with an end must come to it.
    if (answer.batches.length === 0 && startOffset <= asked && asked < endOffset) {
      onLoss(asked, endOffset);
      this.position = endOffset;
    }
    if (this.position < endOffset) {
      this.ahead = this.fetch(this.position);
      // The next call awaits it, if there is one.
      this.ahead.catch(() => {});
    }
    return fetched;
  }

  /** What was fetched ahead or is fetched now; elsewhere where the option says so. */
  private async answerAt(asked: number): Promise<FetchAnswer> {
    const { ahead } = this;
    this.ahead = null;
    try {
      return await (ahead ?? this.fetch(asked));
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      const at = this.goesOnAt(code);
      if (at === null) throw thrown;
      // Until the new topic has answered, this reads the old one: the next call tries again.
      const pin = code === "topic_replaced" ? { groupId: null } : this.pin;
      const offset = await this.reads(0, pin).offset(at);
      this.pin.groupId = pin.groupId;
      if (this.position === asked) this.position = offset;
      return { batches: [], startOffset: offset, endOffset: offset };
    }
  }

  /** Where reading goes on after a failure; null: it does not. */
  private goesOnAt(code: ErrorCode): "earliest" | "latest" | null {
    const { onBehind = "fail", onReplaced = "fail" } = this.options;
    if (code === "offset_out_of_range" && onBehind !== "fail") return onBehind;
    return code === "topic_replaced" && onReplaced === "restart" ? "earliest" : null;
  }

  /** The messages one by one, without an end; rejects where {@link next} does. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Message, void, undefined> {
    for (;;) {
      const { records } = await this.next();
      for (const record of records) yield messageOf(this.topic, this.partition, record);
    }
  }

  /** One request, repeated until a broker has answered. */
  private async fetch(offset: number): Promise<FetchAnswer> {
    const { maxBytes = MAX_BYTES, maxWaitMs = MAX_WAIT_MS } = this.options;
    return await this.reads(maxWaitMs).fetch(offset, maxBytes, { maxWaitMs });
  }

  /** Requests that are repeated until a broker has answered or the patience is over. */
  private reads(extraMs: number, pin = this.pin): PartitionReads {
    const { patienceMs = PATIENCE_MS, signal } = this.options;
    const bounds = { deadlineMs: patienceMs + extraMs, signal, pin };
    return new PartitionReads(this.client, this, () => bounds);
  }
}
