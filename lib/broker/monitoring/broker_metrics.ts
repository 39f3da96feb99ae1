/**
 * This module collects a broker's metrics. Counters are updated once per request or batch, never
 * per message. Gauges are computed when the metrics are requested.
 */

import { int32At } from "../../base/encoding/bytes.ts";
import type { Clock } from "../../base/time/clock.ts";
import { metric, MetricCollector } from "../../base/metric_catalog.ts";
import { Histogram, type MetricFamily } from "../../base/metrics.ts";
import { field, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { beyondEnd, type ProduceResponse, reportedLosses } from "../../protocol/mod.ts";
import type { DequeueResponse } from "../../protocol/registrations/broker_methods.ts";
import type { OffsetMetrics } from "./offset_metrics.ts";
import { missingRoomBytes, segmentsOf } from "../retention/round_boundaries.ts";
import type { ServedPartition } from "../served_partition.ts";
import { pastAborted } from "../fetch/aborted_runs.ts";
import { BatchReader } from "../fetch/fetching.ts";
import { addRetentionGauges, addTransactionGauge, addUnclaimedGauges } from "./job_gauges.ts";
import { freeingLimitBytes } from "../../partition/retention_plan.ts";

/**
 * The maximum number of group lag series that one broker reports, because there may be very many
 * groups.
 */
export const MAX_GROUP_SERIES = 1_000;

export class BrokerMetrics {
  private readonly commitTimes = new Histogram();
  private readonly produced = { batches: 0, messages: 0, bytes: 0, duplicates: 0, refused: 0 };
  private readonly fetched = { requests: 0, batches: 0, bytes: 0 };
  private dequeued = 0;
  /**
   * The arrival times of the batches that are not committed yet. A set iterates in insertion order,
   * so the oldest comes first.
   */
  private readonly inFlight = new Set<{ readonly sinceMs: number }>();
  private slowestMs: number | null = null;
  private readonly messageAges: MessageAges;

  constructor(private readonly clock: Pick<Clock, "monotonicMs" | "wallMs">) {
    this.messageAges = new MessageAges(clock);
  }

  /**
   * Records the metrics of a batch when it is committed or refused. `response` is returned as it is,
   * so that its caller does not wait any longer.
   */
  recordProduce<Response extends Pick<ProduceResponse, "duplicate">>(
    batch: Uint8Array,
    response: Promise<Response>,
  ): Promise<Response> {
    const batchInFlight = { sinceMs: this.clock.monotonicMs() };
    this.inFlight.add(batchInFlight);
    response.then(({ duplicate }) => {
      this.commitTimes.observeMs(this.finish(batchInFlight));
      this.produced.batches += 1;
      this.produced.messages += int32At(batch, field.count);
      this.produced.bytes += batch.length;
      this.produced.duplicates += Number(duplicate);
    }, () => {
      this.finish(batchInFlight);
      this.produced.refused += 1;
    });
    return response;
  }

  /** Counts messages that were merged into a batch for which `recordProduce` was called. */
  recordMerged(messages: number, bytes: number): void {
    this.produced.messages += messages;
    this.produced.bytes += bytes;
  }

  /**
   * Corrects the counts of a merged batch, for which `recordProduce` was called, after its messages
   * were appended separately. `results` are those of the first few of its `following` messages.
   */
  recordSeparated(following: number, results: readonly Pick<ProduceResponse, "duplicate">[]): void {
    this.produced.batches += results.length;
    this.produced.messages -= following - results.length;
    this.produced.duplicates += results.filter(({ duplicate }) => duplicate).length;
  }

  /** Records that a batch is no longer in flight, and returns its latency. */
  private finish(batchInFlight: { readonly sinceMs: number }): number {
    const latencyMs = this.clock.monotonicMs() - batchInFlight.sinceMs;
    this.inFlight.delete(batchInFlight);
    this.slowestMs = Math.max(this.slowestMs ?? 0, latencyMs);
    return latencyMs;
  }

  /**
   * Returns the longest produce latency since the last call, or the age of the oldest uncommitted
   * batch if that is greater, in whole milliseconds. Returns null if there was no batch.
   */
  takeCommitMs(): number | null {
    const [oldest] = this.inFlight;
    const waitingMs = oldest === undefined ? 0 : this.clock.monotonicMs() - oldest.sinceMs;
    const slowestMs = this.slowestMs;
    this.slowestMs = null;
    if (slowestMs === null && oldest === undefined) return null;
    return Math.round(Math.max(slowestMs ?? 0, waitingMs));
  }

  /** Records an answered fetch request, with the batches of all its partitions. */
  recordFetch(batches: readonly Uint8Array[]): void {
    this.fetched.requests += 1;
    this.fetched.batches += batches.length;
    for (const batch of batches) this.fetched.bytes += batch.length;
  }

  async recordDequeue(response: Promise<DequeueResponse>): Promise<DequeueResponse> {
    this.dequeued += Number((await response).offset !== null);
    return response;
  }

  /**
   * Returns all metric families. `offsets` holds the committed offsets by Raft group id. In
   * `current`, `waiting` is the number of waiting fetches, `leaderships` is the number of elections
   * won, and `rounds` and `messages` are the totals of compaction.
   */
  families(
    partitions: Iterable<ServedPartition>,
    offsets: ReadonlyMap<string, OffsetMetrics>,
    current: Readonly<Record<"waiting" | "leaderships" | "rounds" | "messages", number>>,
  ): MetricFamily[] {
    const { produced, fetched } = this;
    this.messageAges.begin();
    return [
      metric("trilog_commit_seconds", this.commitTimes),
      metric("trilog_produced_messages_total", produced.messages),
      metric("trilog_produced_batches_total", produced.batches),
      metric("trilog_produced_bytes_total", produced.bytes),
      metric("trilog_duplicate_batches_total", produced.duplicates),
      metric("trilog_refused_batches_total", produced.refused),
      metric("trilog_fetch_requests_total", fetched.requests),
      metric("trilog_fetched_batches_total", fetched.batches),
      metric("trilog_fetched_bytes_total", fetched.bytes),
      metric("trilog_dequeued_messages_total", this.dequeued),
      metric("trilog_leader_changes_total", current.leaderships),
      metric("trilog_compaction_rounds_total", current.rounds),
      metric("trilog_compacted_messages_total", current.messages),
      metric("trilog_waiting_fetches", current.waiting),
      ...partitionFamilies(partitions, offsets, this.messageAges),
    ];
  }
}

const NO_OFFSETS: OffsetMetrics = { groups: [], consumers: [], work: [] };

/**
 * Returns the metrics of the partitions that this broker leads. Followers report none, so that a
 * sum over the cluster counts each partition once.
 */
function partitionFamilies(
  partitions: Iterable<ServedPartition>,
  offsets: ReadonlyMap<string, OffsetMetrics>,
  messageAges: MessageAges,
): MetricFamily[] {
  const gauges = new MetricCollector();
  let seriesLeft = MAX_GROUP_SERIES;
  for (const partition of partitions) {
    const { replica, machine, topic } = partition;
    if (!replica.isLeader) continue;
    const labels = [topic, String(partition.partition)] as const;
    const { startOffset, endOffset } = machine;
    const progress = offsets.get(partition.raftGroupId) ?? NO_OFFSETS;
    const { groups, consumers, work } = progress;
    addLogGauges(gauges, partition, labels);
    if (work.length > 0 && !partition.isUntilDone()) {
      gauges.add("trilog_partition_keeps_finished_jobs", labels, 1);
    }
    const ageMsAt = (offset: number) => messageAges.ageMs(partition, offset);
    addUnclaimedGauges(gauges, partition, progress, labels, ageMsAt);
    const lags = consumers.map((offset) => machine.messagesFrom(pastAborted(partition, offset)));
    gauges.add("trilog_http_consumers", labels, lags.length);
    gauges.add("trilog_http_consumers_lag", labels, lags.reduce((sum, lag) => sum + lag, 0));
    for (const { group, offset } of groups.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const unread = pastAborted(partition, offset ?? startOffset);
      const lag = machine.messagesFrom(unread);
      const groupLabels = [group, ...labels] as const;
      gauges.add("trilog_group_lag", groupLabels, lag);
      const lagMs = lag === 0 ? 0 : ageMsAt(unread);
      if (lagMs !== null) gauges.add("trilog_group_lag_seconds", groupLabels, lagMs / 1_000);
      if (lag > 0 && partition.isUntilDone()) {
        gauges.add("trilog_group_retains_messages", groupLabels, 1);
      }
      const beyond = beyondEnd(offset ?? 0, endOffset);
      if (beyond > 0) gauges.add("trilog_group_beyond_end", groupLabels, beyond);
      const losses = reportedLosses(partition.gaps, offset ?? startOffset);
      if (losses.length > 0) gauges.add("trilog_group_losses", groupLabels, losses.length);
    }
    for (const { group, next, oldestOpen, open } of work.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const jobs = open + machine.messagesFrom(next);
      const groupLabels = [group, ...labels] as const;
      gauges.add("trilog_work_open_jobs", groupLabels, jobs);
      const offset = jobs === 0 ? endOffset : Math.max(oldestOpen, startOffset);
      const ageMs = jobs === 0 ? 0 : ageMsAt(offset);
      addRetentionGauges(gauges, partition, offset, groupLabels);
      addTransactionGauge(gauges, partition, groupLabels);
      if (ageMs !== null) gauges.add("trilog_work_oldest_seconds", groupLabels, ageMs / 1_000);
    }
  }
  return gauges.families();
}

/** Adds the gauges that describe a partition's log. */
function addLogGauges(
  gauges: MetricCollector,
  partition: ServedPartition,
  labels: readonly [topic: string, partition: string],
): void {
  const { machine, replica } = partition;
  gauges.add("trilog_partition_start_offset", labels, machine.startOffset);
  gauges.add("trilog_partition_end_offset", labels, machine.endOffset);
  gauges.add("trilog_partition_bytes", labels, replica.store.bytes());
  if (replica.store.bytes() >= MIN_LIMITED_BYTES && machine.compactedBatches.isEmpty) {
    const hasFollowers = replica.raft.membership.voters.length > 1;
    const limitBytes = freeingLimitBytes(segmentsOf(partition), hasFollowers);
    gauges.add("trilog_partition_freeing_limit_bytes", labels, limitBytes);
  }
  const missingBytes = missingRoomBytes(partition);
  if (missingBytes > 0) {
    gauges.add("trilog_partition_compaction_missing_bytes", labels, missingBytes);
  }
  const { last } = machine.compactedBatches;
  if (last !== null) {
    gauges.add("trilog_partition_compacted_offset", labels, last.to);
    gauges.add("trilog_partition_compacted_messages", labels, last.dropped);
    gauges.add("trilog_partition_compacted_seconds", labels, last.timeMs / 1_000);
  }
  gauges.add("trilog_partition_term", labels, replica.raft.term);
}

/**
 * The maximum number of batches that one metrics request reads from the log, because there may be
 * very many groups.
 */
const MAX_BATCH_READS = 32;
/** A smaller partition is not worth a size limit, nor a series that suggests one. */
const MIN_LIMITED_BYTES = 2 ** 20;
/** The size of such a read, which suffices to skip dozens of empty batches. */
const TIMESTAMP_READ_BYTES = 4_096;
/** Up to this size, a batch is cheap enough to decode for a metric. */
const MAX_DECODED_BYTES = 32 * 1024;

/**
 * Returns the timestamp of a batch's first message from `offset` on, because the merged batch of a
 * restore can span days. For a batch that is costly to decode, it returns the latest timestamp.
 */
function timestampFrom(batch: Uint8Array, offset: number): number {
  const { compression, maxTimestampMs } = readBatchHeader(batch);
  if (compression !== "none" || batch.length > MAX_DECODED_BYTES) return maxTimestampMs;
  const isNext = (record: { offset: number; timestampMs: number }) =>
    record.offset >= offset && record.timestampMs >= 0;
  return recordsAsStored(batch).find(isNext)?.timestampMs ?? maxTimestampMs;
}

/** Computes how long messages have been waiting to be consumed. */
class MessageAges {
  /**
   * The timestamps that the current and the previous metrics request have used, by partition and
   * offset. Without this cache, the same groups would use up `MAX_BATCH_READS` in every request,
   * and the remaining groups would never be reported.
   */
  private timestamps = new Map<string, number>();
  private previousTimestamps = new Map<string, number>();
  private readsLeft = MAX_BATCH_READS;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {}

  /** Starts a new metrics request. */
  begin(): void {
    this.readsLeft = MAX_BATCH_READS;
    this.previousTimestamps = this.timestamps;
    this.timestamps = new Map();
  }

  /**
   * Returns the age of the message at `offset` in milliseconds, or null if it is unknown. For a
   * message that was committed before the broker started, its own timestamp or that of its batch is
   * used, or else that of the next batch that has one.
   */
  ageMs(partition: ServedPartition, offset: number): number | null {
    const sinceMs = partition.trace.committedMs(offset) ?? this.batchTimestampMs(partition, offset);
    return sinceMs === null ? null : Math.max(0, this.clock.wallMs() - sinceMs);
  }

  private batchTimestampMs(partition: ServedPartition, offset: number): number | null {
    const key = `${partition.raftGroupId} ${offset}`;
    const cached = this.timestamps.get(key) ?? this.previousTimestamps.get(key);
    if (cached !== undefined) {
      this.timestamps.set(key, cached);
      return cached;
    }
    try {
      for (let from = offset; this.readsLeft > 0;) {
        this.readsLeft -= 1;
        // An aborted batch has its timestamp only in an uncommitted read, and none after a restore.
        const reader = new BatchReader(partition, from, TIMESTAMP_READ_BYTES, "all");
        reader.readAvailable();
        const headers = reader.batches.map((batch) => readBatchHeader(batch));
        const sinceMs = reader.batches.values().map((batch) => timestampFrom(batch, offset))
          .find((timestampMs) => timestampMs >= 0);
        if (sinceMs !== undefined) {
          this.timestamps.set(key, sinceMs);
          return sinceMs;
        }
        if (headers.length === 0 || headers.some(({ count }) => count > 0)) return null;
        from = reader.nextOffset;
      }
      return null;
    } catch {
      // The entry is corrupt and is being repaired.
      return null;
    }
  }
}
