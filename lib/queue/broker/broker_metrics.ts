/**
 * This module collects a broker's metrics. Counters are updated once per request or batch, never
 * per message. Gauges are computed when the metrics are requested.
 */

import { int32At } from "../../base/bytes.ts";
import type { Clock } from "../../base/clock.ts";
import {
  Histogram,
  histogramSamples,
  type MetricFamily,
  type MetricType,
  type Sample,
  singleSampleFamily,
} from "../../base/metrics.ts";
import { field, readBatchHeader } from "../batch/batch_header.ts";
import {
  beyondEnd,
  type FetchResponse,
  lossesAhead,
  type produceMethod,
  type ProduceResponse,
  type RequestOf,
} from "../protocol/mod.ts";
import type { DequeueResponse } from "../registrations/broker_methods.ts";
import type { OffsetMetrics } from "./committed_offsets.ts";
import type { ServedPartition } from "./served_partition.ts";
import { batchAt } from "./fetching.ts";
import { type AddGauge, addRetentionGauges, addUnclaimedGauges } from "./job_gauges.ts";

/**
 * The maximum number of group lag series that one broker reports, because there may be very many
 * groups.
 */
const MAX_GROUP_SERIES = 1_000;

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

  /** Waits for the result of a produce request and records its metrics. */
  async recordProduce(
    { batch }: RequestOf<typeof produceMethod>,
    response: Promise<ProduceResponse>,
  ): Promise<ProduceResponse> {
    const startMs = this.clock.monotonicMs();
    const batchInFlight = { sinceMs: startMs };
    this.inFlight.add(batchInFlight);
    const stored = await response.catch(() => null);
    const latencyMs = this.clock.monotonicMs() - startMs;
    this.inFlight.delete(batchInFlight);
    this.slowestMs = Math.max(this.slowestMs ?? 0, latencyMs);
    if (stored === null) {
      this.produced.refused += 1;
      return response;
    }
    this.commitTimes.observeMs(latencyMs);
    this.produced.batches += 1;
    this.produced.messages += int32At(batch, field.count);
    this.produced.bytes += batch.length;
    this.produced.duplicates += Number(stored.duplicate);
    return stored;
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

  async recordFetch(response: Promise<FetchResponse>): Promise<FetchResponse> {
    const { batches } = await response;
    this.fetched.requests += 1;
    this.fetched.batches += batches.length;
    for (const batch of batches) this.fetched.bytes += batch.length;
    return response;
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
    const count = (name: string, help: string, value: number) =>
      singleSampleFamily("counter", `trilog_${name}_total`, help, value);
    return [
      {
        name: "trilog_commit_seconds",
        type: "histogram",
        help: "Time from a request's arrival to its durable commit.",
        samples: histogramSamples(this.commitTimes),
      },
      count("produced_messages", "Messages acknowledged.", produced.messages),
      count("produced_batches", "Batches acknowledged.", produced.batches),
      count("produced_bytes", "Bytes of acknowledged batches, as stored.", produced.bytes),
      count("duplicate_batches", "Batches that were already in the log.", produced.duplicates),
      count("refused_batches", "Batches refused or not committed.", produced.refused),
      count("fetch_requests", "Fetch requests answered.", fetched.requests),
      count("fetched_batches", "Batches delivered to consumers.", fetched.batches),
      count("fetched_bytes", "Bytes of batches delivered to consumers.", fetched.bytes),
      count("dequeued_messages", "Messages delivered to consumers of the HTTP API.", this.dequeued),
      count("leader_changes", "Elections won by replicas on this broker.", current.leaderships),
      count("compaction_rounds", "Completed rounds of log compaction.", current.rounds),
      count("compacted_messages", "Messages removed by log compaction.", current.messages),
      singleSampleFamily(
        "gauge",
        "trilog_waiting_fetches",
        "Fetch requests that are waiting for messages.",
        current.waiting,
      ),
      ...partitionFamilies(partitions, offsets, this.messageAges),
    ];
  }
}

const LAG_SECONDS_HELP = "Age of the oldest message that the group has not consumed, in seconds.";
const OLDEST_JOB_HELP = "Age of the oldest open job, in seconds.";
/** `group_beyond_end` and `group_losses` are reported only for groups that will miss messages. */
const BEYOND_END_HELP =
  "New messages that the group will skip because its offset is beyond the end of the " +
  "partition.";
