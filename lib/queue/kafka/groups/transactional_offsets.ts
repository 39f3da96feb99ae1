/**
 * This module handles TxnOffsetCommit. The offsets take effect when the client's transaction
 * commits. Each offset carries the group's generation and the group's `born` value, which
 * distinguishes the group from a deleted group of the same name.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import { errorFromWire, toTrilogError, type WireError } from "../../../base/errors.ts";
import { isValidName } from "../../../base/limits.ts";
import { RecentMap } from "../../../base/collections/lru.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import {
  type RequestOf,
  type ResponseOf,
  type TransactionalOffset,
  transactionOffsetsMethod,
} from "../../protocol/mod.ts";
import { TicketRejected, usesTickets, withTicket } from "../transactions/coordinator_tickets.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { whyNoTransaction } from "../transactions/producer_errors.ts";
import { currentGrants } from "./consumer_commits.ts";
import {
  type GroupsHost,
  isServerAssigned,
  mayConsume,
  readGroupView,
  requestOnBehalfOf,
  transactionErrorOf,
} from "./host.ts";
import { OffsetOrder } from "./offset_order.ts";
import {
  type CommitGenerations,
  commitGenerationsOf,
  type CommitsHost,
  fencedCommitCode,
  isTooLarge,
  leaderEpochOf,
  partitionError,
  reserveGeneration,
} from "./offsets.ts";

type Request = KafkaRequest<"TxnOffsetCommit">;
type Topic = Request["topics"][number];
type OffsetsRequest = Omit<
  RequestOf<typeof transactionOffsetsMethod>,
  "raftGroupId" | "epoch" | "asker"
>;

/** The number of producers per connection whose rejected requests are kept in order. */
const MAX_OFFSET_ORDERS = 16;

/**
 * A partition of the request, with either an error code or the offset that the group's coordinator
 * must store.
 */
interface PartitionCommit {
  readonly partitionIndex: number;
  readonly offset: TransactionalOffset | null;
  errorCode: KafkaErrorCode;
}

/**
 * The first version of TxnOffsetCommit that identifies the member (KIP-447). Clients that send this
 * version also understand PRODUCER_FENCED.
 */
const MEMBER_ID_MIN_VERSION = 3;

export function transactionalOffsetsHandler(host: CommitsHost): Handler<"TxnOffsetCommit"> {
  return async (request, context) => {
    const memberGenerations = await commitGenerationsOf(host, request, context, true);
    const topics = await Promise.all(request.topics.map(async (topic) => ({
      name: topic.name,
      partitions: await prepareCommits(host, request.groupId, topic, memberGenerations, context),
    })));
    const memberId = memberGenerations !== null && usesTickets(host) ? request.memberId : null;
    const commits = topics.flatMap(({ partitions }) => partitions);
    await storeOffsets(host, request, memberId, commits, context);
    const fenced = commits.filter(({ offset, errorCode }) =>
      offset !== null && errorCode === kafkaError.illegalGeneration
    );
    if (fenced.length > 0 && memberGenerations !== null) {
      const errorCode = await fencedCommitCode(host, request, context, false);
      for (const commit of fenced) commit.errorCode = errorCode;
    }
    return { topics };
  };
}

async function prepareCommits(
  host: GroupsHost,
  group: string,
  { name: topic, partitions }: Topic,
  memberGenerations: CommitGenerations | null,
  context: RequestContext,
): Promise<PartitionCommit[]> {
  const refuse = (errorCode: KafkaErrorCode) =>
    partitions.map(({ partitionIndex }) => ({ partitionIndex, offset: null, errorCode }));
  if (!mayConsume(context, [topic])) return refuse(kafkaError.topicAuthorizationFailed);
  try {
    // The cache of `host.queue` may still describe a deleted topic of the same name.
    const raftGroupIds = (await host.topicIds.raftGroupsOf([topic])).get(topic);
    if (raftGroupIds === undefined) return refuse(kafkaError.unknownTopicOrPartition);
    const generations = memberGenerations ?? await generationWithoutMember(host, group, topic);
    return partitions.map((partition) => {
      const { partitionIndex, committedOffset, committedMetadata: metadata } = partition;
      const commitGeneration = typeof generations === "function"
        ? generations(topic, partitionIndex)
        : generations;
      const raftGroupId = raftGroupIds[partitionIndex];
      const refused = (errorCode: KafkaErrorCode) => ({ partitionIndex, offset: null, errorCode });
      if (raftGroupId === undefined) return refused(kafkaError.unknownTopicOrPartition);
      if ("errorCode" in commitGeneration) {
        return refused(errorCodeForProducers(commitGeneration.errorCode));
      }
      if (isTooLarge(partition)) return refused(kafkaError.offsetMetadataTooLarge);
      const { generation, born, member = "" } = commitGeneration;
      const partitionRef = { topic, partition: partitionIndex, raftGroupId };
      const offset = committedOffset < 0 ? null : committedOffset;
      const toStore = { offset, metadata, leaderEpoch: leaderEpochOf(host, partition) };
      const errorCode = kafkaError.none;
      return {
        partitionIndex,
        offset: { partitionRef, born, generation, member, ...toStore },
        errorCode,
      };
    });
  } catch (thrown) {
    return refuse(partitionError(thrown));
  }
}

