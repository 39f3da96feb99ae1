/**
 * This module handles Fetch. Stored batches are sent whole and are never decoded; only their base
 * offset and leader epoch are patched. `portable_batches.ts` makes the exceptions.
 * A fetch that finds too little data waits until more arrives in any of its partitions.
 * In a fetch session (`fetch_session.ts`), it opens only the partitions that have changed.
 */

import { limits } from "../../../base/limits.ts";
import { emptyBatch, patchLeaderEpoch } from "../../../protocol/batch/batch_header.ts";
import { endOfGapAt } from "../../../protocol/topics/epoch_offsets.ts";
import {
  BatchReader,
  FetchService,
  type Isolation,
  needsReadBarrier,
  type UnopenedPartitions,
} from "../../../broker/fetch/fetching.ts";
import type { ServedPartition } from "../../../broker/served_partition.ts";
import { AbortMarkers, isEmptyBatch } from "./abort_markers.ts";
import { type Handler, type RequestContext, requireLogin } from "../dispatcher.ts";
import { kafkaError, readErrorCodeOf } from "../wire/error_codes.ts";
import type {
  FetchRequest,
  FetchSession,
  PartitionRequest,
  PartitionResponse,
  RequestedPartition,
  RequestedTopic,
  TopicRequest,
  TopicResponse,
} from "./fetch_session.ts";
import { FetchSessions } from "./fetch_sessions.ts";
import type { KafkaHost } from "../host.ts";
import { EpochCheck } from "../cluster/leader_epochs.ts";
import { clientDisconnected, mapPartitions } from "../time_slicing.ts";
import { BatchConverter, needsConversion } from "./portable_batches.ts";
import { partitionFor, topicNameOf } from "../produce/producing.ts";

/** A request with up to this many topics and partitions is opened without time slices. */
const MAX_SHORT_REQUEST_ITEMS = 256;

/** When unread responses exceed this fraction of the memory for all clients, responses are small. */
const UNREAD_FRACTION = 1 / 4;
/** The fraction of that memory that one response may take otherwise. */
const RESPONSE_FRACTION = limits.peerFrameBytes / limits.clientsBufferBytes;

/** Tracks the total size of the responses that a broker's Kafka clients have not read yet. */
export class UnreadResponses {
  private bytes = 0;

  /** Clients are disconnected when their buffers together exceed `clientsBufferBytes`. */
  constructor(private readonly clientsBufferBytes: number = limits.clientsBufferBytes) {}

  /**
   * The maximum bytes of messages in the next response. Only its first batch may exceed the limit.
   */
  get maxResponseBytes(): number {
    return this.bytes < this.clientsBufferBytes * UNREAD_FRACTION
      ? Math.floor(this.clientsBufferBytes * RESPONSE_FRACTION)
      : limits.messageBytes / 4;
  }

  /**
   * Adds the size of a response that is being sent. A negative value subtracts the size of a
   * response that the client has read.
   */
  add(bytes: number): void {
    this.bytes += bytes;
  }
}

export function fetchHandler(host: KafkaHost, unreadResponses: UnreadResponses): Handler<"Fetch"> {
  // A connection has one fetch at a time, so the connection limit also bounds the waiting fetches.
  const fetchService = new FetchService(host.clock, Infinity);
  const epochCheck = new EpochCheck(host.clock);
  const converter = new BatchConverter(host.clock);
  const sessions = new FetchSessions(host.clock, host.random, host.limits);
  return async (request, context) => {
    const { signal, responsePath: path } = context.peer;
    if (signal.aborted) throw clientDisconnected("answer the request");
    const session = sessions.resolve(request, context);
    if (typeof session === "number") return { errorCode: session, responses: [] };
    const maxBytes = Math.min(request.maxBytes, unreadResponses.maxResponseBytes);
    const opener = new PartitionOpener(host, epochCheck, context, request, maxBytes);
    const opening = session === null ? opener.openAll(request.topics) : null;
    if (opening !== null) await opening;
    const { readers, topics } = opener;
    const hasPartitions = session !== null || readers.length > 0;
    await fetchService.readUntilEnough(readers, {
      minBytes: request.minBytes,
      maxBytes,
      maxWaitMs: hasPartitions && !opener.hasErrors ? request.maxWaitMs : 0,
      signal: () => signal,
      path,
      unopened: session === null ? undefined : new UnopenedInSession(session, opener),
    });
    if (readers.some(needsConversion)) await converter.convert(readers, maxBytes, signal);
    host.metrics?.recordFetch(readers.flatMap(({ batches }) => batches));
    const responses = topics.map((topic) => topicResponse(topic, context));
    if (session === null) {
      return { responses: responses.filter(({ partitions }) => partitions.length > 0) };
    }
    return { sessionId: session.id, responses: session.respond(topics, responses) };
  };
}

