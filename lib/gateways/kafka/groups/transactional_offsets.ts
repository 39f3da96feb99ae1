/**
 * This module handles TxnOffsetCommit. The offsets take effect when the client's transaction
 * commits. Each offset carries the group's generation and the group's `born` value, which
 * distinguishes the group from a deleted group of the same name.
 */

import { errorFromWire, toTrilogError, type WireError } from "../../../base/errors.ts";
import { isValidName } from "../../../base/limits.ts";
import type { TransactionalOffset } from "../../../protocol/mod.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { whyNoTransaction } from "../transactions/producer_errors.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import { currentGrants } from "./consumer_commits.ts";
import { type GroupsHost, isServerAssigned, mayConsume, readGroupView } from "./host.ts";
import { forwardInOrder } from "./offset_forwarding.ts";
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
import { errorCodeForProducers, errorCodeOf } from "./transactional_offset_errors.ts";

type Request = KafkaRequest<"TxnOffsetCommit">;
type Topic = Request["topics"][number];

/**
 * A partition of the request, with either an error code or the offset that the group's coordinator
 * must store.
 */
interface PartitionCommit {
  readonly partitionIndex: number;
  readonly offset: TransactionalOffset | null;
  errorCode: KafkaErrorCode;
}

export function transactionalOffsetsHandler(host: CommitsHost): Handler<"TxnOffsetCommit"> {
  return async (request, context) => {
    const memberGenerations = await commitGenerationsOf(host, request, context, true);
    const topics = await Promise.all(request.topics.map(async (topic) => ({
      name: topic.name,
      partitions: await prepareCommits(host, request.groupId, topic, memberGenerations, context),
    })));
    const memberId = memberGenerations !== null ? request.memberId : null;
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
    // The cache of `host.client` may still describe a deleted topic of the same name.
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
      const toStore = { offset, metadata, leaderEpoch: leaderEpochOf(partition) };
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
