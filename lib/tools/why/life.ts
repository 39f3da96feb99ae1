/** The life of one message: who sent it, when each replica had it, and what groups made of it. */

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

export interface ReplicaLife {
  readonly broker: string;
  readonly leads: boolean;
  /** Between these times; `fromMs` 0: before the broker started. Null: it does not have it. */
  readonly committed: Traced["committed"];
  /** Why it did not say. */
  readonly silent: string | null;
}

export interface GroupLife {
  readonly group: string;
  readonly kind: "consumer" | "work";
  readonly state: "finished" | "open" | "waiting" | "dead";
  /** Of a consumer group: the offset that it goes on at; null where it has not begun. */
  readonly position: number | null;
  /** Of a work group: how often it was handed out, while that counts. */
  readonly tries: number | null;
  /** Of a work group: when it is handed out again, or when it died; milliseconds since 1970. */
  readonly atMs: number | null;
  /** Of a work group: one for each time that a worker got it, as far as that is remembered. */
  readonly workers: readonly Receiver[];
}

export interface MessageLife extends Place {
  readonly record: BatchRecord;
  /** Null where the message has no numbered producer. */
  readonly producer: { readonly id: number; readonly message: number } | null;
  /** As far as a broker remembers. */
  readonly sender: Traced["sender"];
  /** Term of the leader that took it. */
  readonly term: number;
  readonly replicas: readonly ReplicaLife[];
  /** One for each time that a client fetched it, as far as the brokers remember. */
  readonly readers: readonly Receiver[];
  readonly groups: readonly GroupLife[];
}

export async function lifeOf(client: Client, place: Place): Promise<MessageLife> {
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
  const reads = new PartitionReads(
    client,
    { topic, partition },
    () => ({ deadlineMs: REQUEST_MS }),
  );
  const answer = await reads.fetch(offset, 1, { isolation: "linearizable" });
  for (const batch of answer.batches) {
    for (const record of recordsOf(batch)) {
      if (record.offset === offset) return { record, header: readBatchHeader(batch) };
    }
  }
  const state = offset >= answer.endOffset
    ? `committed messages end at offset ${answer.endOffset}`
    : "no message has this offset";
  throw new TrilogError(
    "offset_out_of_range",
    `Cannot follow ${topic}/${partition}@${offset}: ${state}`,
  );
}

/** What each broker with a replica remembers. */
async function traceAll(
  client: Client,
  { topic, partition, offset }: Place,
  producerId: number,
): Promise<(ReplicaLife & Pick<Traced, "sender" | "receivers">)[]> {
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

async function consumerGroups(client: Client, place: Place): Promise<GroupLife[]> {
  const { topic, partition, offset } = place;
  const bounds = { deadlineMs: REQUEST_MS };
  const request = { consistency: "linearizable" } as const;
  const { groups } = await client.managers.request(listGroupsMethod, request, REQUEST_MS);
  const readers = groups.filter(({ topics }) => topics.includes(topic));
  return await Promise.all(readers.map(async ({ name }): Promise<GroupLife> => {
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

async function workOf(client: Client, place: Place): Promise<GroupLife[]> {
  const groups = (await workGroups(client)).filter(({ topics }) => topics.includes(place.topic));
  return await Promise.all(groups.map(async ({ group }): Promise<GroupLife> => {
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
): Pick<GroupLife, "state" | "tries" | "atMs"> {
  if (lane === undefined) return { state: "open", tries: 0, atMs: null };
  if (offset < lane.first) return { state: "finished", tries: null, atMs: null };
  let next = lane.first;
  for (const { count, state, tries, stampMs } of lane.jobs) {
    next += count;
    if (offset >= next) continue;
    return state === "finished"
      ? { state, tries: null, atMs: null }
      : { state, tries, atMs: stampMs === 0 ? null : stampMs };
  }
  return { state: "open", tries: 0, atMs: null };
}
