/**
 * This module implements one fetch session (KIP-227). A session remembers a consumer's partitions,
 * so that requests and responses list only those that have changed.
 *
 * A partition is *watched* if the consumer has received all its messages and knows its offsets.
 * Fetches skip it until its replica reports a change or the consumer lists it again. All other
 * partitions are *pending*, and the next fetch examines them as if the request had listed them.
 */

import { ChangeNotifier, type Waiter } from "../../../base/async/change_notifier.ts";
import type { Clock } from "../../../base/time/clock.ts";
import type { BatchReader } from "../../../broker/fetch/fetching.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";

export type FetchRequest = KafkaRequest<"Fetch">;
export type TopicRequest = FetchRequest["topics"][number];
export type PartitionRequest = TopicRequest["partitions"][number];
export type TopicResponse = KafkaResponse<"Fetch">["responses"][number];
export type PartitionResponse = TopicResponse["partitions"][number];
type TopicKey = Pick<TopicRequest, "topic" | "topicId">;

/** A requested partition, with either the reader that collects its batches or an error code. */
export interface RequestedPartition {
  readonly request: PartitionRequest;
  outcome: BatchReader | number;
}

export interface RequestedTopic extends TopicKey {
  readonly partitions: readonly RequestedPartition[];
}

/**
 * The interval at which a fetch examines all partitions. That reveals the changes that no replica
 * reports, such as a revoked permission.
 */
export const EXAMINE_ALL_MS = 1_000;
/** A topic's name of this length takes about as much memory as a partition. */
const NAME_LENGTH_PER_ENTRY = 256;
const MAX_EPOCH = 2 ** 31 - 1;
const UNKNOWN_OFFSET = -1;

interface SessionTopic extends TopicKey {
  readonly partitions: Map<number, SessionPartition>;
}

class SessionPartition implements Waiter {
  /** The offsets that the consumer has last been told. */
  private highWatermark = UNKNOWN_OFFSET;
  private lastStableOffset = UNKNOWN_OFFSET;
  private logStartOffset = UNKNOWN_OFFSET;
  private watched: ChangeNotifier | null = null;
  readonly isDone = always;

  constructor(
    readonly topic: SessionTopic,
    public request: PartitionRequest,
    private readonly onChange: (partition: SessionPartition) => void,
  ) {}

  readonly end = (): void => {
    this.unwatch();
    this.onChange(this);
  };

  watch(changes: ChangeNotifier): void {
    this.watched = changes;
    changes.add(this);
  }

  unwatch(): void {
    this.watched?.remove(this);
    this.watched = null;
  }

  /** Remembers the offsets of a response, and returns whether any of them is new. */
  recordOffsets(response: PartitionResponse): boolean {
    const { highWatermark, lastStableOffset = UNKNOWN_OFFSET } = response;
    const { logStartOffset = UNKNOWN_OFFSET } = response;
    const isNew = highWatermark !== this.highWatermark ||
      lastStableOffset !== this.lastStableOffset || logStartOffset !== this.logStartOffset;
    this.highWatermark = highWatermark;
    this.lastStableOffset = lastStableOffset;
    this.logStartOffset = logStartOffset;
    return isNew;
  }
}

export class FetchSession {
  /** The epoch that the next request must have. */
  epoch = 0;
  /** The memory that the session takes, counted in partitions. */
  entries = 0;
  usedMs: number;
  /** Notifies a waiting fetch when a partition becomes pending. */
  readonly changes: ChangeNotifier;
  private readonly topics = new Map<string, SessionTopic>();
  /** The order is that in which the partitions may fill the next response. */
  private pending = new Set<SessionPartition>();
  private examinedAllMs: number;
  private isClosed = false;

  constructor(readonly id: number, readonly usesTopicIds: boolean, private readonly clock: Clock) {
    this.changes = new ChangeNotifier(clock);
    this.usedMs = this.examinedAllMs = clock.monotonicMs();
  }

  get hasPending(): boolean {
    return this.pending.size > 0;
  }

  /** Adds, changes and forgets the partitions that a request lists, and advances the epoch. */
  update({ topics, forgottenTopicsData }: FetchRequest): void {
    this.epoch = this.epoch === MAX_EPOCH ? 1 : this.epoch + 1;
    this.usedMs = this.clock.monotonicMs();
    for (const topic of topics) {
      for (const request of topic.partitions) this.set(topic, request);
    }
    for (const topic of forgottenTopicsData) {
      for (const index of topic.partitions) this.forget(topic, index);
    }
    if (this.usedMs - this.examinedAllMs < EXAMINE_ALL_MS) return;
    this.examinedAllMs = this.usedMs;
    for (const partition of this.partitions()) partition.end();
  }

