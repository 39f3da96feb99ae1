/** PURE. This module states how the key locks of an ordered group agree with its table of jobs. */

import { assert } from "../../../base/assert.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { SharePartition } from "../table/work_group.ts";

interface ListedLock {
  readonly holders: readonly number[];
  /** The jobs that have asked for the lock. Some of them may have been cancelled since. */
  readonly waiters: readonly number[];
}

/**
 * Throws an `AssertionError` unless each key has one holder and each blocked job will get a turn.
 * The locks must have been recovered. `revived` lists the jobs that have yet to ask for theirs.
 */
export function checkKeyLocks(
  { group, table }: SharePartition,
  locks: readonly ListedLock[],
  revived: readonly OffsetRange[],
): void {
  const stateOf = (offset: number) => table.at(offset)?.state ?? "finished";
  for (const { holders } of locks) {
    assert(holders.length > 0, `a locked key of ${group} has a holder`);
    // The jobs that were running when their group became ordered share a key until they stop.
    assert(
      holders.length === 1 || holders.every((offset) => stateOf(offset) === "leased"),
      `a key of ${group} has one holder`,
    );
    for (const state of holders.map(stateOf)) {
      const hasEnded = state === "finished" || state === "dead" || state === "copied";
      assert(!hasEnded, `a ${state} job of ${group} holds no key`);
    }
  }
  const holders = new Set(locks.flatMap(({ holders }) => holders));
  const waiters = new Set(locks.flatMap(({ waiters }) => waiters));
  // An SQS client receives the followers of a holder too, which keep their turns while invisible.
  for (const { from, to, state } of table.listIn(["leased", "invisible", "blocked"])) {
    for (let offset = from; offset < to; offset += 1) {
      if (holders.has(offset)) continue;
      assert(state !== "leased", `a running job of ${group} holds its key`);
      assert(
        waiters.has(offset) || revived.some((jobs) => jobs.from <= offset && offset < jobs.to),
        `each ${state} job of ${group} has a turn for its key`,
      );
    }
  }
}
