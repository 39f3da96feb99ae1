/**
 * MACHINE. This module remembers the last batch that a partition has appended from the outbox of each
 * coordinator partition. An outbox has one batch in flight for each partition, so no earlier batch
 * can still be unacknowledged.
 */

import * as t from "../base/encoding/codec.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";

/** The last batch that a partition has appended from the outbox of a coordinator partition. */
export const outboxMark = t.record({
  coordinator: t.whole,
  coordinatorEpoch: t.whole,
  number: t.whole,
  baseOffset: t.whole,
});
export type OutboxMark = t.Decoded<typeof outboxMark>;

/** Returns whether a partition with this mark has appended a batch of the same coordinator. */
export function isCoveredBy(
  mark: OutboxMark,
  batch: Pick<OutboxMark, "coordinatorEpoch" | "number">,
): boolean {
  return (batch.coordinatorEpoch - mark.coordinatorEpoch || batch.number - mark.number) <= 0;
}

const storedMarks = t.list(outboxMark);

export class OutboxMarks {
  private readonly marks = new Map<number, OutboxMark>();

  get isEmpty(): boolean {
    return this.marks.size === 0;
  }

  list(): OutboxMark[] {
    return [...this.marks.values()];
  }

  /** Returns the mark that shows a batch to be a repetition, or null if the batch is new. */
  covering(batch: Omit<OutboxMark, "baseOffset">): OutboxMark | null {
    const last = this.marks.get(batch.coordinator);
    return last !== undefined && isCoveredBy(last, batch) ? last : null;
  }

  set(mark: OutboxMark): void {
    this.marks.set(mark.coordinator, mark);
  }

  checksum(): number {
    return mixOf(...this.list().flatMap(({ number, baseOffset }) => [number, baseOffset]));
  }

  store(): Packable {
    return storedMarks.encode(this.list());
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): OutboxMarks {
    const restored = new OutboxMarks();
    for (const mark of storedMarks.decode(packed, "marks of outboxes")) restored.set(mark);
    return restored;
  }
}
