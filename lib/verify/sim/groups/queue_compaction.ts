/**
 * This module is a simple reference model of compaction in a simulated partition. A message either
 * stays unchanged at its offset, or is removed because a later message has the same key. A
 * tombstone may also be removed when its retention time has passed.
 */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { patchBaseOffset, readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../../protocol/batch/batch_reader.ts";
import type { OutgoingMessage } from "../../../client/producer/outgoing.ts";
import type { CommandOf } from "../../../partition/commands.ts";
import type { CompactionSettings } from "../../../protocol/mod.ts";
import type { LoggedCommand } from "./command_watch.ts";

/** The number of distinct keys in a partition. */
const KEYS = 7;
/** One in this many messages is a tombstone. */
const TOMBSTONE_EVERY = 5;
const TOMBSTONE_MS = 700;

export const COMPACTION: CompactionSettings = {
  dirtyPermille: 200,
  lagMs: 0,
  longestLagMs: Number.MAX_SAFE_INTEGER,
  tombstoneMs: TOMBSTONE_MS,
  segmentBytes: 2 ** 20,
  segmentMs: 1_000,
};

/**
 * Returns a keyed message with a unique name. `number` is the number of messages that its client
 * has sent.
 */
export function keyedMessage(name: string, number: number): OutgoingMessage {
  const key = utf8(`k${number % KEYS}`);
  if (number % TOMBSTONE_EVERY > 0) return { key, value: utf8(name) };
  return { key, value: null, headers: [{ key: "name", value: utf8(name) }] };
}

/** Returns the name of a message, which a tombstone carries in a header. */
export function nameOfRecord({ value, headers }: Pick<BatchRecord, "value" | "headers">): string {
  return textOf(value ?? headers[0].value!);
}

interface ModelMessage {
  readonly name: string;
  readonly key: string | null;
  readonly isTombstone: boolean;
  isRemoved: boolean;
}

export class CompactedMessages {
  /** The messages, indexed by offset. */
  private readonly messages: ModelMessage[] = [];
  /** The last offset of each key. */
  private readonly lastOffsetByKey = new Map<string, number>();
  private readonly rounds: { readonly to: number; readonly timeMs: number }[] = [];

  constructor(private readonly assertInvariant: (holds: boolean, message: string) => void) {}

  append(record: BatchRecord): void {
    const key = record.key === null ? null : textOf(record.key);
    if (key !== null) this.lastOffsetByKey.set(key, this.messages.length);
    const isTombstone = record.value === null;
    this.messages.push({ name: nameOfRecord(record), key, isTombstone, isRemoved: false });
  }

  /**
   * Checks that a compacted batch omits only messages that may be removed, and returns the batch as
   * consumers see it. The command `place` stores such a batch; its field `ended` is not null for
   * the last batch of a compaction round. A compaction round is one pass over the partition.
   * `start` is the first retained offset.
   */
  applyCompactedBatch(
    { batch, ended }: CommandOf<"place">,
    { term, timeMs }: Pick<LoggedCommand<unknown>, "term" | "timeMs">,
    start: number,
  ): Uint8Array {
    const { baseOffset: from, offsets } = readBatchHeader(batch);
    const present = new Map([...recordsOf(batch)].map((record) => [record.offset, record]));
    for (let offset = from; offset < from + offsets; offset += 1) {
      const message = this.messages[offset];
      const record = present.get(offset);
      if (record !== undefined) {
        const isSame = nameOfRecord(record) === message.name && !message.isRemoved;
        this.assertInvariant(isSame, `a compaction has changed the message at offset ${offset}`);
      } else if (!message.isRemoved) {
        const mayBeRemoved = offset < start || this.mayBeRemoved(offset, timeMs, start);
        this.assertInvariant(
          mayBeRemoved,
          `a compaction has removed ${message.name} at offset ${offset}`,
        );
        message.isRemoved = true;
      }
    }
    if (ended !== null) this.rounds.push({ to: from + offsets, timeMs });
    const visible = batch.slice();
    patchBaseOffset(visible, from, term);
    return visible;
  }

  private mayBeRemoved(offset: number, timeMs: number, start: number): boolean {
    const { key, isTombstone } = this.messages[offset];
    if (key === null || this.lastOffsetByKey.get(key)! > offset) return true;
    // A tombstone must outlive the earlier values of its key, because one of them would otherwise
    // become the latest again.
    const hasNoEarlierValue = this.messages.slice(start, offset).every((one) =>
      one.key !== key || one.isRemoved
    );
    return isTombstone && hasNoEarlierValue &&
      this.rounds.some((round) => round.to > offset && round.timeMs + TOMBSTONE_MS <= timeMs);
  }
}
