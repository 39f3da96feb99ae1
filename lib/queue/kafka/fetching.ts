/**
 * This module handles Fetch. Stored batches are sent whole and are never decoded; only their base
 * offset and leader epoch are patched. A fetch that finds too little data waits until more arrives
 * in any of its partitions.
 */

import { limits } from "../../base/limits.ts";
import { emptyBatch, patchLeaderEpoch } from "../batch/batch_header.ts";
import { BatchReader, FetchService, type Isolation, needsReadBarrier } from "../broker/fetching.ts";
import { type Handler, type RequestContext, requireLogin } from "./dispatcher.ts";
import { kafkaError, readErrorCodeOf } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { EpochCheck, reportsCurrentTerm } from "./leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import { mapPartitions } from "./time_slicing.ts";
import { partitionFor, topicNameOf } from "./producing.ts";
import type { TopicRef } from "./topic_ids.ts";

type Request = KafkaRequest<"Fetch">;
type PartitionRequest = Request["topics"][number]["partitions"][number];
type PartitionResponse = KafkaResponse<"Fetch">["responses"][number]["partitions"][number];

/** A requested partition, with either the reader that collects its batches or an error code. */
interface RequestedPartition {
  readonly request: PartitionRequest;
  readonly outcome: BatchReader | number;
}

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
  return async (request, context) => {
    // Fetch sessions (KIP-227) are not supported, so an incremental fetch, which lists only the
    // changed partitions, is refused. A request that opens or closes a session, or has no session,
    // lists all its partitions and can be served.
    if (request.sessionEpoch !== OPENING_EPOCH && request.sessionEpoch !== FINAL_EPOCH) {
      return { errorCode: kafkaError.fetchSessionIdNotFound, responses: [] };
    }
    const maxBytes = Math.min(request.maxBytes, unreadResponses.maxResponseBytes);
    const isolation = isolationOf(request.isolationLevel);
    const seenPartitions = new Set<string>();
    const { signal } = context.peer;
    const topics = await mapPartitions(host.clock, request.topics, async (partition, topic) => {
      const { topic: name, topicId } = topic;
      const label = `${name}${topicId}/${partition.partition}`;
      // Refuse duplicates. Otherwise, a partition that is listed 100,000 times would be checked
      // 100,000 times for each new message.
      if (seenPartitions.has(label)) {
        return { request: partition, outcome: kafkaError.invalidRequest };
      }
      seenPartitions.add(label);
      const opened = openPartition(
        host,
        epochCheck,
        context,
        { name, topicId },
        partition,
        maxBytes,
        isolation,
      );
      return { request: partition, outcome: await opened.catch(readErrorCodeOf) };
    }, signal);
    const outcomes = topics.flatMap(({ partitions }) => partitions.map(({ outcome }) => outcome));
    const readable = outcomes.filter((outcome) => typeof outcome !== "number");
    const maxWaitMs = readable.length < outcomes.length ? 0 : request.maxWaitMs;
    await fetchService.readUntilEnough(readable, {
      ...request,
      maxBytes,
      maxWaitMs,
      signal: () => signal,
      path: context.peer.responsePath,
    });
    return {
      responses: topics.map(({ topic, topicId, partitions }) => {
        const name = partitions.flatMap(({ outcome }) =>
          typeof outcome === "number" ? [] : outcome.partition.topic
        )[0];
        // The permission may have been revoked while the request waited.
        const mayRead = name === undefined || context.peer.allows("consume", name);
        if (mayRead && name !== undefined) {
          requireLogin(context.peer);
        }
        const refused = { outcome: kafkaError.topicAuthorizationFailed };
        return {
          topic,
          topicId,
          partitions: partitions.map((requested) =>
            partitionResponse(host, mayRead ? requested : { ...requested, ...refused }, context)
          ),
        };
      }),
    };
  };
}

/** Returns which messages a client may read at an isolation level. Level 1 is `read_committed`. */
export function isolationOf(isolationLevel: number): Isolation {
  return isolationLevel === 1 ? "committed" : "all";
}

async function openPartition(
  host: KafkaHost,
  epochCheck: EpochCheck,
  context: RequestContext,
  topicRef: TopicRef,
  { partition: index, currentLeaderEpoch, fetchOffset, partitionMaxBytes }: PartitionRequest,
  maxBytes: number,
  isolation: Isolation,
): Promise<BatchReader> {
  const topic = topicNameOf(host, topicRef, index);
  const partition = partitionFor(host, context, "consume", topic, index);
  const confirmation = epochCheck.require(context.peer, partition, currentLeaderEpoch);
  if (confirmation !== null) await confirmation;
  if (needsReadBarrier(partition, fetchOffset)) await partition.replica.readBarrier();
  const readerBytes = Math.min(partitionMaxBytes, maxBytes);
  const reader = new BatchReader(partition, fetchOffset, readerBytes, isolation);
  reader.isolatesLargeBatch = false;
  return reader;
}

function partitionResponse(
  host: KafkaHost,
  { request, outcome }: RequestedPartition,
  { clientId, peer, buffersToRelease }: RequestContext,
): PartitionResponse {
  const { partition: partitionIndex, fetchOffset } = request;
  if (typeof outcome === "number" || outcome.failure !== null) {
    const errorCode = typeof outcome === "number" ? outcome : readErrorCodeOf(outcome.failure);
    return { partitionIndex, errorCode, highWatermark: -1, lastStableOffset: -1, records: [] };
  }
  const { partition: { startOffset, machine, replica, trace }, nextOffset, batches } = outcome;
  trace.recordFetched(fetchOffset, nextOffset, clientId ?? "", peer.host);
  if (reportsCurrentTerm(host, outcome.partition)) {
    for (const batch of batches) patchLeaderEpoch(batch, replica.raft.term);
  }
  for (const batch of batches) buffersToRelease?.push(batch);
  const { endOffset } = machine;
  return {
    partitionIndex,
    errorCode: kafkaError.none,
    highWatermark: endOffset,
    lastStableOffset: machine.stableOffset,
    logStartOffset: startOffset,
    records: isGap(outcome, fetchOffset)
      ? [emptyBatch(fetchOffset, endOffset, replica.raft.term)]
      : batches,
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