/** Opens the partitions of a session as they become pending. */
class UnopenedInSession implements UnopenedPartitions {
  /** The session reports the changes of all its partitions. */
  constructor(readonly partition: FetchSession, private readonly opener: PartitionOpener) {}

  get hasMore(): boolean {
    return this.partition.hasPending;
  }

  get hasErrors(): boolean {
    return this.opener.hasErrors;
  }

  openChanged(): Promise<void> | null {
    return this.opener.openAll(this.partition.takePending());
  }
}

function isShort(topics: readonly TopicRequest[]): boolean {
  let items = topics.length;
  for (const { partitions } of topics) items += partitions.length;
  return items <= MAX_SHORT_REQUEST_ITEMS;
}

/** Returns which messages a client may read at an isolation level. Level 1 is `read_committed`. */
export function isolationOf(isolationLevel: number): Isolation {
  return isolationLevel === 1 ? "committed" : "all";
}

/** Checks the partitions of one request, and creates their readers. */
class PartitionOpener {
  readonly topics: RequestedTopic[] = [];
  readonly readers: BatchReader[] = [];
  /** Whether a partition has an error code instead of a reader. */
  hasErrors = false;
  /**
   * The read barriers that must complete before any partition is read. One that fails replaces the
   * reader of its partition with an error code.
   */
  private readonly barriers: Promise<unknown>[] = [];
  /** The partitions that have been opened, by the name or the id of their topic. */
  private readonly seen = new Map<string, Set<number>>();
  private readonly isolation: Isolation;

  constructor(
    private readonly host: KafkaHost,
    private readonly epochCheck: EpochCheck,
    private readonly context: RequestContext,
    { isolationLevel }: FetchRequest,
    private readonly maxBytes: number,
  ) {
    this.isolation = isolationOf(isolationLevel);
  }

  /** Adds to `topics` and `readers`. Returns null if that needs neither time slices nor barriers. */
  openAll(requests: readonly TopicRequest[]): Promise<void> | null {
    if (!isShort(requests)) {
      const { host: { clock }, context: { peer: { signal } } } = this;
      return mapPartitions(clock, requests, this.open.bind(this), signal)
        .then((topics) => this.addAfterBarriers(topics));
    }
    const topics = requests.map((topic) => this.openTopic(topic));
    if (this.barriers.length > 0) return this.addAfterBarriers(topics);
    this.add(topics);
    return null;
  }

  private async addAfterBarriers(topics: readonly RequestedTopic[]): Promise<void> {
    await Promise.all(this.barriers.splice(0));
    this.add(topics);
  }

  private add(topics: readonly RequestedTopic[]): void {
    for (const topic of topics) {
      this.topics.push(topic);
      for (const { outcome } of topic.partitions) {
        if (typeof outcome === "number") this.hasErrors = true;
        else this.readers.push(outcome);
      }
    }
  }

  private openTopic(request: TopicRequest): RequestedTopic {
    const { topic, topicId, partitions } = request;
    return { topic, topicId, partitions: partitions.map((one) => this.open(one, request)) };
  }

  private open(
    request: PartitionRequest,
    { topic: name, topicId }: TopicRequest,
  ): RequestedPartition {
    const { host, context, isolation } = this;
    const { partition: index, currentLeaderEpoch, fetchOffset, partitionMaxBytes } = request;
    // Refuse duplicates. Otherwise, a partition that is listed 100,000 times would be checked
    // 100,000 times for each new message.
    if (this.isDuplicate(name || topicId, index)) {
      return { request, outcome: kafkaError.invalidRequest };
    }
    try {
      const topic = topicNameOf(host, { name, topicId }, index);
      const partition = partitionFor(host, context, "consume", topic, index);
      const confirmation = this.epochCheck.require(context.peer, partition, currentLeaderEpoch);
      const barrier = confirmation === null
        ? barrierFor(partition, fetchOffset)
        : confirmation.then(() => barrierFor(partition, fetchOffset));
      const readerBytes = Math.min(partitionMaxBytes, this.maxBytes);
      const isolatesLargeBatch = false;
      const reader = new BatchReader(
        partition,
        offsetToRead(partition, fetchOffset),
        readerBytes,
        isolation,
        isolatesLargeBatch,
      );
      const requested: RequestedPartition = { request, outcome: reader };
      if (barrier !== null) {
        this.barriers.push(barrier.catch((thrown) => requested.outcome = readErrorCodeOf(thrown)));
      }
      return requested;
    } catch (thrown) {
      return { request, outcome: readErrorCodeOf(thrown) };
    }
  }

