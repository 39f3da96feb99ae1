/**
 * This module computes the metrics of jobs that only a partition's leader knows: the number and age
 * of the jobs that no group consumes, the age of an open transaction, and how close open (unfinished)
 * jobs are to the topic's retention limits. The coordinators report all other metrics of jobs (see
 * `../../coordinator/jobs/job_metrics.ts`).
 */

import type { MetricCollector } from "../../base/metric_catalog.ts";
import type { OffsetMetrics } from "./offset_metrics.ts";
import { segmentsOf } from "../retention/round_boundaries.ts";
import type { ServedPartition } from "../served_partition.ts";

/**
 * Adds the gauges of an `--until-done` partition whose messages no group consumes. `ageMs` returns
 * the age of the message at an offset, or null if it is unknown.
 */
export function addUnclaimedGauges(
  gauges: MetricCollector,
  { machine, isUntilDone, holdsValues }: ServedPartition,
  { groups, consumers, work, isComplete = false }: OffsetMetrics,
  labels: readonly [topic: string, partition: string],
  ageMs: (offset: number) => number | null,
): void {
  // The messages of a value partition are not jobs, and no group ever reads them.
  if (holdsValues) return;
  if (!isUntilDone() || !isComplete || groups.length + consumers.length + work.length > 0) return;
  const messages = machine.messagesFrom(machine.startOffset);
  if (messages === 0) return;
  gauges.add("trilog_jobs_without_group", labels, messages);
  const oldestMs = ageMs(machine.startOffset);
  if (oldestMs === null) return;
  gauges.add("trilog_jobs_without_group_seconds", labels, oldestMs / 1_000);
}

/**
 * Adds the age of the oldest open transaction. A coordinator reads only up to its first message, so
 * it counts none of the jobs that wait behind it.
 */
export function addTransactionGauge(
  gauges: MetricCollector,
  { machine, replica }: ServedPartition,
  labels: readonly [group: string, topic: string, partition: string],
): void {
  const [oldest] = machine.transactions.open;
  if (oldest === undefined) return;
  const ageMs = replica.logTimeMs() - replica.time.settledSteps.corrected(oldest.timeMs);
  gauges.add("trilog_jobs_open_transaction_seconds", labels, Math.max(0, ageMs) / 1_000);
}

/**
 * Adds the share of each retention limit that a group's oldest open job has used up. `offset` is
 * that of the job, or the end offset if there is none.
 */
export function addRetentionGauges(
  gauges: MetricCollector,
  partition: ServedPartition,
  offset: number,
  labels: readonly [group: string, topic: string, partition: string],
): void {
  const { retentionMs, retentionBytes } = partition.retention();
  const addRatio = (limit: string, ratio: number) =>
    gauges.add("trilog_jobs_retention_used_ratio", [...labels, limit], ratio);
  if (retentionMs > 0) addRatio("time", retainedMs(partition, offset) / retentionMs);
  if (retentionBytes > 0) addRatio("bytes", bytesFrom(partition, offset) / retentionBytes);
}

/**
 * Returns the age of a message as retention measures it, which is the age of the newest message in
 * its segment or compacted batch. The producer's timestamp is not used, because it would have to be
 * read from the log and the producer's clock may be wrong.
 */
function retainedMs(partition: ServedPartition, offset: number): number {
  const { machine, replica } = partition;
  const index = machine.locate(offset)?.index;
  if (index === undefined) return 0;
  const newestMs = offset < machine.compactedBatches.end
    ? [...machine.compactedBatches].find(({ to }) => to > offset)!.newestMs
    : segmentsOf(partition).find(({ first, previousAppendMs }) =>
      first > index && previousAppendMs !== null
    )?.previousAppendMs ?? replica.raft.lastTimeMs;
  return Math.max(0, replica.logTimeMs() - replica.time.settledSteps.corrected(newestMs));
}

/** Returns the size of the messages from an offset on, accurate to one mebibyte. */
function bytesFrom({ machine }: ServedPartition, offset: number): number {
  const { compactedBatches } = machine;
  const allBytes = machine.sizeBefore(Infinity);
  if (offset < compactedBatches.end) {
    const later = [...compactedBatches].filter(({ to }) => to > offset);
    return later.reduce((sum, { sizeBytes }) => sum + sizeBytes, allBytes);
  }
  return allBytes - machine.sizeBefore(machine.locate(offset)?.index ?? Infinity);
}
