/** PURE. An operator's request to retry or cancel jobs becomes changes of the job table here. */

import type { changeJobsMethod } from "../../protocol/jobs/jobs.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import type { WorkGroup } from "./table/work_group.ts";
import { type SearchContext, separatingAwaiting, visibleStateOf } from "./search/job_search.ts";
import type { ChangeKind, JobChanges } from "./table/changes.ts";
import { type JobRange, spanValueOf } from "./table/job_states.ts";
import {
  hasAwaitedChildren,
  type JobRecord,
  lifetimeOf,
  outlastsCancellation,
} from "../workflows/job_record.ts";
import type { RecordTable } from "../workflows/record_table.ts";

/**
 * The change that a retry makes in each state. A suspended job is only woken, and its handler then
 * repeats the wait unless a deployment has removed it.
 */
const RETRY_KINDS: Readonly<Record<string, ChangeKind>> = {
  dead: "revive",
  delayed: "defer",
  suspended: "wake",
};

/**
 * Adds the changes for the jobs whose state has not changed since the caller listed them, and
 * counts them. It runs at the start of a dispatch round, so the states that it checks are those to
 * which its changes apply.
 */
export function applyAction(
  { settings, sharePartitions }: WorkGroup,
  records: RecordTable,
  { action, jobs: expectedJobs, force }: Pick<
    RequestOf<typeof changeJobsMethod>,
    "action" | "jobs" | "force"
  >,
  { nowMs, level, awaitingIn }: Pick<SearchContext, "nowMs" | "awaitingIn"> & {
    readonly level: number;
  },
  changes: JobChanges,
): Omit<ResponseOf<typeof changeJobsMethod>, "originals" | "reported"> {
  // The numbers are looked up within the group, because the caller is authorized only for it.
  const owners = new Map(sharePartitions.values().map((owner) => [owner.number, owner]));
  const awaitingByNumber = new Map<number, readonly number[] | undefined>();
  const counts = { changed: 0, refused: 0, mayBeStale: false, cancelling: 0, cleanedUp: 0 };
  for (const expected of expectedJobs) {
    const { sharePartition } = expected;
    const owner = owners.get(sharePartition);
    if (owner === undefined) continue;
    const awaiting = awaitingByNumber.getOrInsertComputed(
      sharePartition,
      () => awaitingIn?.(owner),
    );
    const ranges = owner.table.list(expected.from, expected.to);
    for (
      const jobs of separatingAwaiting(
        awaiting,
        separatingRecorded(records, sharePartition, ranges),
      )
    ) {
      const state = visibleStateOf(jobs, nowMs);
      const isAsExpected = expected.state === null ||
        (state === expected.state && spanValueOf(jobs) === expected.stamp);
      if (state === null || !isAsExpected) continue;
      const kind = action === "cancel" ? "cancel" : RETRY_KINDS[state];
      // A replacement would go on waiting for the job with its id, so a retry changes nothing.
      if (kind === undefined || (jobs.isAwaiting && action === "retry")) continue;
      const record = records.get(sharePartition, jobs.from);
      if (kind === "revive" && lifetimeOf(record).isCleanedUp) {
        counts.cleanedUp += 1;
        continue;
      }
      const count = jobs.to - jobs.from;
      const waits = kind === "cancel" && settings.steps && mustWait(jobs, record, level);
      // Finishing the job would give its key to the next job while a worker still runs this one.
      if (state === "running" && settings.ordered && (force || !waits)) {
        counts.refused += count;
        continue;
      }
      counts.changed += count;
      if (waits && (!force || hasAwaitedChildren(record, level))) {
        markCancelled(sharePartition, jobs, force, changes);
        if (!force) counts.cancelling += count;
      } else changes.add(sharePartition, kind, jobs.from, jobs.to);
      if (kind === "revive") blockRevived(settings, sharePartition, jobs, changes);
      if (kind === "revive" && settings.debounce) counts.mayBeStale = true;
    }
  }
  return counts;
}

/** Returns whether cancelled jobs of a group with steps must wait for their handlers or children. */
export function mustWait(jobs: JobRange, record: JobRecord | undefined, level: number): boolean {
  return (jobs.state === "leased" && outlastsCancellation(record, level)) ||
    hasAwaitedChildren(record, level);
}

export function markCancelled(
  sharePartition: number,
  { from, to }: JobRange,
  isForced: boolean,
  changes: JobChanges,
): void {
  for (let offset = from; offset < to; offset += 1) {
    changes.steps.add("cancellations", { sharePartition, offset, isForced });
  }
}

/** Splits ranges so that each job with a record is alone, because its treatment depends on that. */
export function* separatingRecorded(
  records: RecordTable,
  sharePartition: number,
  ranges: Iterable<JobRange>,
): Generator<JobRange, void, void> {
  for (const jobs of ranges) {
    let { from } = jobs;
    for (const { offset } of records.within(sharePartition, from, jobs.to)) {
      if (offset > from) yield { ...jobs, from, to: offset };
      from = offset + 1;
      yield { ...jobs, from: offset, to: from };
    }
    if (from < jobs.to) yield { ...jobs, from };
  }
}

/**
 * In an ordered group, blocks retried dead jobs in the same entry that revives them. Otherwise they
 * would count as delivered and waiting, which would give them their keys ahead of other jobs.
 */
export function blockRevived(
  { ordered }: WorkGroup["settings"],
  sharePartition: number,
  { from, to }: JobRange,
  changes: JobChanges,
): void {
  if (ordered) changes.add(sharePartition, "block", from, to);
}
