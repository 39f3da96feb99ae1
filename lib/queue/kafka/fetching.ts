/**
 * This module handles Fetch. Stored batches are sent whole and are never decoded; only their base
 * offset and leader epoch are patched. `portable_batches.ts` makes the exceptions.
 * A fetch that finds too little data waits until more arrives in any of its partitions.
 */

import { limits } from "../../base/limits.ts";
import { emptyBatch, patchLeaderEpoch } from "../batch/batch_header.ts";
import { BatchReader, FetchService, type Isolation, needsReadBarrier } from "../broker/fetching.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import { AbortMarkers, isEmptyBatch } from "./abort_markers.ts";
import { type Handler, type RequestContext, requireLogin } from "./dispatcher.ts";
import { kafkaError, readErrorCodeOf } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { EpochCheck, reportsCurrentTerm } from "./leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import { clientDisconnected, mapPartitions } from "./time_slicing.ts";
import { BatchConverter, needsConversion } from "./portable_batches.ts";
import { partitionFor, topicNameOf } from "./producing.ts";

type Request = KafkaRequest<"Fetch">;
type TopicRequest = Request["topics"][number];
type PartitionRequest = TopicRequest["partitions"][number];
type TopicResponse = KafkaResponse<"Fetch">["responses"][number];
type PartitionResponse = TopicResponse["partitions"][number];

/** A requested partition, with either the reader that collects its batches or an error code. */
interface RequestedPartition {
  readonly request: PartitionRequest;
  outcome: BatchReader | number;
}

interface RequestedTopic extends Pick<TopicRequest, "topic" | "topicId"> {
  readonly partitions: readonly RequestedPartition[];
}

/** A request with up to this many topics and partitions is opened without time slices. */
const MAX_SHORT_REQUEST_ITEMS = 256;

/**
 * When unread responses exceed this size (a quarter of the memory for all clients), fetch responses
 * are kept small.
 */
const UNREAD_BYTES_THRESHOLD = limits.clientsBufferBytes / 4;

/** The session epochs of a fetch that opens a session, and of one that closes or has none. */
const OPENING_EPOCH = 0;
const FINAL_EPOCH = -1;

/** Tracks the total size of the responses that a broker's Kafka clients have not read yet. */
export class UnreadResponses {
  private bytes = 0;

