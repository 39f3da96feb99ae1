/**
 * PURE. This module computes the counts of jobs that every view of a work group shows.
 *
 * An invisible job counts as running until it is due again, and then as ready.
 */

import { type LostRange, offsetsWithoutJumps } from "../../protocol/topics/epoch_offsets.ts";
import type { JobCounts } from "../../protocol/jobs/work.ts";
import { classesOf, DELIVERABLE } from "./table/job_states.ts";
import type { WorkTable } from "./table/work_table.ts";

export interface CountedPartition {
  readonly table: WorkTable;
  /** The end offset of the partition, as far as the coordinator knows it. */
  readonly endOffset: number;
  /** The lost ranges before the end offset. It is null or absent if they are unknown. */
  readonly lostRanges?: readonly LostRange[] | null;
  /** The offsets of the jobs that wait for another job with their id. They count as delayed. */
  readonly awaiting?: readonly number[];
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
  const sum = (count: (table: WorkTable) => number) =>
    partitions.reduce((total, { table }) => total + count(table), 0);
  const dueButAwaiting = partitions
    .flatMap(({ table, awaiting = [] }) => awaiting.map((offset) => table.at(offset)!))
    .filter(({ state, dueAtMs }) => state === "waiting" && dueAtMs <= nowMs).length;
  const delayed = sum((table) => table.delayedAt(nowMs)) + dueButAwaiting;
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
    unscanned: partitions.reduce((total, one) => total + unscannedIn(one), 0),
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
 * Returns the number of messages that the scan has not read. Without the lost ranges it is an
 * estimate of at least 1, because callers conclude from 0 that a queue is empty.
 */
function unscannedIn({ table: { next }, endOffset, lostRanges }: CountedPartition): number {
  if (endOffset <= next) return 0;
  if (!lostRanges) return Math.max(1, offsetsWithoutJumps(next, endOffset));
  // The table may cover messages that a recovery has lost, so that it ends within the jump.
  const lost = lostRanges.find(({ from, to }) => from <= next && next < to);
  return offsetsWithoutJumps(lost?.to ?? next, endOffset);
}
