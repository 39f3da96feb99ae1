/**
 * Hands stored batches to Kafka clients: whole, with offset and epoch patched, never decoded. A
 * fetch that finds too little waits until there is more in any of its partitions.
 */

import { sleep } from "../../base/clock.ts";
import { TurnBudget } from "../../base/turn_budget.ts";
import { emptyBatch } from "../batch/empty_batch.ts";
import { Gathering, type Reads, requireInRange } from "../broker/fetching.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import { type Handler, type RequestContext, requireRight } from "./dispatcher.ts";
import { kafkaError, readingErrorOf } from "./error_codes.ts";
import type { KafkaHost } from "./host.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import { forParts, Stretch } from "./parts.ts";
import { nameOf, requirePartition } from "./producing.ts";
import type { NamedTopic } from "./topic_ids.ts";
import type { UnreadAnswers } from "./unread_answers.ts";

/** Longest wait; a client that wants more asks again. */
const LONGEST_WAIT_MS = 60_000;

type Request = KafkaRequest<"Fetch">;
type PartitionRequest = Request["topics"][number]["partitions"][number];
type PartitionResponse = KafkaResponse<"Fetch">["responses"][number]["partitions"][number];

/** A partition that can be read. */
interface Reading {
  readonly partition: ServedPartition;
  readonly gathering: Gathering;
}

/** A partition that is wanted: what can be read there, or the code of the failure. */
interface Wanted {
  readonly request: PartitionRequest;
  outcome: Reading | number;
}

