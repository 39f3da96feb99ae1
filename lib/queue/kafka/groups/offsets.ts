/** Committed offsets of consumer groups. */

import { utf8 } from "../../../base/bytes.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { PartitionReads } from "../../client/partition_reads.ts";
import {
  HOMES_SINCE,
  keepOffsetMethod,
  type RequestOf,
  reserveGenerationMethod,
} from "../../protocol/mod.ts";
import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { forParts, Stretch } from "../parts.ts";
import { underNames } from "../topic_ids.ts";
import {
  groupErrorOf,
  type GroupsHost,
  isTemporary,
  mayConsume,
  REQUEST_MS,
  viewOf,
} from "./host.ts";
import type { ConsumerMembers } from "./consumers.ts";
import { heartbeat } from "./members.ts";
import type { MembersHost } from "./rights.ts";

/** Committed by clients that reset a group to the beginning. */
const EARLIEST = -2;
/** Time for a partition where another one of the same request was not answered in time. */
const LATER_MS = 250;

/** From this version on topics are named by their ids, in commits as in questions. */
export const IDS_FROM = 10;
export type Partitions = Pick<GroupsHost["queue"], "partitionRequest">;
type Commit = KafkaRequest<"OffsetCommit">;
/** How a commit names the member that it is from. */
type Committer = Pick<Commit, "groupId" | "generationId" | "memberId" | "groupInstanceId">;

/** Under which generation offsets are kept, or why they are not. */
type Standing =
  | { readonly generation: number; readonly born: number; readonly member?: string }
  | { readonly errorCode: KafkaErrorCode };
/** The same, by topic and partition where that differs. */
export type Standings = Standing | ((topic: string, partition: number) => Standing);

export interface CommitsHost extends MembersHost {
  readonly consumers: ConsumerMembers;
}

export function offsetCommitHandler(host: CommitsHost): Handler<"OffsetCommit"> {
  return async (request, context) => {
    const { groupId, topics } = request;
    const common = await standingsOf(host, request, context);
    const queue = forRequest(host.queue);
    const stretch = new Stretch(host.clock);
    const commit = (topics: Commit["topics"]) =>
      forParts(stretch, topics, async ({ name, partitions }) => {
        const standing: Standings = !mayConsume(context, [name])
          ? { errorCode: kafkaError.topicAuthorizationFailed }
          : common ?? await reserve(host, groupId, name);
        return {
          name,
          partitions: await forParts(stretch, partitions, async (partition) => {
            const { partitionIndex, committedOffset, committedMetadata: metadata } = partition;
            const isOffset = committedOffset >= 0 || committedOffset === EARLIEST;
            const offset = isOffset ? committedOffset : null;
            const kept = { offset, metadata, leaderEpoch: leaderEpochOf(host, partition) };
            const own = typeof standing === "function" ? standing(name, partitionIndex) : standing;
            const errorCode = utf8(metadata ?? "").length > limits.offsetMetadataBytes
              ? kafkaError.offsetMetadataTooLarge
              : await keep(queue, groupId, own, name, partitionIndex, kept);
            return { partitionIndex, errorCode };
          }),
        };
      });
    if (context.version < IDS_FROM) return { topics: await commit(topics) };
    const refuse = ({ name, partitions }: Commit["topics"][number]) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => {
        return { partitionIndex, errorCode: kafkaError.unknownTopicId };
      }),
    });
    return { topics: await underNames(host.topicIds, topics, commit, refuse) };
  };
}

/** Null where the client names none, or brokers of an earlier release may be asked to keep it. */
export function leaderEpochOf(
  { level }: GroupsHost,
  { committedLeaderEpoch }: { readonly committedLeaderEpoch: number },
): number | null {
  const isKept = (level?.() ?? HOMES_SINCE) >= HOMES_SINCE;
  return isKept && committedLeaderEpoch >= 0 ? committedLeaderEpoch : null;
}

/**
 * The partitions for one request. Those without a leader take all their time, and only a few are asked at
 * once: after the first of them the others get little. The member's heartbeats wait behind the request.
 */
export function forRequest(queue: Partitions): Partitions {
  let longestMs = REQUEST_MS;
  return {
    async partitionRequest(topic, partition, method, request, bounds) {
      const shorter = { ...bounds, deadlineMs: Math.min(bounds.deadlineMs, longestMs) };
      try {
        return await queue.partitionRequest(topic, partition, method, request, shorter);
      } catch (thrown) {
        if (isTemporary(thrown)) longestMs = LATER_MS;
        throw thrown;
      }
    },
  };
}

/**
 * A commit is a heartbeat of the member, too. Null: it is no member's, and stands for itself. So does one
 * without a generation where the group has no such member.
 */
