/** The trace of one message: its producer, its commit on each replica, its state in each group. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { type BatchHeader, NO_PRODUCER, readBatchHeader } from "../../queue/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../queue/batch/batch_reader.ts";
import { type Client, REQUEST_MS } from "../../queue/client/client.ts";
import { homeOf } from "../../queue/client/homes.ts";
import { PartitionReads } from "../../queue/client/partition_reads.ts";
import { saveWork, workGroups } from "../../queue/client/work_groups.ts";
import {
  type AnswerOf,
  committedOffsetMethod,
  describeGroupMethod,
  HOMES_TOPIC,
  listGroupsMethod,
  metadataMethod,
  type Receiver,
  type SavedLane,
  traceJobMethod,
  traceMethod,
} from "../../queue/protocol/mod.ts";

/** A broker that is gone must not keep the others' answers back. */
const BROKER_MS = 2_000;

export interface Place {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

type Traced = AnswerOf<typeof traceMethod>;

export interface ReplicaTrace {
  readonly broker: string;
  readonly leads: boolean;
  /** Between these times; `fromMs` 0: before the broker started. Null: it does not have it. */
  readonly committed: Traced["committed"];
  /** Why the broker did not answer. */
  readonly silent: string | null;
}

export interface GroupTrace {
  readonly group: string;
  readonly kind: "consumer" | "work";
  readonly state: "finished" | "open" | "waiting" | "dead";
  /** Of a consumer group: its committed offset; null where it has none. */
  readonly position: number | null;
  /** Of a work group: the delivery count of an unfinished job. */
  readonly tries: number | null;
  /** Of a work group: when it is redelivered, or was dead-lettered; milliseconds since 1970. */
  readonly atMs: number | null;
  /** Of a work group: one for each delivery that is still on record. */
  readonly workers: readonly Receiver[];
}

export interface MessageTrace extends Place {
  readonly record: BatchRecord;
  /** Null where the producer is not idempotent. */
  readonly producer: { readonly id: number; readonly message: number } | null;
  /** As far as a broker remembers. */
  readonly sender: Traced["sender"];
  /** Term of the leader that took it. */
  readonly term: number;
  readonly replicas: readonly ReplicaTrace[];
  /** One for each time that a client fetched it, as far as the brokers remember. */
  readonly readers: readonly Receiver[];
  readonly groups: readonly GroupTrace[];
}

export async function traceMessage(client: Client, place: Place): Promise<MessageTrace> {
  const { record, header } = await readMessage(client, place);
  const { producerId, baseSequence, baseOffset, leaderEpoch } = header;
  const [traced, groups] = await Promise.all([
    traceAll(client, place, producerId),
    Promise.all([consumerGroups(client, place), workOf(client, place)]),
  ]);
  const message = baseSequence + place.offset - baseOffset;
  return {
    ...place,
    record,
    producer: producerId === NO_PRODUCER ? null : { id: producerId, message },
    sender: traced.map(({ sender }) => sender).find((sender) => sender !== null) ?? null,
    term: leaderEpoch,
    replicas: traced.map(({ broker, leads, committed, silent }) => {
      return { broker, leads, committed, silent };
    }),
    readers: traced.flatMap(({ receivers }) => receivers)
      .sort((left, right) => left.fromMs - right.fromMs),
    groups: groups.flat(),
  };
}

async function readMessage(
  client: Client,
  { topic, partition, offset }: Place,
): Promise<{ readonly record: BatchRecord; readonly header: BatchHeader }> {
  const bounds = () => ({ deadlineMs: REQUEST_MS });
  const reads = new PartitionReads(client, { topic, partition }, bounds);
  const answer = await reads.fetch(offset, 1, { isolation: "linearizable" });
  for (const batch of answer.batches) {
    for (const record of recordsOf(batch)) {
      if (record.offset === offset) return { record, header: readBatchHeader(batch) };
    }
  }
  const state = offset >= answer.endOffset
    ? `committed messages end at offset ${answer.endOffset}`
    : "no message has this offset";
  const message = `Cannot follow ${topic}/${partition}@${offset}: ${state}`;
  throw new TrilogError("offset_out_of_range", message);
}

/** What each broker with a replica remembers. */
async function traceAll(
  client: Client,
  { topic, partition, offset }: Place,
  producerId: number,
): Promise<(ReplicaTrace & Pick<Traced, "sender" | "receivers">)[]> {
  const request = { topics: [topic], consistency: "linearizable" } as const;
  const { topics, brokers } = await client.managers.request(metadataMethod, request, REQUEST_MS);
  const found = topics[0]?.partitions[partition];
  if (found === undefined) return [];
  const { groupId, epoch, leader } = found;
  return await Promise.all(
    brokers.filter(({ replicaId }) => found.replicas.includes(replicaId)).map(async (broker) => {
      const about = { broker: broker.id, leads: broker.replicaId === leader };
      const asked = { groupId, epoch, offset, producerId };
      try {
        const traced = await client.askServer(broker.address, traceMethod, asked, BROKER_MS);
        return { ...about, ...traced, silent: null };
      } catch (thrown) {
        const silent = toTrilogError(thrown).message;
        return { ...about, committed: null, sender: null, receivers: [], silent };
      }
    }),
  );
}

async function consumerGroups(client: Client, place: Place): Promise<GroupTrace[]> {
  const { topic, partition, offset } = place;
  const bounds = { deadlineMs: REQUEST_MS };
  const request = { consistency: "linearizable" } as const;
  const { groups } = await client.managers.request(listGroupsMethod, request, REQUEST_MS);
  const readers = groups.filter(({ topics }) => topics.includes(topic));
  return await Promise.all(readers.map(async ({ name }): Promise<GroupTrace> => {
    const about = { group: name };
    const { group } = await client.managers.request(describeGroupMethod, about, REQUEST_MS);
    const asked = { group: name, born: group.born };
    const { offset: position } = await client.partitionRequest(
      topic,
      partition,
      committedOffsetMethod,
      asked,
      bounds,
    );
    const state = position !== null && position > offset ? "finished" : "open";
    return { group: name, kind: "consumer", state, position, tries: null, atMs: null, workers: [] };
  }));
}

async function workOf(client: Client, place: Place): Promise<GroupTrace[]> {
  const groups = (await workGroups(client)).filter(({ topics }) => topics.includes(place.topic));
  return await Promise.all(groups.map(async ({ group }): Promise<GroupTrace> => {
    const lane = (await saveWork(client, group))?.lanes.find(({ topic, partition }) =>
      topic === place.topic && partition === place.partition
    );
    const { receivers: workers } = await client.partitionRequest(
      HOMES_TOPIC,
      homeOf(group),
      traceJobMethod,
      { group, ...place },
      { deadlineMs: REQUEST_MS },
    );
    return { group, kind: "work", position: null, ...jobIn(lane, place.offset), workers };
  }));
}

/** What a work group has made of the job with this offset. */
function jobIn(
  lane: SavedLane | undefined,
  offset: number,
): Pick<GroupTrace, "state" | "tries" | "atMs"> {
  const { first = 0, jobs = [] } = lane ?? {};
  if (offset < first) return { state: "finished", tries: null, atMs: null };
  let next = first;
  for (const { count, state, tries, stampMs } of jobs) {
    next += count;
    if (offset >= next) continue;
    return state === "finished"
      ? { state, tries: null, atMs: null }
      : { state, tries, atMs: stampMs === 0 ? null : stampMs };
  }
  return { state: "open", tries: 0, atMs: null };
}