const COMPACTED_HELP = "Time at which the last compaction ended, in seconds since 1970.";
const LOSSES_HELP = "Offset ranges lost in unclean recoveries that the group has not passed yet.";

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
  const families = new Map<string, { type: MetricType; help: string; samples: Sample[] }>();
  const add: AddGauge = (name, help, labels, value) => {
    const family = families.get(name) ?? { type: "gauge", help, samples: [] };
    families.set(name, family);
    family.samples.push({ suffix: "", labels, value });
  };
  let seriesLeft = MAX_GROUP_SERIES;
  for (const partition of partitions) {
    const { replica, machine, topic } = partition;
    if (!replica.isLeader) continue;
    const labels = ["topic", topic, "partition", String(partition.partition)];
    const { startOffset, endOffset } = machine;
    const progress = offsets.get(partition.raftGroupId) ?? NO_OFFSETS;
    const { groups, consumers, work } = progress;
    addLogGauges(add, partition, labels);
    addUnclaimedGauges(add, partition, progress, labels, (at) => messageAges.ageMs(partition, at));
    const lags = consumers.map((offset) => machine.messagesFrom(offset));
    const lag = lags.reduce((sum, consumerLag) => sum + consumerLag, 0);
    add(
      "http_consumers",
      "Consumers of the HTTP API that read this partition.",
      labels,
      lags.length,
    );
    add(
      "http_consumers_lag",
      "Total lag of the consumers of the HTTP API, in messages.",
      labels,
      lag,
    );
    for (const { group, offset } of groups.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const lag = machine.messagesFrom(offset ?? startOffset);
      const groupLabels = ["group", group, ...labels];
      add("group_lag", "Messages after the group's committed offset.", groupLabels, lag);
      const lagMs = lag === 0 ? 0 : messageAges.ageMs(partition, offset ?? startOffset);
      if (lagMs !== null) add("group_lag_seconds", LAG_SECONDS_HELP, groupLabels, lagMs / 1_000);
      const beyond = beyondEnd(offset ?? 0, endOffset);
      if (beyond > 0) add("group_beyond_end", BEYOND_END_HELP, groupLabels, beyond);
      const losses = lossesAhead(partition.lostRanges, offset ?? startOffset);
      if (losses.length > 0) add("group_losses", LOSSES_HELP, groupLabels, losses.length);
    }
    for (const { group, next, oldestOpen, open } of work.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const jobs = open + machine.messagesFrom(next);
      const groupLabels = ["group", group, ...labels];
      add("work_open_jobs", "Jobs that are neither finished nor dead.", groupLabels, jobs);
      const offset = jobs === 0 ? endOffset : Math.max(oldestOpen, startOffset);
      const ageMs = jobs === 0 ? 0 : messageAges.ageMs(partition, offset);
      addRetentionGauges(add, partition, offset, groupLabels);
      if (ageMs !== null) add("work_oldest_seconds", OLDEST_JOB_HELP, groupLabels, ageMs / 1_000);
    }
  }
  return [...families].map(([name, family]) => ({ name: `trilog_${name}`, ...family }));
}

/** Adds the gauges that describe a partition's log. */
function addLogGauges(
  add: AddGauge,
  { machine, replica }: ServedPartition,
  labels: readonly string[],
): void {
  const { startOffset, endOffset } = machine;
  add("partition_start_offset", "First retained offset.", labels, startOffset);
  add("partition_end_offset", "Offset after the last message.", labels, endOffset);
  add("partition_bytes", "Bytes on the leader's disk.", labels, replica.store.bytes());
  const { last } = machine.compactedBatches;
  if (last !== null) {
    add(
      "partition_compacted_offset",
      "Offset up to which the partition is compacted.",
      labels,
      last.to,
    );
    add(
      "partition_compacted_messages",
      "Messages removed by the last compaction.",
      labels,
      last.dropped,
    );
    add("partition_compacted_seconds", COMPACTED_HELP, labels, last.timeMs / 1_000);
  }
  add("partition_term", "Raft term of the leader.", labels, replica.raft.term);
}

/**
 * The maximum number of batches that one metrics request reads from the log, because there may be
 * very many groups.
 */
const MAX_BATCH_READS = 32;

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
   * message that was committed before the broker started, the timestamp of its batch is used.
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
    if (this.readsLeft === 0) return null;
    this.readsLeft -= 1;
    try {
      const batch = batchAt(partition, offset);
      if (batch === undefined) return null;
      const sinceMs = readBatchHeader(batch).maxTimestampMs;
      this.timestamps.set(key, sinceMs);
      return sinceMs;
    } catch {
      // The entry is corrupt and is being repaired.
      return null;
    }
  }
}
