/** What a broker shows of the work groups whose homes it leads. */

import type { MetricFamily, MetricType, Sample } from "../../base/metrics.ts";
import type { WorkGroup } from "./machine.ts";
import type { WorkTable } from "./work_table.ts";

/** Groups that one broker shows; there may be many. */
const MOST_GROUPS = 250;

interface ShownGroup {
  readonly group: WorkGroup;
  readonly workers: number;
  /** The present one of the group's home. */
  readonly stampMs: number;
}

export function workFamilies(groups: readonly ShownGroup[]): MetricFamily[] {
  const jobs: Sample[] = [];
  const finished: Sample[] = [];
  const lost: Sample[] = [];
  const workersOf: Sample[] = [];
  for (const { group: { name, lanes }, workers, stampMs } of groups.slice(0, MOST_GROUPS)) {
    const labels = ["group", name];
    const sum = (count: (table: WorkTable) => number) =>
      [...lanes.values()].reduce((total, { table }) => total + count(table), 0);
    const delayed = sum((table) => table.delayedAt(stampMs));
    const byState = {
      waiting: sum((table) => table.count("waiting")) - delayed,
      delayed,
      taken: sum((table) => table.count("taken")),
      dead: sum((table) => table.count("dead")),
    };
    for (const [state, value] of Object.entries(byState)) {
      jobs.push({ suffix: "", labels: [...labels, "state", state], value });
    }
    finished.push({ suffix: "", labels, value: sum((table) => table.count("finished")) });
    lost.push({ suffix: "", labels, value: sum((table) => table.lost) });
    workersOf.push({ suffix: "", labels, value: workers });
  }
  if (jobs.length === 0) return [];
  const family = (name: string, type: MetricType, help: string, samples: Sample[]) => {
    return { name: `trilog_work_${name}`, type, help, samples };
  };
  const open = "Jobs that were handed out or put off, and are not finished, by state.";
  return [
    family("jobs", "gauge", open, jobs),
    family("finished_jobs_total", "counter", "Jobs finished.", finished),
    family("lost_jobs_total", "counter", "Jobs that retention took.", lost),
    family("workers", "gauge", "Workers that the group's home hears.", workersOf),
  ];
}
