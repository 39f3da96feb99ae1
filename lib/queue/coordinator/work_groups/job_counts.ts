/**
 * PURE. This module computes the counts of jobs that every view of a work group shows.
 *
 * An invisible job counts as running until it is due again, and then as ready.
 */

import { offsetsWithoutJumps } from "../../protocol/epoch_offsets.ts";
import type { JobCounts } from "../../protocol/work.ts";
import { classesOf, DELIVERABLE } from "./table/job_states.ts";
import type { WorkTable } from "./table/work_table.ts";

export interface CountedPartition {
  readonly table: WorkTable;
  /** The end offset of the partition, as far as the coordinator knows it. */
  readonly endOffset: number;
}

const INVISIBLE = classesOf("invisible");

/**
 * Returns the counts of some share partitions of one group at the log time `nowMs`. A job whose due
 * time is unknown, for example after a restore, counts as ready since the group was created.
 */
export function jobCounts(
  partitions: readonly CountedPartition[],
  nowMs: number,
  createdAtMs: number,
): JobCounts {
  const sum = (count: (table: WorkTable, endOffset: number) => number) =>
    partitions.reduce((total, { table, endOffset }) => total + count(table, endOffset), 0);
  const delayed = sum((table) => table.delayedAt(nowMs));
  const suspended = sum((table) => table.suspendedAt(nowMs));
  const overdue = sum((table) => table.dueAt(INVISIBLE, nowMs).count);
  const ready = sum((table) => table.count("waiting")) - delayed + overdue;
  const oldestMs = partitions.reduce(
    (oldestMs, { table }) => Math.min(oldestMs, table.earliestMs(DELIVERABLE) || createdAtMs),
    nowMs,
  );
  return {
    ready,
    delayed: delayed - suspended,
    blocked: sum((table) => table.count("blocked")),
    running: sum((table) => table.count("leased") + table.count("invisible")) - overdue,
    dead: sum((table) => table.count("dead") + table.count("copied")),
    unscanned: sum(unscannedIn),
    oldestReadyAgeMs: ready === 0 ? null : Math.round(nowMs - oldestMs),
    // Only a forged backup can make this difference negative.
    completed: sum((table) => Math.max(0, table.count("finished") - table.totals.uncompleted)),
    failedAttempts: sum(({ totals }) => totals.failedAttempts),
    cancelled: sum(({ totals }) => totals.cancelled),
    expired: sum(({ totals }) => totals.expired),
    lost: sum((table) => table.lost),
    suspended,
    superseded: sum(({ totals }) => totals.superseded),
  };
}

/**
 * Estimates the number of messages that the scan has not read. It is 0 only if the scan is at the
 * end, because callers conclude from that value that a queue is empty.
 */
function unscannedIn({ next }: WorkTable, endOffset: number): number {
  return endOffset > next ? Math.max(1, offsetsWithoutJumps(next, endOffset)) : 0;
}