  /** Returns the pending partitions in the form of a request. Pass their results to `respond`. */
  takePending(): TopicRequest[] {
    const topics: TopicRequest[] = [];
    let last: SessionTopic | null = null;
    let partitions: PartitionRequest[] = [];
    // A topic may be listed repeatedly. If its partitions were grouped, the served ones would
    // overtake those of other topics, which would never get their turn.
    for (const { topic, request } of this.pending) {
      if (topic !== last) {
        last = topic;
        partitions = [];
        topics.push({ topic: topic.topic, topicId: topic.topicId, partitions });
      }
      partitions.push(request);
    }
    // Clearing an old set would allocate its new table in the old generation, which is slow.
    this.pending = new Set();
    return topics;
  }

  /**
   * Returns the parts of `responses` that tell the consumer something new. `responses` must have
   * been built from `examined` in this turn of the event loop, or a change could be missed.
   */
  respond(
    examined: readonly RequestedTopic[],
    responses: readonly TopicResponse[],
  ): TopicResponse[] {
    if (this.isClosed) return [...responses];
    const byTopic = new ByTopic();
    const served: SessionPartition[] = [];
    examined.forEach((requested, topicAt) => {
      const topic = this.topics.get(keyOf(requested))!;
      requested.partitions.forEach(({ request, outcome }, at) => {
        const partition = topic.partitions.get(request.partition)!;
        const response = responses[topicAt].partitions[at];
        const hasRecords = (response.records?.length ?? 0) > 0;
        const hasError = typeof outcome === "number" || response.errorCode !== kafkaError.none;
        if (partition.recordOffsets(response) || hasRecords || hasError) {
          byTopic.add(topic, response);
        }
        if (hasRecords) served.push(partition);
        else if (hasError || !isCaughtUp(outcome)) this.pending.add(partition);
        else partition.watch(outcome.partition.changes);
      });
    });
    // The partitions that found no room in this response come first in the next one.
    for (const partition of served) this.pending.add(partition);
    return byTopic.topics;
  }

  /** Stops watching the partitions. */
  close(): void {
    this.isClosed = true;
    for (const partition of this.partitions()) partition.unwatch();
  }

  private *partitions(): Generator<SessionPartition, void, void> {
    for (const { partitions } of this.topics.values()) yield* partitions.values();
  }

  private readonly markPending = (partition: SessionPartition): void => {
    this.pending.add(partition);
    this.changes.notify();
  };

  private set(key: TopicKey, request: PartitionRequest): void {
    let topic = this.topics.get(keyOf(key));
    if (topic === undefined) {
      topic = { topic: key.topic, topicId: key.topicId, partitions: new Map() };
      this.topics.set(keyOf(key), topic);
      this.entries += entriesOfName(key);
    }
    let partition = topic.partitions.get(request.partition);
    if (partition === undefined) {
      partition = new SessionPartition(topic, request, this.markPending);
      topic.partitions.set(request.partition, partition);
      this.entries += 1;
    }
    partition.request = request;
    partition.end();
  }

  private forget(key: TopicKey, index: number): void {
    const partitions = this.topics.get(keyOf(key))?.partitions;
    const partition = partitions?.get(index);
    if (partitions === undefined || partition === undefined) return;
    partition.unwatch();
    this.pending.delete(partition);
    partitions.delete(index);
    this.entries -= 1;
    if (partitions.size > 0) return;
    this.topics.delete(keyOf(key));
    this.entries -= entriesOfName(key);
  }
}

/** Returns the most that a request can add to {@link FetchSession.entries}. */
export function entriesOf({ topics }: FetchRequest): number {
  let entries = 0;
  for (const topic of topics) entries += entriesOfName(topic) + topic.partitions.length;
  return entries;
}

function entriesOfName(key: TopicKey): number {
  return Math.ceil(keyOf(key).length / NAME_LENGTH_PER_ENTRY);
}

function keyOf({ topic, topicId }: TopicKey): string {
  return topic || topicId;
}

/** A new leader that may not expose its state yet does not report when it may. */
function isCaughtUp({ offset, end, partition }: BatchReader): boolean {
  return offset >= end && partition.replica.divergence.mayExposeState;
}

/** Groups the partitions of a response. Topics keep their first position. */
class ByTopic {
  readonly topics: TopicResponse[] = [];
  private readonly lists = new Map<SessionTopic, PartitionResponse[]>();

  add(key: SessionTopic, partition: PartitionResponse): void {
    const list = this.lists.get(key);
    if (list !== undefined) return void list.push(partition);
    const partitions = [partition];
    this.lists.set(key, partitions);
    this.topics.push({ topic: key.topic, topicId: key.topicId, partitions });
  }
}

function always(): boolean {
  return true;
}
