/**
 * Positions of the consumers of the HTTP API. One replicated step both chooses the next message
 * and moves on, so a crash neither loses nor repeats it; the last request of each consumer is
 * remembered with its answer, so a repeat of that request gets the same message (or the same
 * emptiness) again.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { CommandOf, DequeueResult } from "./commands.ts";

/** Which offsets a partition has. */
export interface OffsetBounds {
  readonly startOffset: number;
  readonly endOffset: number;
  /** Where the first message at or after an offset lies; null: there is none. */
  locate(offset: number): { readonly baseOffset: number } | null;
}

const storedCursor = t.record({
  consumer: t.whole,
  nextOffset: t.whole,
  /** Of the last request; null: it bore no id. */
  requestId: t.nullable(t.text),
  /** Requests answered, repeats not counted. */
  turn: t.whole,
  /** These two are the last answer. */
  offset: t.nullable(t.whole),
  skipped: t.whole,
});
type Cursor = t.Decoded<typeof storedCursor>;
const storedCursors = t.list(storedCursor);

export class ConsumerTable {
  private consumers = new Map<number, Cursor>();

  /** Positions of all consumers, sorted by id. */
  list(): Pick<Cursor, "consumer" | "nextOffset">[] {
    return this.sorted().map(({ consumer, nextOffset }) => ({ consumer, nextOffset }));
  }

  ids(): Iterable<number> {
    return this.consumers.keys();
  }

  get size(): number {
    return this.consumers.size;
  }

  /** Offset from which a consumer goes on; null for one that never came here. */
  next(consumer: number): number | null {
    return this.consumers.get(consumer)?.nextOffset ?? null;
  }

  /** How many requests of a consumer were answered here, repeats not counted. */
  turn(consumer: number): number {
    return this.consumers.get(consumer)?.turn ?? 0;
  }

  /**
   * Fixes the consumer's next message. A consumer begins at the first message there is. A repeat whose
   * message retention has taken away gets the next one, if it comes in the present turn: an attempt
   * that was held up does not.
   */
  dequeue({ consumer, requestId, turn }: CommandOf<"dequeue">, index: OffsetBounds): DequeueResult {
    const cursor = this.consumers.get(consumer);
    const present = this.turn(consumer);
    const repeated = requestId !== null && cursor?.requestId === requestId ? cursor : null;
    const given = repeated?.offset ?? null;
    // Retention or a compaction may have taken it.
    const isGone = given !== null &&
      (given < index.startOffset || (index.locate(given)?.baseOffset ?? given) > given);
    if (repeated !== null && !(isGone && turn === present)) {
      return { offset: given, skipped: repeated.skipped };
    }
    if (turn !== null && turn !== present) throw late(consumer, turn, present);
    if (cursor === undefined) this.checkRoom(consumer);
    const wanted = repeated?.offset ?? cursor?.nextOffset ?? index.startOffset;
    const found = index.locate(wanted);
    const offset = found === null ? null : Math.max(wanted, found.baseOffset, index.startOffset);
    const arrived = offset ?? Math.max(wanted, index.endOffset);
    const skipped = arrived - wanted;
    const nextOffset = offset === null ? arrived : offset + 1;
    const moved = { consumer, nextOffset, requestId, turn: present + 1, offset, skipped };
    this.consumers.set(consumer, moved);
    return { offset, skipped };
  }

  /** Whether there was such a consumer. */
  delete(consumer: number): boolean {
    return this.consumers.delete(consumer);
  }

  /** A list, sorted by id; `isWanted`: which consumers are in it. */
  store(isWanted: (consumer: number) => boolean = () => true): readonly Packable[] {
    const wanted = this.sorted().filter(({ consumer }) => isWanted(consumer));
    return storedCursors.encode(wanted) as readonly Packable[];
  }

  /** Adds what `store` of a table has given, or a part of that list; throws `malformed`. */
  add(packed: Packable): void {
    for (const one of storedCursors.decode(packed, "consumers")) {
      this.consumers.set(one.consumer, one);
    }
  }

  /** The table that `store` described; throws `malformed`. */
  static restore(packed: Packable): ConsumerTable {
    const table = new ConsumerTable();
    table.add(packed);
    return table;
  }

  private sorted(): Cursor[] {
    return [...this.consumers.values()].sort((left, right) => left.consumer - right.consumer);
  }

  private checkRoom(consumer: number): void {
    if (this.consumers.size < limits.partitionConsumers) return;
    throw new TrilogError(
      "overloaded",
      `Cannot consume as consumer ${consumer}: too many consumers are registered`,
    );
  }
}

function late(consumer: number, turn: number, present: number): TrilogError {
  return new TrilogError(
    "stale_sequence",
    `Cannot consume as consumer ${consumer}: the request is for turn ${turn} and ${present} were ` +
      "taken",
  );
}
