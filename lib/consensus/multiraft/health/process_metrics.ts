/**
 * This module reports the metrics that every server process has: those of its disk, its network and
 * its Raft groups.
 */

import { labelledMetric, metric, type Series } from "../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import { VERSION } from "../../../base/version.ts";
import { followerLag } from "./follower_lag.ts";
import type { ServerProcess } from "../process.ts";

/**
 * A follower that lags by at most this many entries is not reported, because its acknowledgements
 * are normally in flight.
 */
const MIN_REPORTED_LAG = 100;

export function processMetricFamilies(process: ServerProcess): MetricFamily[] {
  const { host, options, rpc, counters } = process;
  const totals = { groups: 0, led: 0, uncommitted: 0, unapplied: 0 };
  const unprotected = { joining: 0, out_of_sync: 0 };
  const lags: Series<[string, string]>[] = [];
  const unconfirmed: Series<[string, string]>[] = [];
  const corrupt: Series<[string]>[] = [];
  let mendedAtMs = -Infinity;
  for (const replica of host.replicas()) {
    mendedAtMs = Math.max(mendedAtMs, replica.repair.mendedAtMs ?? -Infinity);
    if (
      replica.corruptIndexes.size > 0 &&
      Math.max(...replica.corruptIndexes) >= replica.store.firstIndex()
    ) {
      corrupt.push([[replica.group], 1]);
    }
    const { commit, last, applied, progress, learnerSync } = replica.status();
    if (learnerSync !== null && learnerSync !== "in_sync") unprotected[learnerSync] += 1;
    for (const follower of progress) {
      const value = followerLag(follower, last.index);
      if (value > MIN_REPORTED_LAG) lags.push([[replica.group, follower.id], value]);
      if (follower.lastHeardMs === null) unconfirmed.push([[replica.group, follower.id], 1]);
    }
    totals.groups += 1;
    totals.led += Number(replica.isLeader);
    totals.uncommitted += last.index - commit;
    totals.unapplied += commit - applied;
  }
  const freeBytes = options.disk.freeBytes();
  const { syncTimes } = options;
  const sinceMendMs = options.clock.monotonicMs() - mendedAtMs;
  return [
    labelledMetric("trilog_build_info", [[[VERSION], 1]]),
    ...freeBytes === null ? [] : [metric("trilog_disk_free_bytes", freeBytes)],
    metric("trilog_clock_offset_seconds", process.time.errorMs / 1_000),
    labelledMetric("trilog_replica_behind_entries", lags),
    labelledMetric("trilog_replica_unconfirmed", unconfirmed),
    labelledMetric("trilog_replica_corrupt", corrupt),
    ...sinceMendMs === Infinity
      ? []
      : [metric("trilog_since_mended_damage_seconds", sinceMendMs / 1_000)],
    ...syncTimes === undefined ? [] : [metric("trilog_disk_sync_seconds", syncTimes)],
    ...process.fitness?.metricFamilies() ?? [],
    metric("trilog_groups", totals.groups),
    metric("trilog_groups_led", totals.led),
    ...options.learnerTimeoutMs === undefined ? [] : [labelledMetric(
      "trilog_groups_unprotected",
      Object.entries(unprotected).map(([cause, count]) => [[cause], count]),
    )],
    metric("trilog_uncommitted_entries", totals.uncommitted),
    metric("trilog_unapplied_entries", totals.unapplied),
    metric("trilog_running_calls", rpc.running),
    metric("trilog_connections", counters.connections),
    metric("trilog_received_bytes_total", counters.bytesIn),
    metric("trilog_sent_bytes_total", counters.bytesOut),
    metric("trilog_dropped_frames_total", counters.dropped),
    metric("trilog_refused_connections_total", counters.refused + counters.malformed),
    // A process and its neighbour belong to one program, which is reported once.
    ...options.neighbour === undefined ? programFamilies(process) : [],
  ];
}

function programFamilies({ loopDelay, appends, stalls, options }: ServerProcess): MetricFamily[] {
  return [
    metric("trilog_event_loop_delay_seconds", loopDelay.sustainedMs / 1_000),
    metric("trilog_overload_refusals_total", appends.refusedCount),
    labelledMetric(
      "trilog_late_requests_total",
      Object.entries(stalls.counts).map(([outcome, count]) => [[outcome], count]),
    ),
    ...options.programMetrics?.() ?? [],
  ];
}
