/** PURE. This module reads the state of a broker's disk from its metrics. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { type Writer, WRITERS } from "../../../protocol/cluster/disk_writers.ts";

export interface DiskUsage {
  /** The first broker of its server, if it shares that broker's disk. */
  readonly firstBroker?: string | undefined;
  /** Whether the broker refuses any new messages. */
  readonly isFull: boolean;
  /** The last of the writers that it refuses, if there is any. */
  readonly lastRefused?: Writer | undefined;
  readonly marginBytes: number;
  /** The space that must be freed before the margin begins. */
  readonly marginMissingBytes: number;
  /** `topic` is empty if other files cause the growth. */
  readonly forecast?: { readonly seconds: number; readonly topic: string } | undefined;
  /** The topic that has taken most of the space that the disk has lost last. */
  readonly growingTopic?: string | undefined;
  /** The topic that has grown most. Its replicas may merely have been copied to the disk. */
  readonly enlargedTopic?: string | undefined;
  /** For the partitions that the broker leads, a size limit that frees space, or 0 if none does. */
  readonly freeingLimits: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly bytes: number;
  }[];
  readonly usedRatio: number;
  /** The partitions that the broker leads, and whose compaction lacks space for its copies. */
  readonly blockedCompactions: readonly BlockedCompaction[];
  /** The topics of the partitions that the broker leads, and that keep their finished jobs. */
  readonly keepingFinishedJobs: readonly string[];
}

export interface BlockedCompaction {
  readonly topic: string;
  readonly partition: number;
  readonly missingBytes: number;
}

export function diskUsageIn(families: readonly MetricFamily[]): DiskUsage {
  const samplesOf = (metric: string) => families.find(({ name }) => name === metric)?.samples ?? [];
  const refused = samplesOf("trilog_disk_refuses").filter(({ value }) => value === 1)
    .map(({ labels }) => labelOf(labels, "writer"));
  return {
    firstBroker: samplesOf("trilog_disk_shared_info")
      .map(({ labels }) => labelOf(labels, "first_broker")).at(0),
    isFull: samplesOf("trilog_disk_full")[0]?.value === 1,
    lastRefused: WRITERS.findLast((writer) => refused.includes(writer)),
    marginBytes: samplesOf("trilog_disk_margin_bytes")[0]?.value ?? 0,
    marginMissingBytes: samplesOf("trilog_disk_margin_missing_bytes")[0]?.value ?? 0,
    forecast: samplesOf("trilog_disk_full_in_seconds")
      .map(({ labels, value }) => ({ seconds: value, topic: labelOf(labels, "topic") })).at(0),
    growingTopic: samplesOf("trilog_disk_growing_topic_info")
      .map(({ labels }) => labelOf(labels, "topic")).at(0),
    enlargedTopic: samplesOf("trilog_disk_recent_growth_bytes")
      .map(({ labels }) => labelOf(labels, "topic")).at(0),
    freeingLimits: samplesOf("trilog_partition_freeing_limit_bytes").map(({ labels, value }) => ({
      topic: labelOf(labels, "topic"),
      partition: Number(labelOf(labels, "partition")),
      bytes: value,
    })),
    usedRatio: samplesOf("trilog_disk_used_ratio")[0]?.value ?? 0,
    keepingFinishedJobs: samplesOf("trilog_partition_keeps_finished_jobs")
      .map(({ labels }) => labelOf(labels, "topic")),
    blockedCompactions: samplesOf("trilog_partition_compaction_missing_bytes")
      .filter(({ value }) => value > 0)
      .map(({ labels, value }) => ({
        topic: labelOf(labels, "topic"),
        partition: Number(labelOf(labels, "partition")),
        missingBytes: value,
      })),
  };
}
