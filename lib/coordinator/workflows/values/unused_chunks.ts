/**
 * PURE. A coordinator tells the leader of its value partition which chunks are neither referenced nor
 * held. The caller must first pass a read barrier. A chunk that was unused then stays unused, because
 * every later reference is to a later append.
 */

import { OffsetRanges } from "../../../partition/offset_ranges.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { finishedRangesMethod, ResponseOf } from "../../../protocol/mod.ts";
import type { RecordTable } from "../record_table.ts";
import type { ValueHolds } from "./value_holds.ts";

type Holds = Pick<ValueHolds, "floor">;

function* referencedRanges(records: RecordTable): Generator<OffsetRange, void, void> {
  for (const { steps } of records.withLargeValues()) {
    for (const { largeValue } of steps) {
      const bounds = largeValue?.bounds ?? [];
      for (let at = 0; at < bounds.length; at += 2) yield { from: bounds[at], to: bounds[at + 1] };
    }
  }
}

/** Returns the first offset that is in use, or the highest safe integer if none is. */
export function firstUsedOffset(records: RecordTable, { floor }: Holds): number {
  return referencedRanges(records)
    .reduce((lowest, { from }) => Math.min(lowest, from), Math.min(floor, Number.MAX_SAFE_INTEGER));
}

/** Returns the first page of the unused offsets in [from, to), which has at most `maxRanges`. */
export function unusedRangesPage(
  records: RecordTable,
  { floor }: Holds,
  { from, to }: OffsetRange,
  maxRanges: number,
): ResponseOf<typeof finishedRangesMethod> {
  const end = Math.min(to, floor);
  const used = referencedRanges(records).filter((range) => range.to > from && range.from < end)
    .toArray().sort((left, right) => left.from - right.from);
  const unused = new OffsetRanges();
  let next = from;
  for (const range of used) {
    if (unused.bounds.length >= 2 * maxRanges) return { bounds: unused.bounds, next };
    unused.append(next, range.from);
    next = Math.max(next, range.to);
  }
  return { bounds: unused.append(next, end).bounds, next: null };
}
