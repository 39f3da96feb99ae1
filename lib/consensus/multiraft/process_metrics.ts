/**
 * This module reports the metrics that every server process has: those of its disk, its network and
 * its Raft groups.
 */

import {
  histogramSamples,
  type MetricFamily,
  type Sample,
  singleSampleFamily,
} from "../../base/metrics.ts";
import { VERSION } from "../../base/version.ts";
import type { ServerProcess } from "./process.ts";

/**
 * A follower that lags by at most this many entries is not reported, because its acknowledgements
 * are normally in flight.
 */
const MIN_REPORTED_LAG = 100;

export function processMetricFamilies(process: ServerProcess): MetricFamily[] {
  const { host, options } = process;
  const totals = { groups: 0, led: 0, uncommitted: 0, unapplied: 0 };
  const lagSamples: Sample[] = [];
  for (const replica of host.replicas()) {
    const { commit, last, applied, progress } = replica.status();
    for (const { id, match } of progress) {
      const value = last.index - match;
      const labels = ["group", replica.group, "replica", id];
      if (value > MIN_REPORTED_LAG) lagSamples.push({ suffix: "", labels, value });
    }
    totals.groups += 1;
    totals.led += Number(replica.isLeader);
    totals.uncommitted += last.index - commit;
    totals.unapplied += commit - applied;
  }
  const freeBytes = options.disk.freeBytes();
  return [
    {
      name: "trilog_build_info",
      type: "gauge",
      help: "Always 1; the version of the program is a label.",
      samples: [{ suffix: "", labels: ["version", VERSION], value: 1 }],
    },
    ...(freeBytes === null ? [] : [
      singleSampleFamily(
        "gauge",
        "trilog_disk_free_bytes",
        "Free space on the data directory's disk.",
        freeBytes,
      ),
    ]),
    {
      name: "trilog_replica_behind_entries",
      type: "gauge",
      help: "Log entries by which a follower lags, for groups that this server leads. Small lags " +
        "are omitted.",
      samples: lagSamples,
    },
    ...(options.syncTimes === undefined ? [] : [{
      name: "trilog_disk_sync_seconds",
      type: "histogram" as const,
      help: "Duration of one file sync.",
      samples: histogramSamples(options.syncTimes),
    }]),
    ...groupFamilies(totals),
    ...networkFamilies(process),
  ];
}

function groupFamilies(
  totals: Record<"groups" | "led" | "uncommitted" | "unapplied", number>,
): MetricFamily[] {
  return [
    singleSampleFamily(
      "gauge",
      "trilog_groups",
      "Raft groups with a replica on this server.",
      totals.groups,
    ),
    singleSampleFamily(
      "gauge",
      "trilog_groups_led",
      "Raft groups that this server leads.",
      totals.led,
    ),
    singleSampleFamily(
      "gauge",
      "trilog_uncommitted_entries",
      "Log entries that are not committed yet.",
      totals.uncommitted,
    ),
    singleSampleFamily(
      "gauge",
      "trilog_unapplied_entries",
      "Committed entries that are not applied yet.",
      totals.unapplied,
    ),
  ];
}

function networkFamilies({ rpc, counters }: ServerProcess): MetricFamily[] {
  return [
    singleSampleFamily("gauge", "trilog_running_calls", "Remote calls in progress.", rpc.running),
    singleSampleFamily("gauge", "trilog_connections", "Open connections.", counters.connections),
    singleSampleFamily(
      "counter",
      "trilog_received_bytes_total",
      "Bytes received from the network.",
      counters.bytesIn,
    ),
    singleSampleFamily(
      "counter",
      "trilog_sent_bytes_total",
      "Bytes sent to the network.",
      counters.bytesOut,
    ),
    singleSampleFamily(
      "counter",
      "trilog_dropped_frames_total",
      "Frames dropped because there was no connection or its send queue was full.",
      counters.dropped,
    ),
    singleSampleFamily(
      "counter",
      "trilog_refused_connections_total",
      "Connections that were refused, or closed because of malformed data.",
      counters.refused + counters.malformed,
    ),
  ];
}