  /**
   * The maximum bytes of messages in the next response. Only its first batch may exceed the limit.
   */
  get maxResponseBytes(): number {
    return this.bytes < UNREAD_BYTES_THRESHOLD ? limits.peerFrameBytes : limits.messageBytes / 4;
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
  return async (request, context) => {
    // Fetch sessions (KIP-227) are not supported, so an incremental fetch, which lists only the
    // changed partitions, is refused. A request that opens or closes a session, or has no session,
    // lists all its partitions and can be served.
    if (request.sessionEpoch !== OPENING_EPOCH && request.sessionEpoch !== FINAL_EPOCH) {
      return { errorCode: kafkaError.fetchSessionIdNotFound, responses: [] };
    }
    const maxBytes = Math.min(request.maxBytes, unreadResponses.maxResponseBytes);
    const opener = new PartitionOpener(host, epochCheck, context, request, maxBytes);
    const { signal, responsePath: path } = context.peer;
    if (signal.aborted) throw clientDisconnected("answer the request");
    const topics = isShort(request)
      ? request.topics.map((topic) => opener.openTopic(topic))
      : await mapPartitions(host.clock, request.topics, opener.open.bind(opener), signal);
    if (opener.barriers.length > 0) await Promise.all(opener.barriers);
    const readers: BatchReader[] = [];
    let { minBytes, maxWaitMs } = request;
    for (const { partitions } of topics) {
      for (const { outcome } of partitions) {
        if (typeof outcome === "number") maxWaitMs = 0;
        else readers.push(outcome);
      }
    }
    const fetchLimits = { minBytes, maxBytes, maxWaitMs, signal: () => signal, path };
    await fetchService.readUntilEnough(readers, fetchLimits);
    if (readers.some(needsConversion)) await converter.convert(readers, maxBytes, signal);
    host.metrics?.recordFetch(readers.flatMap(({ batches }) => batches));
    return { responses: topics.map((topic) => topicResponse(host, topic, context)) };
  };
}

function isShort({ topics }: Request): boolean {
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
  /**
   * The read barriers that must complete before any partition is read. One that fails replaces the
   * reader of its partition with an error code.
   */
  readonly barriers: Promise<unknown>[] = [];
  /** The partitions that have been opened, by the name or the id of their topic. */
  private readonly seen = new Map<string, Set<number>>();
  private readonly isolation: Isolation;

  constructor(
    private readonly host: KafkaHost,
    private readonly epochCheck: EpochCheck,
    private readonly context: RequestContext,
    { isolationLevel }: Request,
    private readonly maxBytes: number,
  ) {
    this.isolation = isolationOf(isolationLevel);
  }

  openTopic(request: TopicRequest): RequestedTopic {
    const { topic, topicId, partitions } = request;
    return { topic, topicId, partitions: partitions.map((one) => this.open(one, request)) };
  }

  open(request: PartitionRequest, { topic: name, topicId }: TopicRequest): RequestedPartition {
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
        fetchOffset,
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

function barrierFor(partition: ServedPartition, offset: number): Promise<unknown> | null {
  return needsReadBarrier(partition, offset) ? partition.replica.readBarrier() : null;
}

function topicResponse(
  host: KafkaHost,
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
    partitions: partitions.map((requested) => partitionResponse(host, requested, context)),
  };
}

function partitionResponse(
  host: KafkaHost,
  { request, outcome }: RequestedPartition,
  { clientId, peer, version, buffersToRelease }: RequestContext,
): PartitionResponse {
  const { partition: partitionIndex, fetchOffset } = request;
  if (typeof outcome === "number" || outcome.failure !== null) {
    const errorCode = typeof outcome === "number" ? outcome : readErrorCodeOf(outcome.failure);
    return { partitionIndex, errorCode, highWatermark: -1, lastStableOffset: -1, records: [] };
  }
  const { partition: { startOffset, machine, replica, trace }, nextOffset, batches } = outcome;
  if (nextOffset > fetchOffset && !peer.signal.aborted) {
    trace.recordFetched(fetchOffset, nextOffset, clientId ?? "", peer.host);
  }
  if (batches.length > 0 && reportsCurrentTerm(host, outcome.partition)) {
    for (const batch of batches) patchLeaderEpoch(batch, replica.raft.term);
  }
  for (const batch of batches) buffersToRelease?.push(batch);
  const { endOffset } = machine;
  let records = isGap(outcome, fetchOffset)
    ? [emptyBatch(fetchOffset, endOffset, replica.raft.term)]
    : batches;
  // This step comes last, because `readBatchHeader` refuses the control batches that it adds.
  if (records.some(isEmptyBatch)) {
    const position = { partition: outcome.partition, fetchOffset, version };
    records = (peer.abortMarkers ??= new AbortMarkers()).replaceEmptyBatches(records, position);
  }
  return {
    partitionIndex,
    errorCode: kafkaError.none,
    highWatermark: endOffset,
    lastStableOffset: machine.stableOffset,
    logStartOffset: startOffset,
    records,
  };
}

/**
 * Returns whether an unclean recovery skipped all offsets from `offset` to the end of the
 * partition, so that no message lies in that range. A client must still be able to reach the end
 * offset.
 */
function isGap({ partition, bytes }: BatchReader, offset: number): boolean {
  const { startOffset, machine, replica } = partition;
  if (bytes > 0 || !replica.divergence.mayExposeState) return false;
  return startOffset <= offset && offset < machine.endOffset && machine.locate(offset) === null;
}
