/**
 * This module builds the metrics of the work groups that a broker coordinates. The label value
 * `taken` stands for running jobs.
 */

import type { MetricFamily, MetricType, Sample } from "../../../base/metrics.ts";
import type { WorkGroup } from "../machine.ts";
import type { WorkTable } from "./work_table.ts";

/** The maximum number of groups for which one broker exports metrics. */
const MAX_GROUPS = 250;

interface ReportedGroup {
  readonly group: WorkGroup;
  readonly workers: number;
  /** The timestamp that a new log entry of the group's coordinator partition would get now. */
  readonly logTimeMs: number;
}

export function workFamilies(groups: readonly ReportedGroup[]): MetricFamily[] {
  const jobs: Sample[] = [];
  const finished: Sample[] = [];
  const lost: Sample[] = [];
  const workerSamples: Sample[] = [];
  for (
    const { group: { name, sharePartitions }, workers, logTimeMs } of groups.slice(0, MAX_GROUPS)
  ) {
    const labels = ["group", name];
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
      jobs.push({ suffix: "", labels: [...labels, "state", state], value });
    }
    finished.push({ suffix: "", labels, value: sum((table) => table.count("finished")) });
    lost.push({ suffix: "", labels, value: sum((table) => table.lost) });
    workerSamples.push({ suffix: "", labels, value: workers });
  }
  if (jobs.length === 0) return [];
  const family = (name: string, type: MetricType, help: string, samples: Sample[]) => {
    return { name: `trilog_work_${name}`, type, help, samples };
  };
  const jobsHelp = "Number of unfinished jobs that have been delivered or delayed, by state.";
  return [
    family("jobs", "gauge", jobsHelp, jobs),
    family("finished_jobs_total", "counter", "Number of finished jobs.", finished),
    family(
      "lost_jobs_total",
      "counter",
      "Number of jobs that retention deleted before they were finished.",
      lost,
    ),
    family(
      "workers",
      "gauge",
      "Number of workers that are in contact with the group's coordinator.",
      workerSamples,
    ),
  ];
}
