/**
 * This module decides under which generations a KIP-848 consumer commits offsets. The coordinator
 * accepts an offset only under the partition's current grant, which is the owner and the generation
 * in which the owner received the partition.
 */

import { describeGroupMethod } from "../../../protocol/mod.ts";
import type { RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import type { ConsumerMembers } from "./consumers.ts";
import { groupErrorOf, type GroupsHost, REQUEST_TIMEOUT_MS } from "./host.ts";

/**
 * The generation under which an offset is committed. `born` distinguishes the group from a deleted
 * group of the same name. `member` is the partition's owner, if the coordinator has assigned one.
 */
export interface Grant {
  readonly generation: number;
  readonly born: number;
  readonly member?: string;
}
export type GrantOf = (topic: string, partition: number) => Grant;

/** The fields of OffsetCommit and TxnOffsetCommit that decide whether a commit is accepted. */
export interface Committer {
  readonly groupId: string;
  readonly generationId: number;
  readonly memberId: string;
  readonly groupInstanceId: string | null;
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: readonly { readonly partitionIndex: number }[];
  }[];
}

const STALE = { errorCode: kafkaError.staleMemberEpoch };

/**
 * Returns the grants for a member's commit, or the error code that refuses the whole commit.
 * Rejects if the group has no such member.
 */
export async function consumerGrants(
  host: GroupsHost & { readonly consumers: ConsumerMembers },
  { groupId, memberId, generationId: epoch, topics }: Committer,
  context: RequestContext,
): Promise<GrantOf | { readonly errorCode: KafkaErrorCode }> {
  const { generation, partitions } = await host.consumers.assignmentOf(groupId, memberId, context);
  if (epoch > generation) return STALE;
  const owned = new Map(partitions.map((entry) => [keyOf(entry.topic, entry.partition), entry]));
  const committed = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex }) => [name, partitionIndex] as const)
  );
  const ownsAll = committed.every((partition) => owned.has(keyOf(...partition)));
  // As in Kafka, a member may commit for any partition, but only with its current epoch.
  if (!ownsAll && epoch < (host.consumers.epochOf(groupId, memberId) ?? generation)) return STALE;
  const grantOf: GrantOf = !ownsAll ? await currentGrants(host, groupId) : (topic, partition) => {
    const { generation, born } = owned.get(keyOf(topic, partition))!;
    return { generation, born, member: memberId };
  };
  // An epoch from before a grant refers to an earlier assignment, and another member may have
  // committed for the partition since then (KIP-1251).
  const isOlder = ({ member, generation }: Grant) => member !== undefined && epoch < generation;
  return committed.some((partition) => isOlder(grantOf(...partition))) ? STALE : grantOf;
}

/**
 * Returns the grants for the commit of a classic member in a group whose partitions the coordinator
 * assigns. The coordinator has accepted the member's generation while the group was in generation
 * `memberEpoch`. If a grant or the group has changed since, the client is told to retry.
 */
export async function classicMemberGrants(
  host: GroupsHost & { readonly consumers: ConsumerMembers },
  request: Committer,
  memberEpoch: number,
  context: RequestContext,
): Promise<GrantOf | { readonly errorCode: KafkaErrorCode }> {
  const retry = { errorCode: kafkaError.coordinatorLoadInProgress };
  try {
    const grants = await consumerGrants(host, { ...request, generationId: memberEpoch }, context);
    return grants === STALE ? retry : grants;
  } catch (thrown) {
    const specificCodes = { no_such_member: retry.errorCode, no_such_group: retry.errorCode };
    return { errorCode: groupErrorOf(thrown, retry.errorCode, specificCodes) };
  }
}

/**
 * Returns the grants of all partitions. A partition without an owner gets the group's generation,
 * which is lower than that of any later grant.
 */
export async function currentGrants(host: GroupsHost, group: string): Promise<GrantOf> {
  const { group: { generation, born }, partitions } = await host.groups.request(
    describeGroupMethod,
    { group },
    REQUEST_TIMEOUT_MS,
  );
  const grants = new Map(partitions.map(({ topic, partition, owner, generation }) => [
    keyOf(topic, partition),
    { generation, born, member: owner },
  ]));
  return (topic, partition) => grants.get(keyOf(topic, partition)) ?? { generation, born };
}

function keyOf(topic: string, partition: number): string {
  return `${topic}/${partition}`;
}
