/** Committed offsets of consumer groups. */

import { utf8 } from "../../../base/bytes.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { PartitionReads } from "../../client/partition_reads.ts";
import {
  HOMES_SINCE,
  keepOffsetMethod,
  type RequestOf,
  reserveGenerationMethod,
} from "../../protocol/mod.ts";
import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode, kafkaErrorOf } from "../error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import { forParts, Stretch } from "../parts.ts";
import { underNames } from "../topic_ids.ts";
import {
  type GroupsHost,
  isGroupName,
  isTemporary,
  mayConsume,
  REQUEST_MS,
  viewOf,
} from "./host.ts";
import type { ConsumerMembers } from "./consumers.ts";
import { heartbeat } from "./members.ts";
import type { MemberRights } from "./rights.ts";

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

export function offsetCommitHandler(
  host: GroupsHost,
  rights: MemberRights,
  consumers: ConsumerMembers,
): Handler<"OffsetCommit"> {
  return async (request, context) => {
    const { groupId, topics } = request;
    const common = await standingsOf(host, rights, consumers, request, context);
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
      const deadlineMs = Math.min(bounds.deadlineMs, longestMs);
      const shorter = { ...bounds, deadlineMs };
      try {
        return await queue.partitionRequest(topic, partition, method, request, shorter);
      } catch (thrown) {
        if (isTemporary(thrown)) longestMs = LATER_MS;
        throw thrown;
      }
    },
  };
}

export async function standingsOf(
  host: GroupsHost,
  rights: MemberRights,
  consumers: ConsumerMembers,
  request: Committer,
  context: RequestContext,
): Promise<Standings | null> {
  const { groupId, memberId } = request;
  if (consumers.has(groupId, memberId)) {
    return await consumerStanding(consumers, request, context);
  }
  const standing = await standingOfMember(host, rights, request, context);
  const isUnknown = standing !== null && "errorCode" in standing &&
    standing.errorCode === kafkaError.unknownMemberId;
  // It may have sent its heartbeats to another broker.
  return isUnknown ? await consumerStanding(consumers, request, context) : standing;
}

/** Of a member for which the servers divide partitions. */
async function consumerStanding(
  consumers: ConsumerMembers,
  { groupId: group, memberId: member }: Committer,
  context: RequestContext,
): Promise<Standings> {
  try {
    const grants = await consumers.grants(group, member, context);
    return (topic, partition) => {
      const grant = grants.get(`${topic}/${partition}`);
      if (grant === undefined) return { errorCode: kafkaError.staleMemberEpoch };
      return { generation: grant.generation, born: grant.born, member };
    };
  } catch (thrown) {
    if (isTemporary(thrown)) return { errorCode: kafkaError.coordinatorLoadInProgress };
    return { errorCode: kafkaError.unknownMemberId };
  }
}

/**
 * A commit is a sign of life of the member, too. Null: it is no member's, and stands for itself. So does
 * one without a generation where the group has no such member.
 */
async function standingOfMember(
  host: GroupsHost,
  rights: MemberRights,
  request: Committer,
  context: RequestContext,
): Promise<Standing | null> {
  const { generationId, memberId } = request;
  if (memberId === "" && generationId < 0) return null;
  const { errorCode, answer } = await heartbeat(host, rights, request, context, true);
  if (answer?.refusal === "unknown_member" && generationId < 0) return null;
  if (answer?.refusal !== "none") return { errorCode };
  return { generation: generationId, born: answer.born };
}

/** A consumer without a group's protocol commits while the group has no members. */
export async function reserve(host: GroupsHost, group: string, topic: string): Promise<Standing> {
  if (!isGroupName(group)) return { errorCode: kafkaError.invalidGroupId };
  try {
    const request = { requestId: host.newRequestId(), group, topic };
    return await host.managers.request(reserveGenerationMethod, request, REQUEST_MS);
  } catch (thrown) {
    const { code } = toTrilogError(thrown);
    if (code === "group_not_empty") return { errorCode: kafkaError.unknownMemberId };
    if (isTemporary(thrown)) return { errorCode: kafkaError.coordinatorNotAvailable };
    return { errorCode: kafkaErrorOf(thrown) };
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
    await queue.partitionRequest(topic, partition, keepOffsetMethod, request, {
      deadlineMs: REQUEST_MS,
      group,
    });
    return kafkaError.none;
  } catch (thrown) {
    return partitionError(thrown);
  }
}

/** Clients repeat what fails while the coordinator loads; other temporary codes end some of them. */
export function partitionError(thrown: unknown): KafkaErrorCode {
  const { code } = toTrilogError(thrown);
  if (code === "fenced") return kafkaError.illegalGeneration;
  return isTemporary(thrown) ? kafkaError.coordinatorLoadInProgress : kafkaErrorOf(thrown);
}

export function offsetDeleteHandler(host: GroupsHost): Handler<"OffsetDelete"> {
  return async ({ groupId, topics }, context) => {
    const view = isGroupName(groupId) ? await viewOf(host, groupId) : undefined;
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
