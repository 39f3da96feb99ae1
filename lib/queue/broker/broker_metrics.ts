/** What a broker counts. Per request or batch, never per message; the rest is looked up when asked. */

import type { Clock } from "../../base/clock.ts";
import {
  Histogram,
  histogramSamples,
  type MetricFamily,
  type MetricType,
  type Sample,
  single,
} from "../../base/metrics.ts";
import { readBatchHeader } from "../batch/batch_header.ts";
import {
  beyondEnd,
  type DequeueAnswer,
  type FetchAnswer,
  lossesAhead,
  type ProduceAnswer,
  type produceMethod,
  type RequestOf,
} from "../protocol/mod.ts";
import type { ShownPositions } from "./positions.ts";
import type { ServedPartition } from "./served_partition.ts";
import { batchAt } from "./fetching.ts";

/** Series of consumer groups' lag that one broker shows; groups may be many. */
const MOST_GROUP_SERIES = 1_000;

export class BrokerMetrics {
  private readonly commitTimes = new Histogram();
  private readonly produced = { batches: 0, messages: 0, bytes: 0, duplicates: 0, refused: 0 };
  private readonly fetched = { requests: 0, batches: 0, bytes: 0 };
  private dequeued = 0;
  /** When each batch that is not committed yet arrived; a set keeps the order of arrival. */
  private readonly underWay = new Set<{ readonly sinceMs: number }>();
  private slowestMs: number | null = null;
  private readonly waitingTimes: WaitingTimes;

  constructor(private readonly clock: Pick<Clock, "monotonicMs" | "wallMs">) {
    this.waitingTimes = new WaitingTimes(clock);
  }

  /** Counts a batch that is being produced. */
  async producing(
    { batch }: RequestOf<typeof produceMethod>,
    answer: Promise<ProduceAnswer>,
  ): Promise<ProduceAnswer> {
    const startMs = this.clock.monotonicMs();
    const batchUnderWay = { sinceMs: startMs };
    this.underWay.add(batchUnderWay);
    const stored = await answer.catch(() => null);
    const tookMs = this.clock.monotonicMs() - startMs;
    this.underWay.delete(batchUnderWay);
    this.slowestMs = Math.max(this.slowestMs ?? 0, tookMs);
    if (stored === null) {
      this.produced.refused += 1;
      return answer;
    }
    this.commitTimes.observeMs(tookMs);
    this.produced.batches += 1;
    this.produced.messages += readBatchHeader(batch).count;
    this.produced.bytes += batch.length;
    this.produced.duplicates += Number(stored.duplicate);
    return stored;
  }

  /**
   * The slowest answer to a batch since the last call, or the age of the oldest batch that waits,
   * in whole milliseconds; null where there was none.
   */
  takeCommitMs(): number | null {
    const [oldest] = this.underWay;
    const waitingMs = oldest === undefined ? 0 : this.clock.monotonicMs() - oldest.sinceMs;
    const slowestMs = this.slowestMs;
    this.slowestMs = null;
    if (slowestMs === null && oldest === undefined) return null;
    return Math.round(Math.max(slowestMs ?? 0, waitingMs));
  }

  async fetching(answer: Promise<FetchAnswer>): Promise<FetchAnswer> {
    const { batches } = await answer;
    this.fetched.requests += 1;
    this.fetched.batches += batches.length;
    for (const batch of batches) this.fetched.bytes += batch.length;
    return answer;
  }

  async dequeuing(answer: Promise<DequeueAnswer>): Promise<DequeueAnswer> {
    this.dequeued += Number((await answer).offset !== null);
    return answer;
  }

  /**
   * All families; `positions`: in partitions, by their group ids; `waiting`: fetches that wait for
   * messages; `leaderships`: elections won; `rounds`, `messages`: what compactions have done.
   */
  families(
    partitions: Iterable<ServedPartition>,
    positions: ReadonlyMap<string, ShownPositions>,
    present: Readonly<Record<"waiting" | "leaderships" | "rounds" | "messages", number>>,
  ): MetricFamily[] {
    const { produced, fetched } = this;
    this.waitingTimes.begin();
    const count = (name: string, help: string, value: number) =>
      single("counter", `trilog_${name}_total`, help, value);
    return [
      {
        name: "trilog_commit_seconds",
        type: "histogram",
        help: "Time from a request's arrival to its durable commit.",
        samples: histogramSamples(this.commitTimes),
      },
      count("produced_messages", "Messages acknowledged.", produced.messages),
      count("produced_batches", "Batches acknowledged.", produced.batches),
      count("produced_bytes", "Bytes of batches acknowledged, as stored.", produced.bytes),
      count("duplicate_batches", "Batches that were in the log already.", produced.duplicates),
      count("refused_batches", "Batches refused or not committed.", produced.refused),
      count("fetch_requests", "Fetches answered.", fetched.requests),
      count("fetched_batches", "Batches handed out.", fetched.batches),
      count("fetched_bytes", "Bytes of batches handed out.", fetched.bytes),
      count("dequeued_messages", "Messages handed to consumers of the HTTP API.", this.dequeued),
      count("leader_changes", "Elections that replicas here have won.", present.leaderships),
      count("compaction_rounds", "Compactions by key that have ended.", present.rounds),
      count("compacted_messages", "Messages that compactions have removed.", present.messages),
      single("gauge", "trilog_waiting_fetches", "Fetches that wait.", present.waiting),
      ...partitionFamilies(partitions, positions, this.waitingTimes),
    ];
  }
}

