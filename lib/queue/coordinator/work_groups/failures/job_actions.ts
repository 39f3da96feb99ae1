/**
 * PURE. This module turns a request to retry or cancel jobs into changes. It runs at the start of a
 * dispatch round, so the states that it checks are those to which its changes apply.
 */

import type { changeJobsMethod } from "../../../protocol/jobs.ts";
import type { RequestOf, ResponseOf } from "../../../protocol/method.ts";
import type { WorkGroup } from "../../machine.ts";
import type { ChangeKind, JobChanges } from "../table/changes.ts";
import { visibleStateOf } from "../job_search.ts";

const RETRY_KINDS: Readonly<Record<string, ChangeKind>> = { dead: "revive", delayed: "defer" };

/**
 * Adds the changes for the jobs whose state has not changed since the caller listed them, and
 * counts them.
 */
export function applyAction(
  { settings, sharePartitions }: WorkGroup,
  { action, jobs: expectedJobs }: Pick<RequestOf<typeof changeJobsMethod>, "action" | "jobs">,
  nowMs: number,
  changes: JobChanges,
): ResponseOf<typeof changeJobsMethod> {
  // The numbers are looked up within the group, because the caller is authorized only for it.
  const tables = new Map(sharePartitions.values().map(({ number, table }) => [number, table]));
  const counts = { changed: 0, refused: 0 };
  for (const expected of expectedJobs) {
    const { sharePartition } = expected;
    for (const jobs of tables.get(sharePartition)?.list(expected.from, expected.to) ?? []) {
      const state = visibleStateOf(jobs, nowMs);
      const isAsExpected = expected.state === null ||
        (state === expected.state && jobs.mark === expected.stamp);
      if (state === null || !isAsExpected) continue;
      const kind = action === "cancel" ? "cancel" : RETRY_KINDS[state];
      if (kind === undefined) continue;
      // Finishing the job would give its key to the next job while a worker still runs this one.
      const isRefused = state === "running" && settings.ordered;
      counts[isRefused ? "refused" : "changed"] += jobs.to - jobs.from;
      if (!isRefused) changes.add(sharePartition, kind, jobs.from, jobs.to);
    }
  }
  return counts;
}
