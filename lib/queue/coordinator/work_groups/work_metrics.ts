/**
 * This module builds the metrics of the work groups that a broker coordinates. The label value
 * `taken` stands for running jobs.
 */

import { MetricCollector } from "../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import type { WorkGroup } from "../machine.ts";
import type { WorkTable } from "./table/work_table.ts";

/** The maximum number of groups for which one broker exports metrics. */
export const MAX_GROUPS = 250;

interface ReportedGroup {
  readonly group: WorkGroup;
  readonly workers: number;
  /** The timestamp that a new log entry of the group's coordinator partition would get now. */
  readonly logTimeMs: number;
}

export function workFamilies(groups: readonly ReportedGroup[]): MetricFamily[] {
  const collector = new MetricCollector();
  for (
    const { group: { name, sharePartitions }, workers, logTimeMs } of groups.slice(0, MAX_GROUPS)
  ) {
    const sum = (count: (table: WorkTable) => number) =>
      [...sharePartitions.values()].reduce((total, { table }) => total + count(table), 0);
    const byState = { waiting: 0, delayed: 0, taken: 0, dead: 0 };
    for (const { table } of sharePartitions.values()) {
      const progress = table.progressAt(logTimeMs);
      for (const state of ["waiting", "delayed", "taken", "dead"] as const) {
        byState[state] += progress[state];
      }
    }
    for (const [state, value] of Object.entries(byState)) {
      collector.add("trilog_work_jobs", [name, state], value);
    }
    const finished = sum((table) => table.count("finished"));
    collector.add("trilog_work_finished_jobs_total", [name], finished);
    collector.add("trilog_work_lost_jobs_total", [name], sum((table) => table.lost));
    collector.add("trilog_work_workers", [name], workers);
  }
  return collector.families();
}
