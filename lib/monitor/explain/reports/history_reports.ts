/** PURE. This module reads the state of the histories of work groups from the metrics of a server. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";

/** A history that has had a problem, as its group's coordinator reports it. */
export interface HistoryReport {
  readonly server: string;
  readonly group: string;
  readonly skippedJobs: number;
  readonly failing:
    | { readonly topic: string; readonly code: string; readonly forMs: number }
    | null;
  readonly lastGap: { readonly reason: string; readonly ageMs: number } | null;
}

export function historyReportsIn(
  server: string,
  families: readonly MetricFamily[],
): HistoryReport[] {
  const [failures, gaps, skipped] = ["failing_seconds", "since_gap_seconds", "skipped_total"]
    .map((name) => families.find((family) => family.name === `trilog_jobs_history_${name}`))
    .map((family) => new Map(family?.samples.map((one) => [labelOf(one.labels, "group"), one])));
  return [...new Set([...failures.keys(), ...gaps.keys()])].map((group) => {
    const [failure, gap] = [failures.get(group), gaps.get(group)];
    return {
      server,
      group,
      skippedJobs: skipped.get(group)?.value ?? 0,
      failing: failure === undefined ? null : {
        topic: labelOf(failure.labels, "topic"),
        code: labelOf(failure.labels, "code"),
        forMs: failure.value * 1_000,
      },
      lastGap: gap === undefined
        ? null
        : { reason: labelOf(gap.labels, "reason"), ageMs: gap.value * 1_000 },
    };
  });
}
