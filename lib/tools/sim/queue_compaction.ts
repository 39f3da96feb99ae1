/**
 * What a compaction may do to a simulated partition, by the simplest possible rules: a message stays at
 * its offset as it is, or goes because its key has a later one, or a tombstone because its time is over.
 */

import { textOf, utf8 } from "../../base/bytes.ts";
import { patchBaseOffset, readBatchHeader } from "../../queue/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../queue/batch/batch_reader.ts";
import type { OutgoingMessage } from "../../queue/client/outgoing.ts";
import type { CommandOf } from "../../queue/partition/commands.ts";
import type { CompactionSettings } from "../../queue/protocol/mod.ts";
import type { Noted } from "./command_watch.ts";

/** So many keys have a partition's messages. */
const KEYS = 7;
/** Every so many messages one is a tombstone. */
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

/** A message of a name that no other has; `number`: how many its client has sent. */
export function keyedMessage(name: string, number: number): OutgoingMessage {
  const key = utf8(`k${number % KEYS}`);
  if (number % TOMBSTONE_EVERY > 0) return { key, value: utf8(name) };
  return { key, value: null, headers: [{ key: "name", value: utf8(name) }] };
}

/** The name of a message, with a key or without one. */
export function nameOfRecord({ value, headers }: Pick<BatchRecord, "value" | "headers">): string {
  return textOf(value ?? headers[0].value!);
}

interface Kept {
  readonly name: string;
  readonly key: string | null;
  readonly isTombstone: boolean;
  isGone: boolean;
}

export class CompactedMessages {
  /** By offset. */
  private readonly messages: Kept[] = [];
  /** The last offset of each key. */
  private readonly last = new Map<string, number>();
  private readonly rounds: { readonly to: number; readonly timeMs: number }[] = [];

  constructor(private readonly demand: (holds: boolean, message: string) => void) {}

  append(record: BatchRecord): void {
    const key = record.key === null ? null : textOf(record.key);
    if (key !== null) this.last.set(key, this.messages.length);
    const isTombstone = record.value === null;
    this.messages.push({ name: nameOfRecord(record), key, isTombstone, isGone: false });
  }

  /** Judges what was left out; returns the batch as consumers see it. `start`: first offset that is kept. */
  place(
    { batch, ended }: CommandOf<"place">,
    { term, timeMs }: Pick<Noted<unknown>, "term" | "timeMs">,
    start: number,
  ): Uint8Array {
    const { baseOffset: from, offsets } = readBatchHeader(batch);
    const present = new Map([...recordsOf(batch)].map((record) => [record.offset, record]));
    for (let offset = from; offset < from + offsets; offset += 1) {
      const message = this.messages[offset];
      const record = present.get(offset);
      if (record !== undefined) {
        const isSame = nameOfRecord(record) === message.name && !message.isGone;
        this.demand(isSame, `a compaction has put something else at ${offset}`);
      } else if (!message.isGone) {
        const mayGo = offset < start || this.mayGo(offset, timeMs, start);
        this.demand(mayGo, `a compaction has removed ${message.name} at ${offset}`);
        message.isGone = true;
      }
    }
    if (ended !== null) this.rounds.push({ to: from + offsets, timeMs });
    const seen = batch.slice();
    patchBaseOffset(seen, from, term);
    return seen;
  }

  private mayGo(offset: number, timeMs: number, start: number): boolean {
    const { key, isTombstone } = this.messages[offset];
    if (key === null || this.last.get(key)! > offset) return true;
    // Else an old value would be the key's last one again.
    const isAlone = this.messages.slice(start, offset).every((one) =>
      one.key !== key || one.isGone
    );
    return isTombstone && isAlone &&
      this.rounds.some((round) => round.to > offset && round.timeMs + TOMBSTONE_MS <= timeMs);
  }
}
