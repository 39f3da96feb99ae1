/**
 * Hands stored batches to Kafka clients: whole, with offset and epoch patched, never decoded. A
 * fetch that finds too little waits until there is more in any of its partitions.
 */

import { limits } from "../../base/limits.ts";
import { emptyBatch, patchLeaderEpoch } from "../batch/batch_header.ts";
import { Fetching, Gathering, mayLag, type Reads } from "../broker/fetching.ts";
import { type Handler, type RequestContext, requireLogin } from "./dispatcher.ts";
import { kafkaError, readingErrorOf } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import { EpochCheck, reportsCurrentTerm } from "./leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import { forPartitions } from "./parts.ts";
import { nameOf, partitionFor } from "./producing.ts";
import type { NamedTopic } from "./topic_ids.ts";

type Request = KafkaRequest<"Fetch">;
type PartitionRequest = Request["topics"][number]["partitions"][number];
type PartitionResponse = KafkaResponse<"Fetch">["responses"][number]["partitions"][number];

/** A partition that is wanted: what can be read there, or the code of the failure. */
interface Wanted {
  readonly request: PartitionRequest;
  readonly outcome: Gathering | number;
}

/** Beyond a quarter of what all clients may hold, slow readers get little at a time. */
const MANY_BYTES = limits.clientsBufferBytes / 4;

/** What all Kafka clients of a broker have not read yet of their answers. */
export class UnreadAnswers {
  private bytes = 0;

  /** Bytes of messages for the next answer; a partition that is begun below this may go beyond it. */
  get mostBytes(): number {
    return this.bytes < MANY_BYTES ? limits.peerFrameBytes : limits.messageBytes / 4;
  }

  /** An answer of so many bytes goes out; negative: it is read. */
  add(bytes: number): void {
    this.bytes += bytes;
  }
}

export function fetchHandler(host: KafkaHost, unread: UnreadAnswers): Handler<"Fetch"> {
  // A connection has one fetch at a time, so the limit of connections bounds those that wait.
  const fetching = new Fetching(host.clock, Infinity);
  const epochs = new EpochCheck(host.clock);
  return async (request, context) => {
    // Sessions are not kept: the client is to name all its partitions each time (KIP-227). One that only
    // begins or ends a session, or has none, names them.
    if (request.sessionId !== 0 && request.sessionEpoch > 0) {
      return { errorCode: kafkaError.fetchSessionIdNotFound, responses: [] };
    }
    const maxBytes = Math.min(request.maxBytes, unread.mostBytes);
    const reads = readsAt(request.isolationLevel);
    const named = new Set<string>();
    const { signal } = context.peer;
    const topics = await forPartitions(host.clock, request.topics, async (partition, topic) => {
      const { topic: name, topicId } = topic;
      const label = `${name}${topicId}/${partition.partition}`;
      // Named a hundred thousand times, it would be looked at as often for each new message.
      if (named.has(label)) return { request: partition, outcome: kafkaError.invalidRequest };
      named.add(label);
      const opened = open(host, epochs, context, { name, topicId }, partition, maxBytes, reads);
      return { request: partition, outcome: await opened.catch(readingErrorOf) };
    }, signal);
    const outcomes = topics.flatMap(({ partitions }) => partitions.map(({ outcome }) => outcome));
    const readable = outcomes.filter((outcome) => typeof outcome !== "number");
    const maxWaitMs = readable.length < outcomes.length ? 0 : request.maxWaitMs;
    await fetching.gather(readable, { ...request, maxBytes, maxWaitMs, signal: () => signal });
    return {
      responses: topics.map(({ topic, topicId, partitions }) => {
        const name = partitions.flatMap(({ outcome }) =>
          typeof outcome === "number" ? [] : outcome.partition.topic
        )[0];
        // The right may be gone since the request began to wait.
        const mayRead = name === undefined || context.peer.allows("consume", name);
        if (mayRead && name !== undefined) {
          requireLogin(context.peer);
        }
        const refused = { outcome: kafkaError.topicAuthorizationFailed };
        return {
          topic,
          topicId,
          partitions: partitions.map((wanted) =>
            respond(host, mayRead ? wanted : { ...wanted, ...refused }, context)
          ),
        };
      }),
    };
  };
}

/** What a client may see at an isolation level: 1 is `read_committed`. */
export function readsAt(isolationLevel: number): Reads {
  return isolationLevel === 1 ? "committed" : "all";
}

async function open(
  host: KafkaHost,
  epochs: EpochCheck,
  context: RequestContext,
  named: NamedTopic,
  { partition: index, currentLeaderEpoch, fetchOffset, partitionMaxBytes }: PartitionRequest,
  maxBytes: number,
  reads: Reads,
): Promise<Gathering> {
  const topic = nameOf(host, named, index);
  const partition = partitionFor(host, context, "consume", topic, index);
  const confirmation = epochs.require(context.peer, partition, currentLeaderEpoch);
  if (confirmation !== null) await confirmation;
  if (mayLag(partition, fetchOffset)) await partition.replica.readBarrier();
  return new Gathering(partition, fetchOffset, Math.min(partitionMaxBytes, maxBytes), reads);
}

function respond(
  host: KafkaHost,
  { request, outcome }: Wanted,
  { clientId, peer, spent }: RequestContext,
): PartitionResponse {
  const { partition: partitionIndex, fetchOffset } = request;
  if (typeof outcome === "number" || outcome.failure !== null) {
    const errorCode = typeof outcome === "number" ? outcome : readingErrorOf(outcome.failure);
    return { partitionIndex, errorCode, highWatermark: -1, lastStableOffset: -1, records: [] };
  }
  const { partition: { startOffset, machine, replica, trace }, nextOffset, batches } = outcome;
  trace.fetched(fetchOffset, nextOffset, clientId ?? "", peer.host);
  if (reportsCurrentTerm(host, outcome.partition)) {
    for (const batch of batches) patchLeaderEpoch(batch, replica.raft.term);
  }
  for (const batch of batches) spent?.push(batch);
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
 * Whether no message lies between `offset` and the end, because a recovery with loss has left these
 * offsets out. A client that reads to the end must get there.
 */
function isGap({ partition, bytes }: Gathering, offset: number): boolean {
  const { startOffset, machine, replica } = partition;
  if (bytes > 0 || !replica.divergence.mayShow) return false;
  return startOffset <= offset && offset < machine.endOffset && machine.locate(offset) === null;
}
