/** Offsets that count when a transaction of the client is committed. */

import { utf8 } from "../../../base/bytes.ts";
import { errorFromWire, toTrilogError, type WireError } from "../../../base/errors.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { homeOf } from "../../client/homes.ts";
import { keepOffsetsMethod, type TransactionalOffset } from "../../protocol/mod.ts";
import { TicketRejected, usesTickets, withTicket } from "../coordinator_tickets.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { askFor, type GroupsHost, mayConsume, transactionErrorOf, viewOf } from "./host.ts";
import {
  type CommitsHost,
  leaderEpochOf,
  partitionError,
  reserve,
  type Standings,
  standingsOf,
} from "./offsets.ts";

type Request = KafkaRequest<"TxnOffsetCommit">;
type Topic = Request["topics"][number];

/** A partition of a request: why it is refused, or what its group's home is to keep. */
interface Asked {
  readonly partitionIndex: number;
  readonly offset: TransactionalOffset | null;
  errorCode: KafkaErrorCode;
}

/** From this version on clients say which member they are, and know when they are fenced. */
const MEMBERS_FROM = 3;

export function transactionalOffsetsHandler(host: CommitsHost): Handler<"TxnOffsetCommit"> {
  return async (request, context) => {
    const common = await standingsOf(host, request, context);
    const topics = await Promise.all(request.topics.map(async (topic) => ({
      name: topic.name,
      partitions: await askedOf(host, request.groupId, topic, common, context),
    })));
    const memberId = common !== null && usesTickets(host) ? request.memberId : null;
    await keep(host, request, memberId, topics.flatMap(({ partitions }) => partitions), context);
    return { topics };
  };
}

async function askedOf(
  host: GroupsHost,
  group: string,
  { name: topic, partitions }: Topic,
  common: Standings | null,
  context: RequestContext,
): Promise<Asked[]> {
  const refuse = (errorCode: KafkaErrorCode) =>
    partitions.map(({ partitionIndex }) => ({ partitionIndex, offset: null, errorCode }));
  if (!mayConsume(context, [topic])) return refuse(kafkaError.topicAuthorizationFailed);
  try {
    const standings = common ?? await standingOfAny(host, group, topic);
    const places = (await host.queue.topic(topic)).partitions;
    return partitions.map((partition) => {
      const { partitionIndex, committedOffset, committedMetadata: metadata } = partition;
      const own = typeof standings === "function" ? standings(topic, partitionIndex) : standings;
      const groupId = places[partitionIndex]?.groupId;
      const refused = (errorCode: KafkaErrorCode) => ({ partitionIndex, offset: null, errorCode });
      if (utf8(metadata ?? "").length > limits.offsetMetadataBytes) {
        return refused(kafkaError.offsetMetadataTooLarge);
      }
      if (groupId === undefined) return refused(kafkaError.unknownTopicOrPartition);
      if ("errorCode" in own) return refused(forProducers(own.errorCode));
      const { generation, born, member = "" } = own;
      const place = { topic, partition: partitionIndex, groupId };
      const offset = committedOffset < 0 ? null : committedOffset;
      const kept = { offset, metadata, leaderEpoch: leaderEpochOf(host, partition) };
      const errorCode = kafkaError.none;
      return { partitionIndex, offset: { place, born, generation, member, ...kept }, errorCode };
    });
  } catch (thrown) {
    return refuse(partitionError(thrown));
  }
}

/** Producers do not know the code for a stale member epoch, so Kafka answers them with this one. */
function forProducers(errorCode: KafkaErrorCode): KafkaErrorCode {
  return errorCode === kafkaError.staleMemberEpoch ? kafkaError.illegalGeneration : errorCode;
}

/** Earlier clients do not say from which member of the group offsets are. */
async function standingOfAny(host: GroupsHost, group: string, topic: string): Promise<Standings> {
  const view = isValidName(group) ? await viewOf(host, group) : null;
  if (view === null || view.members.length === 0) return await reserve(host, group, topic);
  return { generation: view.generation, born: view.born };
}

/** Has the group's home keep what is not refused. */
async function keep(
  host: GroupsHost,
  { groupId: group, producerId, producerEpoch }: Request,
  memberId: string | null,
  asked: readonly Asked[],
  context: RequestContext,
): Promise<void> {
  const kept = asked.filter(({ offset }) => offset !== null);
  if (kept.length === 0) return;
  const offsets = kept.map(({ offset }) => offset!);
  const request = { producerId, producerEpoch, group, offsets, memberId };
  const home = homeOf(group);
  // A retry may list the same offsets in another order.
  const operation = `${offsets.reduce((sum, { offset }) => sum + (offset ?? 0), 0)} ${group}`;
  const forward = (ticket: string | null) =>
    askFor(host, context.peer, home, keepOffsetsMethod, { ...request, ticket });
  try {
    const subject = `offsets ${home} ${producerId}`;
    const answer = await withTicket(host, context, subject, operation, forward);
    for (const [at, wire] of answer.errors.entries()) {
      if (wire === null) continue;
      kept[at].errorCode = partitionError(errorFromWire(wire as unknown as WireError));
    }
  } catch (thrown) {
    const errorCode = errorCodeOf(thrown, context.version);
    for (const one of kept) one.errorCode = errorCode;
  }
}

function errorCodeOf(thrown: unknown, version: number): KafkaErrorCode {
  // kafkajs, which sends the older versions, retries this request after no other code.
  if (thrown instanceof TicketRejected && version < MEMBERS_FROM) {
    return kafkaError.unknownTopicOrPartition;
  }
  if (toTrilogError(thrown).code === "fenced") return kafkaError.illegalGeneration;
  const code = transactionErrorOf(thrown, version >= MEMBERS_FROM);
  return code === kafkaError.concurrentTransactions ? kafkaError.coordinatorLoadInProgress : code;
}