export async function standingsOf(
  host: CommitsHost,
  request: Committer,
  context: RequestContext,
): Promise<Standings | null> {
  const { groupId, generationId, memberId } = request;
  if (!host.consumers.has(groupId, memberId)) {
    if (memberId === "" && generationId < 0) return null;
    const { errorCode, answer } = await heartbeat(host, request, context, true);
    if (answer?.refusal === "none") return { generation: generationId, born: answer.born };
    if (answer?.refusal !== "unknown_member") return { errorCode };
    if (generationId < 0) return null;
    // It may be a consumer of KIP-848 that sends its heartbeats to another broker.
  }
  try {
    const grants = await host.consumers.grants(groupId, memberId, context);
    return (topic, partition) => {
      const grant = grants.get(`${topic}/${partition}`);
      // An epoch from before the grant names an earlier assignment, and another member may have owned
      // the partition since (KIP-1251).
      const isStale = grant === undefined || generationId < grant.generation;
      if (isStale) return { errorCode: kafkaError.staleMemberEpoch };
      return { generation: grant.generation, born: grant.born, member: memberId };
    };
  } catch (thrown) {
    if (isTemporary(thrown)) return { errorCode: kafkaError.coordinatorLoadInProgress };
    return { errorCode: kafkaError.unknownMemberId };
  }
}

/** A consumer without a group's protocol commits while the group has no members. */
export async function reserve(host: GroupsHost, group: string, topic: string): Promise<Standing> {
  if (!isValidName(group)) return { errorCode: kafkaError.invalidGroupId };
  try {
    const request = { requestId: host.newRequestId(), group, topic };
    return await host.managers.request(reserveGenerationMethod, request, REQUEST_MS);
  } catch (thrown) {
    const own = { group_not_empty: kafkaError.unknownMemberId };
    return { errorCode: groupErrorOf(thrown, kafkaError.coordinatorNotAvailable, own) };
  }
}

async function keep(
  queue: Partitions,
  group: string,
  standing: Standing,
  topic: string,
  partition: number,
  kept: Pick<RequestOf<typeof keepOffsetMethod>, "offset" | "metadata" | "leaderEpoch">,
): Promise<KafkaErrorCode> {
  if ("errorCode" in standing) return standing.errorCode;
  const { generation, born, member = "" } = standing;
  try {
    let { offset } = kept;
    if (offset === EARLIEST) {
      const bounds = () => ({ deadlineMs: REQUEST_MS });
      offset = await new PartitionReads(queue, { topic, partition }, bounds).offset("earliest");
    }
    const request = { group, generation, born, ...kept, offset, member };
    const bounds = { deadlineMs: REQUEST_MS, group };
    await queue.partitionRequest(topic, partition, keepOffsetMethod, request, bounds);
    return kafkaError.none;
  } catch (thrown) {
    return partitionError(thrown);
  }
}

/** Clients repeat what fails while the coordinator loads; other temporary codes end some of them. */
export function partitionError(thrown: unknown): KafkaErrorCode {
  const own = { fenced: kafkaError.illegalGeneration };
  return groupErrorOf(thrown, kafkaError.coordinatorLoadInProgress, own);
}

export function offsetDeleteHandler(host: GroupsHost): Handler<"OffsetDelete"> {
  return async ({ groupId, topics }, context) => {
    const view = isValidName(groupId) ? await viewOf(host, groupId) : undefined;
    if (view === undefined) return { errorCode: kafkaError.invalidGroupId, topics: [] };
    if (view === null) return { errorCode: kafkaError.coordinatorNotAvailable, topics: [] };
    if (view.state === "dead") return { errorCode: kafkaError.groupIdNotFound, topics: [] };
    if (view.protocolType === "trilog") return { errorCode: kafkaError.nonEmptyGroup, topics: [] };
    const { members, protocolType, generation, born } = view;
    const consumed = new Set(
      members.flatMap(({ metadata }) => subscribedTopics(protocolType, metadata)),
    );
    const standingFor = async (topic: string): Promise<Standing> => {
      if (!mayConsume(context, [topic])) return { errorCode: kafkaError.topicAuthorizationFailed };
      if (members.length === 0) return await reserve(host, groupId, topic);
      if (consumed.has(topic)) return { errorCode: kafkaError.groupSubscribedToTopic };
      return { generation, born };
    };
    const queue = forRequest(host.queue);
    const stretch = new Stretch(host.clock);
    return {
      errorCode: kafkaError.none,
      topics: await forParts(stretch, topics, async ({ name, partitions }) => {
        const standing = await standingFor(name);
        const nothing = { offset: null, metadata: null, leaderEpoch: null };
        return {
          name,
          partitions: await forParts(stretch, partitions, async ({ partitionIndex }) => ({
            partitionIndex,
            errorCode: await keep(queue, groupId, standing, name, partitionIndex, nothing),
          })),
        };
      }),
    };
  };
}
