/**
 * This module decides whether a process has room for a very large HTTP body. Its copies appear
 * within a few turns of the event loop, which is too fast for the guard, so the garbage of earlier
 * requests is collected beforehand.
 */

import type { RuntimeMemory } from "./process_guard.ts";

/** The resident memory grows by up to this multiple of a body's size, most of which is garbage. */
const PEAK_FACTOR = 10;
/** A collection is repeated only after this fraction of the budget has been allocated, or freed. */
const CHANGE_FRACTION = 0.02;

/** Returns a function that makes room for a body, and returns whether there is enough. */
export function bodyRoom(
  { usage, collector }: RuntimeMemory,
  budgetBytes: number,
): (bodyBytes: number) => boolean {
  /** What survived the last collection, unless a body has been admitted since. */
  let survivedBytes = -Infinity;
  const makeRoom = (bodyBytes: number) => {
    const fits = () => usage().residentBytes + bodyBytes * PEAK_FACTOR <= budgetBytes;
    if (collector === null || fits()) return true;
    // Retries of a body that never fits must not pause the process again and again.
    if (Math.abs(usage().allocatedBytes - survivedBytes) < budgetBytes * CHANGE_FRACTION) {
      return false;
    }
    collector.shrink();
    survivedBytes = usage().allocatedBytes;
    return fits();
  };
  return (bodyBytes) => {
    const hasRoom = makeRoom(bodyBytes);
    // A body leaves free pages that stay resident, even after the runtime has collected its copies.
    if (hasRoom) survivedBytes = -Infinity;
    return hasRoom;
  };
}
