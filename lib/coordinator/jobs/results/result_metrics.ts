/** This module builds the metrics of the results and timings of work groups. */

import { MetricCollector } from "../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import type { WireJobStatistics } from "../../../protocol/jobs/job_results.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { MAX_QUEUES } from "../job_metrics.ts";

const PERCENTILES = ["50", "95", "99"] as const;

export function resultFamilies(
  groups: readonly {
    readonly group: WorkGroup;
    readonly statistics: WireJobStatistics;
    readonly evictionCause: string | null;
  }[],
): MetricFamily[] {
  const collector = new MetricCollector();
  for (
    const { group: { name, settings }, statistics, evictionCause } of groups.slice(0, MAX_QUEUES)
  ) {
    const { waitingMs, runningMs, oldestResultAgeMs, lastEvictionAgeMs } = statistics;
    for (const percentile of PERCENTILES) {
      const [waiting, running] = [waitingMs?.[`p${percentile}`], runningMs?.[`p${percentile}`]];
      const labels = [name, percentile] as const;
      if (waiting !== undefined) {
        collector.add("trilog_jobs_waiting_seconds", labels, waiting / 1_000);
      }
      if (running !== undefined) {
        collector.add("trilog_jobs_running_seconds", labels, running / 1_000);
      }
    }
    if (!settings.keepResultsMs) continue;
    collector.add("trilog_jobs_results", [name], statistics.results);
    collector.add("trilog_jobs_results_bytes", [name], statistics.resultBytes);
    collector.add("trilog_jobs_evicted_results_total", [name], statistics.evictedResults);
    if (oldestResultAgeMs !== null) {
      collector.add("trilog_jobs_oldest_result_seconds", [name], oldestResultAgeMs / 1_000);
    }
    if (evictionCause) collector.add("trilog_jobs_eviction_cause", [name, evictionCause], 1);
    if (lastEvictionAgeMs !== null) {
      collector.add("trilog_jobs_since_eviction_seconds", [name], lastEvictionAgeMs / 1_000);
    }
  }
  return collector.families();
}