const WAITED_HELP = "How long the first of these messages has waited.";
const OLDEST_HELP = "How long the oldest open job has been there.";
/** These two are shown only for groups that miss something. */
const BEYOND_HELP = "New messages that the group will skip: its offset is beyond the end.";
const COMPACTED_HELP = "When the last compaction ended, in seconds since 1970.";
const LOSSES_HELP = "Recoveries with loss that the group has yet to pass.";

const NO_POSITIONS: ShownPositions = { groups: [], consumers: [], work: [] };

/** Of the partitions that are led here, so that the cluster's sum counts each once. */
function partitionFamilies(
  partitions: Iterable<ServedPartition>,
  positions: ReadonlyMap<string, ShownPositions>,
  waitingTimes: WaitingTimes,
): MetricFamily[] {
  const families = new Map<string, { type: MetricType; help: string; samples: Sample[] }>();
  const add = (name: string, help: string, labels: readonly string[], value: number) => {
    const family = families.get(name) ?? { type: "gauge", help, samples: [] };
    families.set(name, family);
    family.samples.push({ suffix: "", labels, value });
  };
  let seriesLeft = MOST_GROUP_SERIES;
  for (const partition of partitions) {
    const { replica, machine, topic } = partition;
    if (!replica.isLeader) continue;
    const labels = ["topic", topic, "partition", String(partition.partition)];
    const { startOffset, endOffset } = machine;
    const { groups, consumers, work } = positions.get(partition.groupId) ?? NO_POSITIONS;
    add("partition_start_offset", "First offset kept.", labels, startOffset);
    add("partition_end_offset", "Offset after the last message.", labels, endOffset);
    add("partition_bytes", "Bytes on the leader's disk.", labels, replica.store.bytes());
    const { last } = machine.places;
    if (last !== null) {
      add("partition_compacted_offset", "Compacted up to here.", labels, last.to);
      add("partition_compacted_messages", "Removed by the last compaction.", labels, last.dropped);
      add("partition_compacted_seconds", COMPACTED_HELP, labels, last.timeMs / 1_000);
    }
    add("partition_term", "Raft term of the leader.", labels, replica.raft.term);
    const lags = consumers.map((offset) => machine.messagesFrom(offset));
    const lag = lags.reduce((sum, each) => sum + each, 0);
    add("http_consumers", "Consumers of the HTTP API that read here.", labels, lags.length);
    add("http_consumers_lag", "Messages that these have left, in sum.", labels, lag);
    for (const { group, offset } of groups.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const lag = machine.messagesFrom(offset ?? startOffset);
      const ofGroup = ["group", group, ...labels];
      add("group_lag", "Messages behind the group's offset.", ofGroup, lag);
      const waitedMs = lag === 0 ? 0 : waitingTimes.of(partition, offset ?? startOffset);
      if (waitedMs !== null) add("group_lag_seconds", WAITED_HELP, ofGroup, waitedMs / 1_000);
      const beyond = beyondEnd(offset ?? 0, endOffset);
      if (beyond > 0) add("group_beyond_end", BEYOND_HELP, ofGroup, beyond);
      const losses = lossesAhead(partition.lostRanges, offset ?? startOffset);
      if (losses.length > 0) add("group_losses", LOSSES_HELP, ofGroup, losses.length);
    }
    for (const { group, next, oldestOpen, open } of work.slice(0, seriesLeft)) {
      seriesLeft -= 1;
      const jobs = open + machine.messagesFrom(next);
      const ofGroup = ["group", group, ...labels];
      add("work_open_jobs", "Jobs that are neither finished nor dead.", ofGroup, jobs);
      const ageMs = jobs === 0 ? 0 : waitingTimes.of(partition, Math.max(oldestOpen, startOffset));
      if (ageMs !== null) add("work_oldest_seconds", OLDEST_HELP, ofGroup, ageMs / 1_000);
    }
  }
  return [...families].map(([name, family]) => ({ name: `trilog_${name}`, ...family }));
}

/** Batches that are read for one answer: groups may be many. */
const MOST_READS = 32;

/** Since when messages wait for consumer groups, for people. */
class WaitingTimes {
  /**
   * The times that this answer and the previous one have used, by partition and offset. Each is read
   * once, so the groups that come first do not use up the reads of every answer.
   */
  private read = new Map<string, number>();
  private readBefore = new Map<string, number>();
  private readsLeft = MOST_READS;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {}

  /** Another answer begins. */
  begin(): void {
    this.readsLeft = MOST_READS;
    this.readBefore = this.read;
    this.read = new Map();
  }

  /**
   * How long the message at `offset` has been there, in milliseconds; null where that is not known.
   * Of messages from before the broker's start only their batches say it.
   */
  of(partition: ServedPartition, offset: number): number | null {
    const sinceMs = partition.trace.committedMs(offset) ?? this.stamped(partition, offset);
    return sinceMs === null ? null : Math.max(0, this.clock.wallMs() - sinceMs);
  }

  private stamped(partition: ServedPartition, offset: number): number | null {
    const key = `${partition.groupId} ${offset}`;
    const known = this.read.get(key) ?? this.readBefore.get(key);
    if (known !== undefined) {
      this.read.set(key, known);
      return known;
    }
    if (this.readsLeft === 0) return null;
    this.readsLeft -= 1;
    try {
      const batch = batchAt(partition, offset);
      if (batch === undefined) return null;
      const sinceMs = readBatchHeader(batch).maxTimestampMs;
      this.read.set(key, sinceMs);
      return sinceMs;
    } catch {
      // The entry has rotted; its repair is under way.
      return null;
    }
  }
}
