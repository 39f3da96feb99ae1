/**
 * This module handles OffsetCommit and OffsetDelete, which change the committed offsets of consumer
 * groups.
 */

import { utf8 } from "../../../base/bytes.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { PartitionReads } from "../../client/partition_reads.ts";
import {
  COORDINATOR_LEVEL,
  type RequestOf,
  reserveGenerationMethod,
  storeOffsetMethod,
} from "../../protocol/mod.ts";
import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { mapInSlices, TimeSlice } from "../time_slicing.ts";
import { withTopicNames } from "../topic_ids.ts";
import {
  groupErrorOf,
  type GroupsHost,
  isTemporary,
  mayConsume,
  readGroupView,
  REQUEST_TIMEOUT_MS,
} from "./host.ts";
import type { ConsumerMembers } from "./consumers.ts";
import { heartbeat } from "./members.ts";
import type { MembersHost } from "./permissions.ts";

/** The special offset that clients commit to reset a group to the beginning. */
const EARLIEST = -2;
/** The timeout for the remaining partitions of a request after one partition has timed out. */
const SHORT_TIMEOUT_MS = 250;

/** The first version of OffsetCommit and OffsetFetch that identifies topics by id. */
export const TOPIC_IDS_MIN_VERSION = 10;
export type Partitions = Pick<GroupsHost["queue"], "partitionRequest">;
type Commit = KafkaRequest<"OffsetCommit">;
/** The fields with which a commit identifies its member. */
type Committer = Pick<Commit, "groupId" | "generationId" | "memberId" | "groupInstanceId">;

/**
 * The generation under which offsets are committed, or the error code if the commit is refused.
 * `born` distinguishes the group from a deleted group of the same name.
 */
type CommitGeneration =
  | { readonly generation: number; readonly born: number; readonly member?: string }
  | { readonly errorCode: KafkaErrorCode };
/** One {@link CommitGeneration} for all partitions, or a function that returns it for each partition. */
export type CommitGenerations =
  | CommitGeneration
  | ((topic: string, partition: number) => CommitGeneration);

export interface CommitsHost extends MembersHost {
  readonly consumers: ConsumerMembers;
}

export function offsetCommitHandler(host: CommitsHost): Handler<"OffsetCommit"> {
  return async (request, context) => {
    const { groupId, topics } = request;
    const memberGenerations = await commitGenerationsOf(host, request, context);
    const queue = withFailFastTimeout(host.queue);
    const timeSlice = new TimeSlice(host.clock);
    const commit = (topics: Commit["topics"]) =>
      mapInSlices(timeSlice, topics, async ({ name, partitions }) => {
        const commitGeneration: CommitGenerations = !mayConsume(context, [name])
          ? { errorCode: kafkaError.topicAuthorizationFailed }
          : memberGenerations ?? await reserveGeneration(host, groupId, name);
        return {
          name,
          partitions: await mapInSlices(timeSlice, partitions, async (partition) => {
            const { partitionIndex, committedOffset, committedMetadata: metadata } = partition;
            const isOffset = committedOffset >= 0 || committedOffset === EARLIEST;
            const offset = isOffset ? committedOffset : null;
            const toStore = { offset, metadata, leaderEpoch: leaderEpochOf(host, partition) };
            const partitionGeneration = typeof commitGeneration === "function"
              ? commitGeneration(name, partitionIndex)
              : commitGeneration;
            const errorCode = utf8(metadata ?? "").length > limits.offsetMetadataBytes
              ? kafkaError.offsetMetadataTooLarge
              : await storeOffset(
                queue,
                groupId,
                partitionGeneration,
                name,
                partitionIndex,
                toStore,
              );
            return { partitionIndex, errorCode };
          }),
        };
      });
    if (context.version < TOPIC_IDS_MIN_VERSION) return { topics: await commit(topics) };
    const refuse = ({ name, partitions }: Commit["topics"][number]) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => {
        return { partitionIndex, errorCode: kafkaError.unknownTopicId };
      }),
    });
    return { topics: await withTopicNames(host.topicIds, topics, commit, refuse) };
  };
}

/**
 * Returns the leader epoch to store with an offset. It is null if the client sent none. It is also
 * null at feature level 1, because the partition's brokers may then run an earlier release that
 * cannot store the epoch.
 */
export function leaderEpochOf(
  { level }: GroupsHost,
  { committedLeaderEpoch }: { readonly committedLeaderEpoch: number },
): number | null {
  const canStore = (level?.() ?? COORDINATOR_LEVEL) >= COORDINATOR_LEVEL;
  return canStore && committedLeaderEpoch >= 0 ? committedLeaderEpoch : null;
}

/**
 * Wraps `queue` for the duration of one client request. After the first temporary error, the
 * remaining partitions get a short timeout. Otherwise, the request could take so long that the
 * member's session expires: each partition without a leader uses up its whole timeout, only a few
 * partitions are contacted at once, and the member's heartbeats are queued behind the request.
 */
export function withFailFastTimeout(queue: Partitions): Partitions {
  let maxTimeoutMs = REQUEST_TIMEOUT_MS;
  return {
    async partitionRequest(topic, partition, method, request, bounds) {
      const shortenedBounds = { ...bounds, deadlineMs: Math.min(bounds.deadlineMs, maxTimeoutMs) };
      try {
        return await queue.partitionRequest(topic, partition, method, request, shortenedBounds);
      } catch (thrown) {
        if (isTemporary(thrown)) maxTimeoutMs = SHORT_TIMEOUT_MS;
        throw thrown;
      }
    },
  };
}