export function fetchHandler(host: KafkaHost, unread: UnreadAnswers): Handler<"Fetch"> {
  // One message may wake thousands of clients.
  const budget = new TurnBudget(host.clock);
  return async (request, context) => {
    // Sessions are not kept: the client is to name all its partitions each time (KIP-227). One that only
    // begins or ends a session, or has none, names them.
    if (request.sessionId !== 0 && request.sessionEpoch > 0) {
      return { errorCode: kafkaError.fetchSessionIdNotFound, responses: [] };
    }
    const maxBytes = Math.min(request.maxBytes, unread.mostBytes);
    const reads = readsAt(request.isolationLevel);
    const named = new Set<string>();
    const openOnce = async (topic: NamedTopic, partition: PartitionRequest) => {
      const label = `${topic.name}${topic.topicId}/${partition.partition}`;
      // Named a hundred thousand times, it would be looked at as often for each new message.
      if (named.has(label)) return kafkaError.invalidRequest;
      named.add(label);
      return await open(host, context, topic, partition, maxBytes, reads).catch(readingErrorOf);
    };
    const stretch = new Stretch(host.clock);
    const { signal } = context.peer;
    const topics = await forParts(stretch, request.topics, async (wanted) => {
      const { topic: name, topicId, partitions } = wanted;
      return {
        ...wanted,
        partitions: await forParts(stretch, partitions, async (partition): Promise<Wanted> => ({
          request: partition,
          outcome: await openOnce({ name, topicId }, partition),
        }), signal),
      };
    }, signal);
    await gather(
      host,
      budget,
      request,
      maxBytes,
      topics.flatMap(({ partitions }) => partitions),
      signal,
    );
    return {
      responses: topics.map(({ topic, topicId, partitions }) => {
        const name = partitions.flatMap(({ outcome }) =>
          typeof outcome === "number" ? [] : outcome.partition.topic
        )[0];
        // The right may be gone since the request began to wait.
        const mayRead = name === undefined || context.peer.allows("consume", name);
        const refused = { outcome: kafkaError.topicAuthorizationFailed };
        return {
          topic,
          topicId,
          partitions: partitions.map((wanted) =>
            respond(mayRead ? wanted : { ...wanted, ...refused }, context)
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
  context: RequestContext,
  named: NamedTopic,
  { partition: index, fetchOffset, partitionMaxBytes }: PartitionRequest,
  maxBytes: number,
  reads: Reads,
): Promise<Reading> {
  const topic = nameOf(host, named, index);
  requireRight(context, "consume", topic);
  const partition = requirePartition(host, topic, index);
  partition.requireLeader("fetch from");
  // The commit index of a new leader may still be below that of its predecessor. A client would then
  // get too low an end, or start again because its offset is beyond it.
  const { replica, machine } = partition;
  if (fetchOffset > machine.endOffset || !replica.divergence.mayShow) await replica.readBarrier();
  requireInRange(partition, fetchOffset);
  const mostBytes = Math.min(partitionMaxBytes, maxBytes);
  return { partition, gathering: new Gathering(partition, fetchOffset, mostBytes, reads) };
}

/** Reads until there are `minBytes`, a partition has failed, or the time is over. */
async function gather(
  { clock }: KafkaHost,
  budget: TurnBudget,
  { maxWaitMs, minBytes }: Request,
  mostBytes: number,
  wanted: readonly Wanted[],
  signal: AbortSignal,
): Promise<void> {
  const endMs = clock.monotonicMs() + Math.min(maxWaitMs, LONGEST_WAIT_MS);
  for (;;) {
    if (budget.isSpent) await budget.room();
    const bytes = readOn(wanted, mostBytes);
    budget.take(bytes);
    const enough = bytes >= Math.min(minBytes, mostBytes);
    const failed = wanted.some(({ outcome }) => typeof outcome === "number");
    const leftMs = endMs - clock.monotonicMs();
    if (enough || failed || leftMs <= 0 || signal.aborted) break;
    if (wanted.length > 0) await waitForMore(wanted, leftMs, signal);
    else await sleep(clock, leftMs);
  }
  const restarted = wanted.filter(restart);
  if (restarted.length > 0) budget.take(readOn(wanted, mostBytes));
}

/** Whether batches were released during a wait, and are to be read again. */
function restart(one: Wanted): boolean {
  if (typeof one.outcome === "number") return false;
  try {
    return one.outcome.gathering.restart();
  } catch (thrown) {
    one.outcome = readingErrorOf(thrown);
    return false;
  }
}

/** Takes in what there is now; returns the bytes of all partitions. */
function readOn(wanted: readonly Wanted[], mostBytes: number): number {
  let bytes = 0;
  for (const one of wanted) {
    if (typeof one.outcome === "number") continue;
    const { partition, gathering } = one.outcome;
    try {
      partition.requireLeader("fetch from");
      if (bytes < mostBytes && partition.replica.divergence.mayShow) gathering.readOn();
      bytes += gathering.bytes;
    } catch (thrown) {
      one.outcome = readingErrorOf(thrown);
    }
  }
  return bytes;
}

/** Resolves when one of the partitions has grown or changed its leader, or the time is over. */
async function waitForMore(
  wanted: readonly Wanted[],
  longestMs: number,
  signal: AbortSignal,
): Promise<void> {
  const woken = new AbortController();
  const anyEnd = AbortSignal.any([signal, woken.signal]);
  const waits = wanted.flatMap(({ outcome }) => {
    if (typeof outcome === "number") return [];
    outcome.gathering.release();
    return [outcome.partition.waitUntil(() => outcome.gathering.hasMore, longestMs, anyEnd)];
  });
  await Promise.race(waits);
  woken.abort();
}

function respond(
  { request, outcome }: Wanted,
  { clientId, peer }: RequestContext,
): PartitionResponse {
  const { partition: partitionIndex, fetchOffset } = request;
  if (typeof outcome === "number") {
    return {
      partitionIndex,
      errorCode: outcome,
      highWatermark: -1,
      lastStableOffset: -1,
      records: [],
    };
  }
  const { partition: { startOffset, machine, replica, trace }, gathering } = outcome;
  trace.fetched(fetchOffset, gathering.nextOffset, clientId ?? "", peer.host);
  const { endOffset } = machine;
  return {
    partitionIndex,
    errorCode: kafkaError.none,
    highWatermark: endOffset,
    lastStableOffset: machine.stableOffset,
    logStartOffset: startOffset,
    records: isGap(outcome, fetchOffset)
      ? [emptyBatch(fetchOffset, endOffset, replica.raft.term)]
      : gathering.batches,
  };
}

/**
 * Whether no message lies between `offset` and the end, because a recovery with loss has left these
 * offsets out. A client that reads to the end must get there.
 */
function isGap({ partition, gathering }: Reading, offset: number): boolean {
  const { startOffset, machine, replica } = partition;
  if (gathering.bytes > 0 || !replica.divergence.mayShow) return false;
  return startOffset <= offset && offset < machine.endOffset && machine.locate(offset) === null;
}
