/**
 * This module handles ShareGroupHeartbeat (KIP-932). Every member is assigned every partition, so
 * only the broker that receives a member's heartbeats needs to know the member.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { RecentMap } from "../../../base/collections/lru.ts";
import { settingsOfWork } from "../../../client/jobs/work_groups.ts";
import { storedGroupName } from "../../../protocol/groups/group_names.ts";
import type { Handler } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import { type GroupsHost, heartbeatError, mayConsume, readGroupView } from "../groups/host.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";

export const HEARTBEAT_INTERVAL_MS = 5_000;
/** The special member epochs with which a member joins and leaves. */
const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;
/**
 * The maximum number of members that a broker caches. A member that is evicted from the cache must
 * join again.
 */
const MAX_CACHED_MEMBERS = 10_000;

interface Member {
  readonly topics: readonly string[];
  /** The last assignment that was sent to the member, as JSON. */
  readonly assigned: string;
  /** The epoch of that assignment. It increases whenever the assignment changes. */
  readonly epoch: number;
  /**
   * The epoch in the member's last heartbeat. This value stays lower than `epoch` until the member
   * receives the assignment.
   */
  readonly previousEpoch: number;
}

export function shareHeartbeatHandler(host: GroupsHost): Handler<"ShareGroupHeartbeat"> {
  const members = new RecentMap<string, Member>(MAX_CACHED_MEMBERS);
  return async (request, context) => {
    const { groupId, memberId, memberEpoch, subscribedTopicNames } = request;
    const reason = whyInvalid(request);
    if (reason !== null) {
      return heartbeatError(kafkaError.invalidRequest, `Cannot process heartbeat: ${reason}`);
    }
    const name = JSON.stringify([memberId, groupId]);
    const existing = members.get(name);
    if (memberEpoch !== JOIN_EPOCH && existing === undefined) {
      return heartbeatError(kafkaError.unknownMemberId);
    }
    if (memberEpoch === LEAVE_EPOCH) {
      members.delete(name);
      return { ...heartbeatError(kafkaError.none), memberId, memberEpoch };
    }
    if (![JOIN_EPOCH, existing?.epoch, existing?.previousEpoch].includes(memberEpoch)) {
      return heartbeatError(kafkaError.fencedMemberEpoch);
    }
    const topics = subscribedTopicNames ?? existing!.topics;
    if (!mayConsume(context, topics)) return heartbeatError(kafkaError.topicAuthorizationFailed);
    const refusal = memberEpoch === JOIN_EPOCH ? await nameRefusal(host, groupId) : null;
    if (refusal !== null) return refusal;
    const topicPartitions = await assignmentOf(host, topics);
    const assigned = JSON.stringify(topicPartitions);
    const epoch = (existing?.epoch ?? 0) + (existing?.assigned === assigned ? 0 : 1);
    members.set(name, { topics, assigned, epoch, previousEpoch: memberEpoch });
    // A member resends its topics after an error. It may have used another broker in the meantime,
    // so the assignment is sent again too.
    const sendsAssignment = memberEpoch !== epoch || subscribedTopicNames !== null;
    return {
      errorCode: kafkaError.none,
      memberId,
      memberEpoch: epoch,
      heartbeatIntervalMs: HEARTBEAT_INTERVAL_MS,
      assignment: sendsAssignment ? { topicPartitions } : null,
    };
  };
}

function whyInvalid(request: KafkaRequest<"ShareGroupHeartbeat">): string | null {
  const { groupId, memberId, memberEpoch, rackId, subscribedTopicNames } = request;
  if (memberId === "") return "the member id is empty";
  if (storedGroupName(groupId) === null) return "the group id is empty or too long";
  if (rackId === "") return "the rack id is empty";
  if (memberEpoch < LEAVE_EPOCH) return "the member epoch is invalid";
  const hasTopics = (subscribedTopicNames?.length ?? 0) > 0;
  return memberEpoch !== JOIN_EPOCH || hasTopics ? null : "a joining member sends its topics";
}

/** Returns an error response if the name belongs to a consumer group, or if that is not known. */
async function nameRefusal(
  host: GroupsHost,
  groupId: string,
): Promise<KafkaResponse<"ShareGroupHeartbeat"> | null> {
  const group = storedGroupName(groupId)!;
  const view = await readGroupView(host, group);
  if (view?.state === "dead") return null;
  // Earlier releases let a consumer group take the name of a share group.
  const settings = view &&
    await settingsOfWork(host.client, group).catch(
      ignoreBecause("the client gets a retriable code", undefined),
    );
  if (view === null || settings === undefined) {
    return heartbeatError(kafkaError.coordinatorLoadInProgress);
  }
  const message = `Cannot join share group ${groupId}: it is a consumer group. Choose another name`;
  return settings === null ? heartbeatError(kafkaError.groupIdNotFound, message) : null;
}

async function assignmentOf({ topicIds, client }: GroupsHost, topics: readonly string[]) {
  const ids = await topicIds.idsOf(topics);
  return await Promise.all([...ids].map(async ([name, topicId]) => {
    const { partitions } = await client.topic(name).catch(
      ignoreBecause("the next heartbeat corrects the assignment", { partitions: [] }),
    );
    return { topicId, partitions: partitions.map(({ partition }) => partition) };
  }));
}