/**
 * Determines the generation under which a member may commit. The commit also counts as a heartbeat.
 * Returns null for a commit from a consumer that has not joined the group. Such a commit has no
 * generation, and its member id is empty or unknown to the group.
 */
export async function commitGenerationsOf(
  host: CommitsHost,
  request: Committer,
  context: RequestContext,
): Promise<CommitGenerations | null> {
  const { groupId, generationId, memberId } = request;
  if (!host.consumers.has(groupId, memberId)) {
    if (memberId === "" && generationId < 0) return null;
    const { errorCode, response } = await heartbeat(host, request, context, true);
    if (response?.refusal === "none") return { generation: generationId, born: response.born };
    if (response?.refusal !== "unknown_member") return { errorCode };
    if (generationId < 0) return null;
    // The member may be a KIP-848 consumer that sends its heartbeats to another broker.
  }
  try {
    const grants = await host.consumers.grants(groupId, memberId, context);
    return (topic, partition) => {
      const grant = grants.get(`${topic}/${partition}`);
      // A member epoch from before the partition was assigned to the member refers to an earlier
      // assignment, and another member may have owned the partition since then (KIP-1251).
      const isStale = grant === undefined || generationId < grant.generation;
      if (isStale) return { errorCode: kafkaError.staleMemberEpoch };
      return { generation: grant.generation, born: grant.born, member: memberId };
    };
  } catch (thrown) {
    if (isTemporary(thrown)) return { errorCode: kafkaError.coordinatorLoadInProgress };
    return { errorCode: kafkaError.unknownMemberId };
  }
}

/**
 * Reserves a generation for a consumer that commits without joining the group. This is allowed only
 * while the group has no members.
 */
export async function reserveGeneration(
  host: GroupsHost,
  group: string,
  topic: string,
): Promise<CommitGeneration> {
  if (!isValidName(group)) return { errorCode: kafkaError.invalidGroupId };
  try {
    const request = { requestId: host.newRequestId(), group, topic };
    return await host.managers.request(reserveGenerationMethod, request, REQUEST_TIMEOUT_MS);
  } catch (thrown) {
    const specificCodes = { group_not_empty: kafkaError.unknownMemberId };
    return { errorCode: groupErrorOf(thrown, kafkaError.coordinatorNotAvailable, specificCodes) };
  }
}

async function storeOffset(
  queue: Partitions,
  group: string,
  commitGeneration: CommitGeneration,
  topic: string,
  partition: number,
  toStore: Pick<RequestOf<typeof storeOffsetMethod>, "offset" | "metadata" | "leaderEpoch">,
): Promise<KafkaErrorCode> {
  if ("errorCode" in commitGeneration) return commitGeneration.errorCode;
  const { generation, born, member = "" } = commitGeneration;
  try {
    let { offset } = toStore;
    if (offset === EARLIEST) {
      const bounds = () => ({ deadlineMs: REQUEST_TIMEOUT_MS });
      offset = await new PartitionReads(queue, { topic, partition }, bounds).offset("earliest");
    }
    const request = { group, generation, born, ...toStore, offset, member };
    const bounds = { deadlineMs: REQUEST_TIMEOUT_MS, group };
    await queue.partitionRequest(topic, partition, storeOffsetMethod, request, bounds);
    return kafkaError.none;
  } catch (thrown) {
    return partitionError(thrown);
  }
}

/**
 * Returns the error code for one partition. Temporary errors become COORDINATOR_LOAD_IN_PROGRESS,
 * which all clients retry. Some clients treat the other temporary codes as fatal.
 */
export function partitionError(thrown: unknown): KafkaErrorCode {
  const specificCodes = { fenced: kafkaError.illegalGeneration };
  return groupErrorOf(thrown, kafkaError.coordinatorLoadInProgress, specificCodes);
}

export function offsetDeleteHandler(host: GroupsHost): Handler<"OffsetDelete"> {
  return async ({ groupId, topics }, context) => {
    const view = isValidName(groupId) ? await readGroupView(host, groupId) : undefined;
    if (view === undefined) return { errorCode: kafkaError.invalidGroupId, topics: [] };
    if (view === null) return { errorCode: kafkaError.coordinatorNotAvailable, topics: [] };
    if (view.state === "dead") return { errorCode: kafkaError.groupIdNotFound, topics: [] };
    if (view.protocolType === "trilog") return { errorCode: kafkaError.nonEmptyGroup, topics: [] };
    const { members, protocolType, generation, born } = view;
    const subscribedTopicNames = new Set(
      members.flatMap(({ metadata }) => subscribedTopics(protocolType, metadata)),
    );
    const commitGenerationFor = async (topic: string): Promise<CommitGeneration> => {
      if (!mayConsume(context, [topic])) return { errorCode: kafkaError.topicAuthorizationFailed };
      if (members.length === 0) return await reserveGeneration(host, groupId, topic);
      if (subscribedTopicNames.has(topic)) return { errorCode: kafkaError.groupSubscribedToTopic };
      return { generation, born };
    };
    const queue = withFailFastTimeout(host.queue);
    const timeSlice = new TimeSlice(host.clock);
    return {
      errorCode: kafkaError.none,
      topics: await mapInSlices(timeSlice, topics, async ({ name, partitions }) => {
        const commitGeneration = await commitGenerationFor(name);
        const noOffset = { offset: null, metadata: null, leaderEpoch: null };
        return {
          name,
          partitions: await mapInSlices(timeSlice, partitions, async ({ partitionIndex }) => ({
            partitionIndex,
            errorCode: await storeOffset(
              queue,
              groupId,
              commitGeneration,
              name,
              partitionIndex,
              noOffset,
            ),
          })),
        };
      }),
    };
  };
}
