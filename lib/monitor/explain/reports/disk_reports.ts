/** PURE. This module reads the state of a broker's disk from its metrics. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";

export interface DiskUsage {
  /** Whether the broker refuses new messages and keys. */
  readonly isFull: boolean;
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
  return {
    isFull: samplesOf("trilog_disk_full")[0]?.value === 1,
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