/**
 * Replaces STALE_MEMBER_EPOCH, which producers do not understand, with ILLEGAL_GENERATION, as Kafka
 * does.
 */
function errorCodeForProducers(errorCode: KafkaErrorCode): KafkaErrorCode {
  return errorCode === kafkaError.staleMemberEpoch ? kafkaError.illegalGeneration : errorCode;
}

/**
 * Returns the generation for a commit from an older client, which does not identify the group
 * member.
 */
async function generationWithoutMember(
  host: GroupsHost,
  group: string,
  topic: string,
): Promise<CommitGenerations> {
  const view = isValidName(group) ? await readGroupView(host, group) : null;
  if (view === null || view.members.length === 0) {
    return await reserveGeneration(host, group, topic);
  }
  if (isServerAssigned(view)) return await currentGrants(host, group);
  return { generation: view.generation, born: view.born };
}

/**
 * Sends the offsets that were not refused to the group's coordinator, and records the coordinator's
 * errors in `commits`.
 */
async function storeOffsets(
  host: GroupsHost,
  { transactionalId, groupId: group, producerId, producerEpoch }: Request,
  memberId: string | null,
  commits: readonly PartitionCommit[],
  context: RequestContext,
): Promise<void> {
  const toStore = commits.filter(({ offset }) => offset !== null);
  if (toStore.length === 0) return;
  const offsets = toStore.map(({ offset }) => offset!);
  const request = { producerId, producerEpoch, group, offsets, memberId };
  try {
    const response = await forwardInOrder(host, context, request);
    for (const [index, wireError] of response.errors.entries()) {
      if (wireError === null) continue;
      toStore[index].errorCode = partitionError(errorFromWire(wireError as unknown as WireError));
    }
  } catch (thrown) {
    const errorCode = toTrilogError(thrown).code === "no_transaction"
      ? await whyNoTransaction(host, context.peer, transactionalId, request) ??
        kafkaError.coordinatorLoadInProgress
      : errorCodeOf(thrown, context.version);
    for (const commit of toStore) commit.errorCode = errorCode;
  }
}

/** Forwards offsets with their ticket, in the order in which the client first sent them. */
async function forwardInOrder(
  host: GroupsHost,
  context: RequestContext,
  request: OffsetsRequest,
): Promise<ResponseOf<typeof transactionOffsetsMethod>> {
  const { peer, tickets: { requestNumber = 0, responseCount = 0 } = {} } = context;
  const { group, offsets, producerId, producerEpoch } = request;
  const coordinatorPartition = coordinatorPartitionOf(group);
  // The first offsets of an epoch are never rejected, so nothing else would end an earlier order.
  const subject = `offsets ${coordinatorPartition} ${producerId} ${producerEpoch}`;
  const operation = operationOf(request);
  let order = peer.offsetOrders?.get(subject);
  const rank = order?.takeRank(operation, responseCount) ?? requestNumber;
  const attempt = { group, offsets, operation, rank };
  const forward = (ticket: string | null) =>
    requestOnBehalfOf(host, peer, coordinatorPartition, transactionOffsetsMethod, {
      ...request,
      offsets: order?.withLatest(attempt) ?? offsets,
      ticket,
    });
  try {
    const response = await withTicket(host, context, subject, operation, forward, true);
    for (const [index, error] of response.errors.entries()) {
      if (error === null) order?.recordStored(attempt, offsets[index]);
    }
    if (order?.isSettled) peer.offsetOrders!.delete(subject);
    return response;
  } catch (thrown) {
    if (!(thrown instanceof TicketRejected)) throw thrown;
    // Another ticket means that an abort or another connection has overtaken the earlier rejections.
    if (order?.ticket !== thrown.nextTicket) order = new OffsetOrder(thrown.nextTicket);
    order.recordRejection(attempt, requestNumber);
    (peer.offsetOrders ??= new RecentMap(MAX_OFFSET_ORDERS)).set(subject, order);
    throw thrown;
  }
}

/** Identifies a request by a sum of hashes, because a retry may list the offsets in another order. */
function operationOf({ group, offsets }: OffsetsRequest): string {
  let sum = 0;
  for (const { partitionRef, offset } of offsets) {
    sum += crc32c(utf8(`${partitionRef.raftGroupId} ${offset}`));
  }
  return `${sum} ${group}`;
}

function errorCodeOf(thrown: unknown, version: number): KafkaErrorCode {
  // kafkajs sends the older versions of this request, and retries it only if the error code is
  // UNKNOWN_TOPIC_OR_PARTITION.
  if (thrown instanceof TicketRejected && version < MEMBER_ID_MIN_VERSION) {
    return kafkaError.unknownTopicOrPartition;
  }
  if (toTrilogError(thrown).code === "fenced") return kafkaError.illegalGeneration;
  const code = transactionErrorOf(thrown, version >= MEMBER_ID_MIN_VERSION);
  return code === kafkaError.concurrentTransactions ? kafkaError.coordinatorLoadInProgress : code;
}