  private isDuplicate(topic: string, index: number): boolean {
    const indexes = this.seen.get(topic);
    if (indexes?.has(index)) return true;
    if (indexes === undefined) this.seen.set(topic, new Set<number>().add(index));
    else indexes.add(index);
    return false;
  }
}

/**
 * Passes a gap before the partition's first message. A client that is refused there would by default
 * continue at the end, and skip every message since the restore.
 */
function offsetToRead(partition: ServedPartition, fetchOffset: number): number {
  if (fetchOffset >= partition.machine.startOffset) return fetchOffset;
  return endOfGapAt(partition.gaps, fetchOffset) ?? fetchOffset;
}

function barrierFor(partition: ServedPartition, offset: number): Promise<unknown> | null {
  const barrier = needsReadBarrier(partition, offset) ? partition.replica.readBarrier() : null;
  const flushing = partition.deferredEntries.beforeRead();
  return flushing === null ? barrier : Promise.all([barrier, flushing]);
}

function topicResponse(
  { topic, topicId, partitions }: RequestedTopic,
  context: RequestContext,
): TopicResponse {
  const opened = partitions.find(({ outcome }) => typeof outcome !== "number")?.outcome;
  const name = typeof opened === "object" ? opened.partition.topic : undefined;
  // The permission may have been revoked while the request waited.
  const mayRead = name === undefined || context.peer.allows("consume", name);
  if (mayRead && name !== undefined) {
    requireLogin(context.peer);
  }
  if (!mayRead) { for (const one of partitions) one.outcome = kafkaError.topicAuthorizationFailed; }
  return {
    topic,
    topicId,
    partitions: partitions.map((requested) => partitionResponse(requested, context)),
  };
}

function partitionResponse(
  { request, outcome }: RequestedPartition,
  { clientId, peer, version, buffersToRelease }: RequestContext,
): PartitionResponse {
  const { partition: partitionIndex } = request;
  if (typeof outcome === "number" || outcome.failure !== null) {
    const errorCode = typeof outcome === "number" ? outcome : readErrorCodeOf(outcome.failure);
    return { partitionIndex, errorCode, highWatermark: -1, lastStableOffset: -1, records: [] };
  }
  const { partition: { startOffset, machine, replica, trace }, nextOffset, batches } = outcome;
  const fetchOffset = outcome.offset;
  if (nextOffset > fetchOffset && !peer.signal.aborted) {
    trace.recordFetched(fetchOffset, nextOffset, clientId ?? "", peer.host);
  }
  for (const batch of batches) patchLeaderEpoch(batch, replica.raft.term);
  for (const batch of batches) buffersToRelease?.push(batch);
  let records = isGap(outcome, fetchOffset)
    ? [emptyBatch(fetchOffset, outcome.end, replica.raft.term)]
    : batches;
  // This step comes last, because `readBatchHeader` refuses the control batches that it adds.
  if (records.some(isEmptyBatch)) {
    const position = { partition: outcome.partition, fetchOffset, version };
    records = (peer.abortMarkers ??= new AbortMarkers()).replaceEmptyBatches(records, position);
  }
  return {
    partitionIndex,
    errorCode: kafkaError.none,
    highWatermark: machine.endOffset,
    lastStableOffset: machine.stableOffset,
    logStartOffset: startOffset,
    records,
  };
}

/**
 * Returns whether an unclean recovery skipped all offsets from `offset` to the reader's end, so
 * that no message lies in that range. A client must still be able to reach that end.
 */
function isGap(reader: BatchReader, offset: number): boolean {
  const { startOffset, replica } = reader.partition;
  if (reader.bytes > 0 || !replica.divergence.mayExposeState) return false;
  return startOffset <= offset && reader.hasMore && reader.nextLocation === null;
}
