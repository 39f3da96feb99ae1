/** This module builds the metrics of the histories of work groups. */

import { MetricCollector } from "../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import { MAX_QUEUES } from "../job_metrics.ts";
import type { GroupResults } from "../results/group_results.ts";
import type { WorkGroup } from "../table/work_group.ts";
import type { HistoryFailure } from "./history_copier.ts";

export function historyFamilies(
  groups: readonly {
    readonly group: WorkGroup;
    readonly logTimeMs: LogMs;
    readonly results: GroupResults | undefined;
    readonly historyFailure: HistoryFailure | null;
    readonly isHistoryDeferred: boolean;
  }[],
  nowMs: number,
): MetricFamily[] {
  const collector = new MetricCollector();
  const withHistories = groups.filter(({ results }) => results?.cursor).slice(0, MAX_QUEUES);
  for (
    const { group: { name, settings }, logTimeMs, results, historyFailure, isHistoryDeferred }
      of withHistories
  ) {
    const { skippedJobs, lastLoss } = results!.cursor!;
    const secondsSince = (timeMs = logTimeMs) => Math.max(0, logTimeMs - timeMs) / 1_000;
    // No reader can notice that entries are deferred.
    const lagSeconds = isHistoryDeferred ? 0 : secondsSince(results!.oldestUncopied?.endedAtMs);
    collector.add("trilog_jobs_history_lag_seconds", [name], lagSeconds);
    collector.add("trilog_jobs_history_skipped_total", [name], skippedJobs);
    if (lastLoss !== null) {
      const labels = [name, lastLoss.reason] as const;
      collector.add("trilog_jobs_history_since_gap_seconds", labels, secondsSince(lastLoss.atMs));
    }
    if (historyFailure === null) continue;
    const labels = [name, settings.history!.topic, historyFailure.code] as const;
    const seconds = (nowMs - historyFailure.sinceMs) / 1_000;
    collector.add("trilog_jobs_history_failing_seconds", labels, seconds);
  }
  return collector.families();
}
