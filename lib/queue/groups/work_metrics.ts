/** What a broker shows of the work groups whose homes it leads. */

import type { MetricFamily, Sample } from "../../base/metrics.ts";
import type { WorkGroup } from "./machine.ts";
import type { WorkTable } from "./work_table.ts";

/** Groups that one broker shows; there may be many. */
const MOST_GROUPS = 250;

/** `stampMs`: the present one of the group's home. */
export function workFamilies(
  groups: Iterable<
    { readonly group: WorkGroup; readonly workers: number; readonly stampMs: number }
  >,
): MetricFamily[] {
  const jobs: Sample[] = [];
  const finished: Sample[] = [];
  const lost: Sample[] = [];
  const workersOf: Sample[] = [];
  for (
    const { group: { name, lanes }, workers, stampMs } of Iterator.from(groups).take(MOST_GROUPS)
  ) {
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
  const gauge = (name: string, help: string, samples: Sample[]): MetricFamily => ({
    name: `trilog_work_${name}`,
    type: "gauge",
    help,
    samples,
  });
  return [
    gauge("jobs", "Jobs that were handed out or put off, and are not finished, by state.", jobs),
    { ...gauge("finished_jobs_total", "Jobs finished.", finished), type: "counter" },
    { ...gauge("lost_jobs_total", "Jobs that retention took.", lost), type: "counter" },
    gauge("workers", "Workers that the group's home hears.", workersOf),
  ];
}
