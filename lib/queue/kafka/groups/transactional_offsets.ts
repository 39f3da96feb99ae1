/** Offsets that count when a transaction of the client is committed. */

import { utf8 } from "../../../base/bytes.ts";
import { errorFromWire, type WireError } from "../../../base/errors.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { homeOf } from "../../client/homes.ts";
import { keepOffsetsMethod, type TransactionalOffset } from "../../protocol/mod.ts";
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
    await keep(host, request, topics.flatMap(({ partitions }) => partitions), context);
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
      if ("errorCode" in own) return refused(own.errorCode);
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
  asked: readonly Asked[],
  { peer, version }: RequestContext,
): Promise<void> {
  const kept = asked.filter(({ offset }) => offset !== null);
  if (kept.length === 0) return;
  const offsets = kept.map(({ offset }) => offset!);
  const request = { producerId, producerEpoch, group, offsets };
  try {
    const answer = await askFor(host, peer, homeOf(group), keepOffsetsMethod, request);
    for (const [at, wire] of answer.errors.entries()) {
      if (wire === null) continue;
      kept[at].errorCode = partitionError(errorFromWire(wire as unknown as WireError));
    }
  } catch (thrown) {
    const code = transactionErrorOf(thrown, version >= MEMBERS_FROM);
    const isTemporary = code === kafkaError.concurrentTransactions;
    const errorCode = isTemporary ? kafkaError.coordinatorLoadInProgress : code;
    for (const one of kept) one.errorCode = errorCode;
  }
}
