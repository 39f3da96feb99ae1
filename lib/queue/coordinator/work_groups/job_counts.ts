/**
 * PURE. This module computes the counts of jobs that every view of a work group shows.
 *
 * The code uses these terms for jobs:
 *
 * - A `waiting` job may be delivered once its due time has come.
 * - A `taken` job has been delivered to a worker, which runs it or is about to.
 * - A `lent` job has been delivered to an SQS client, and is hidden until a deadline.
 * - A `blocked` job waits for an earlier job with the same key.
 * - A `dead` job has failed and is not retried automatically.
 * - A `copied` job is dead, has been copied to the dead-letter topic, and is still listed.
 *
 * A lent job counts as running until its deadline, and as ready after it.
 */

import type { JobCounts } from "../../protocol/work.ts";
import { classesOf, DELIVERABLE } from "./table/job_states.ts";
import type { WorkTable } from "./table/work_table.ts";

export interface CountedPartition {
  readonly table: WorkTable;
  /** The end offset of the partition, as far as the coordinator knows it. */
  readonly endOffset: number;
}

const LENT = classesOf("lent");

/**
 * Returns the counts of some share partitions of one group at the time `nowMs`, which is read from
 * the clock that timestamps the entries of the coordinator partition's log. A job whose due time is
 * unknown, for example after a restore, counts as ready since the group was created.
 */
export function jobCounts(
  partitions: readonly CountedPartition[],
  nowMs: number,
  createdAtMs: number,
): JobCounts {
  const sum = (count: (table: WorkTable, endOffset: number) => number) =>
    partitions.reduce((total, { table, endOffset }) => total + count(table, endOffset), 0);
  const delayed = sum((table) => table.delayedAt(nowMs));
  const overdue = sum((table) => table.dueAt(LENT, nowMs).count);
  const ready = sum((table) => table.count("waiting")) - delayed + overdue;
  const oldestMs = partitions.reduce(
    (oldestMs, { table }) => Math.min(oldestMs, table.lowestMark(DELIVERABLE) || createdAtMs),
    nowMs,
  );
  return {
    ready,
    delayed,
    blocked: sum((table) => table.count("blocked")),
    running: sum((table) => table.count("taken") + table.count("lent")) - overdue,
    dead: sum((table) => table.count("dead") + table.count("copied")),
    unscanned: sum((table, endOffset) => Math.max(0, endOffset - table.next)),
    oldestReadyAgeMs: ready === 0 ? null : Math.round(nowMs - oldestMs),
    // Only a forged backup can make this difference negative.
    completed: sum((table) => Math.max(0, table.count("finished") - table.totals.uncompleted)),
    failedAttempts: sum(({ totals }) => totals.failedAttempts),
    cancelled: sum(({ totals }) => totals.cancelled),
    expired: sum(({ totals }) => totals.expired),
    lost: sum((table) => table.lost),
  };
}
