/** Members of consumer groups: what they ask for goes to the leading manager. */

import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { isValidName, limits } from "../../../base/limits.ts";
import { RecentMap } from "../../../base/lru.ts";
import {
  joinKafkaGroupMethod,
  type JoinKafkaGroupRequest,
  type KafkaGroupRefusal,
  kafkaHeartbeatMethod,
  type KafkaHeartbeatRequest,
  leaveKafkaGroupMethod,
  type Method,
  syncKafkaGroupMethod,
} from "../../protocol/mod.ts";
import { topicsOrAny } from "../../access/group_visibility.ts";
import { subscribedTopics } from "../../protocol/kafka_assignment.ts";
import { type Handler, type RequestContext, requireLogin } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import type { KafkaRequest } from "../messages/mod.ts";
import type { MembersHost, NamedMember } from "./rights.ts";
import { askCoordinator, type GroupsHost, mayConsume } from "./host.ts";

/** A manager holds a join back for this long; then it is repeated, as a sign that the client lives. */
const LONGEST_HOLD_MS = 2_000;
/** Session timeouts that Kafka allows by default. */
const SHORTEST_SESSION_MS = 6_000;
const LONGEST_SESSION_MS = 30 * 60_000;
/** Member ids that were given out and not used yet. */
const MOST_ISSUED = 10_000;
/** Ways to divide partitions that a member may offer; clients have a handful. */
const MOST_PROTOCOLS = 64;
/** From this version on a client joins with an id that it was given before. */
const ID_REQUIRED_FROM = 4;

const codes: Readonly<Record<KafkaGroupRefusal, KafkaErrorCode>> = {
  none: kafkaError.none,
  unknown_member: kafkaError.unknownMemberId,
  illegal_generation: kafkaError.illegalGeneration,
  rebalance_in_progress: kafkaError.rebalanceInProgress,
  inconsistent_protocol: kafkaError.inconsistentGroupProtocol,
  fenced_instance: kafkaError.fencedInstanceId,
  group_full: kafkaError.groupMaxSizeReached,
};

/** The error code of what the coordinator said; undefined: it said nothing. */
function codeOf(refusal: KafkaGroupRefusal | undefined): KafkaErrorCode {
  return refusal === undefined ? kafkaError.coordinatorNotAvailable : codes[refusal];
}

/** The error code for a join that no group could take. */
function faultOfJoin({ groupId, sessionTimeoutMs, protocols }: KafkaRequest<"JoinGroup">): number {
  if (!isValidName(groupId)) return kafkaError.invalidGroupId;
  if (sessionTimeoutMs < SHORTEST_SESSION_MS || sessionTimeoutMs > LONGEST_SESSION_MS) {
    return kafkaError.invalidSessionTimeout;
  }
  if (protocols.length > MOST_PROTOCOLS) return kafkaError.inconsistentGroupProtocol;
  // The managers would refuse it, and there may be a million topics in it.
  const saidBytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
  if (saidBytes > limits.kafkaGroupBytes) return kafkaError.groupMaxSizeReached;
  return kafkaError.none;
}

export function joinGroupHandler(host: MembersHost): Handler<"JoinGroup"> {
  const { rights } = host;
  const issued = new RecentMap<string, true>(MOST_ISSUED);
  return async (request, context) => {
    const { version, clientId, peer } = context;
    const { groupId, sessionTimeoutMs, rebalanceTimeoutMs, groupInstanceId } = request;
    const refuse = (errorCode: number, memberId = request.memberId) => {
      return { errorCode, protocolName: "", leader: "", memberId, members: [] };
    };
    const fault = faultOfJoin(request);
    if (fault !== kafkaError.none) return refuse(fault);
    const topics = request.protocols.flatMap(({ metadata }) =>
      subscribedTopics(request.protocolType, metadata)
    );
    const named = { id: request.memberId, instance: groupInstanceId };
    const refusal = await rights.joinRefusal(context, groupId, named, topics);
    if (refusal !== kafkaError.none) return refuse(refusal);
    const hasNone = request.memberId === "";
    const member = hasNone ? newMemberId(clientId, host.newRequestId()) : request.memberId;
    if (hasNone && version >= ID_REQUIRED_FROM && groupInstanceId === null) {
      issued.set(member, true);
      return refuse(kafkaError.memberIdRequired, member);
    }
    const join: JoinKafkaGroupRequest = {
      group: groupId,
      member,
      isNew: hasNone || issued.get(member) === true,
      instance: groupInstanceId,
      client: clientId ?? "",
      host: peer.host,
      sessionTimeoutMs,
      rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? sessionTimeoutMs : rebalanceTimeoutMs,
      protocolType: request.protocolType,
      protocols: request.protocols,
      maxWaitMs: Math.min(LONGEST_HOLD_MS, Math.floor(sessionTimeoutMs / 3)),
    };
    const answer = await untilAnswered(host, peer.signal, joinKafkaGroupMethod, join);
    if (answer === null || answer.pending) {
      // A client that asks again gets another id: this one must not be waited for.
      if (join.isNew) void leave(host, groupId, [{ id: member, instance: null }]).catch(() => {});
      return refuse(kafkaError.coordinatorNotAvailable);
    }
    if (answer.refusal !== "none") return refuse(codeOf(answer.refusal));
    issued.delete(member);
    // The join may have waited for minutes.
    requireLogin(peer);
    if (!mayConsume(context, topicsOrAny(topics))) {
      return refuse(kafkaError.groupAuthorizationFailed);
    }
    rights.speaksFor(peer, groupId, { id: member, instance: groupInstanceId });
    return {
      errorCode: kafkaError.none,
      generationId: answer.generation,
      protocolType: request.protocolType,
      protocolName: answer.protocol,
      leader: answer.leader,
      memberId: member,
      members: answer.members
        .map(({ id, instance, metadata }) => ({
          memberId: id,
          groupInstanceId: instance,
          metadata,
        })),
    };
  };
}

/** How a request names the member that it is from. */
type Naming = KafkaRequest<"Heartbeat">;

/** Has `ask` ask the coordinator for a member, where the client may speak for that one. */
async function asMember<Answer extends { readonly refusal: KafkaGroupRefusal }>(
  { rights }: MembersHost,
  { groupId: group, generationId, memberId: member, groupInstanceId: instance }: Naming,
  context: RequestContext,
  ask: (named: Omit<KafkaHeartbeatRequest, "commits">) => Promise<Answer | null>,
): Promise<{ readonly errorCode: KafkaErrorCode; readonly answer: Answer | null }> {
  if (!isValidName(group)) return { errorCode: kafkaError.invalidGroupId, answer: null };
  const errorCode = await rights.refusal(context, group, [{ id: member, instance }]);
  if (errorCode !== kafkaError.none) return { errorCode, answer: null };
  // A member that lost its generation names -1 until it has joined again. 0 is no group's, so the
  // coordinator tells a member that is late from one that is unknown, which would give up its identity.
  const answer = await ask({ group, generation: Math.max(0, generationId), member, instance });
  if (answer?.refusal === "none") rights.speaksFor(context.peer, group, { id: member, instance });
  return { errorCode: codeOf(answer?.refusal), answer };
}

export function syncGroupHandler(host: MembersHost): Handler<"SyncGroup"> {
  return async (request, context) => {
    const { errorCode, answer } = await asMember(host, request, context, async (named) => {
      const assignments = request.assignments
        .map(({ memberId: member, assignment }) => ({ member, assignment }));
      const sync = { ...named, assignments, maxWaitMs: LONGEST_HOLD_MS };
      const answer = await untilAnswered(host, context.peer.signal, syncKafkaGroupMethod, sync);
      return answer?.pending ? null : answer;
    });
    if (answer === null) return { errorCode, assignment: EMPTY_BYTES };
    const { protocolType, protocolName } = request;
    return { errorCode, protocolType, protocolName, assignment: answer.assignment };
  };
}

/** A member's sign of life. `commits`: it asks whether it may commit offsets. */
export function heartbeat(
  host: MembersHost,
  request: Naming,
  context: RequestContext,
  commits: boolean,
) {
  return asMember(host, request, context, (named) => {
    return askCoordinator(host, kafkaHeartbeatMethod, { ...named, commits });
  });
}

export function leaveGroupHandler(host: MembersHost): Handler<"LeaveGroup"> {
  return async ({ groupId, memberId, members }, context) => {
    const isOne = context.version < 3;
    const leaving = isOne ? [{ memberId, groupInstanceId: null }] : members;
    // Each is looked for among the members of the group.
    const isPossible = isValidName(groupId) && leaving.length <= limits.groupMembers;
    if (!isPossible) return { errorCode: kafkaError.unknownMemberId, members: [] };
    const named = leaving.map((one) => ({ id: one.memberId, instance: one.groupInstanceId }));
    const refusal = await host.rights.refusal(context, groupId, named);
    if (refusal !== kafkaError.none) return { errorCode: refusal, members: [] };
    const answer = await leave(host, groupId, named);
    if (answer === null) return { errorCode: kafkaError.coordinatorNotAvailable, members: [] };
    const errorCodes = answer.refusals.map(codeOf);
    return {
      errorCode: isOne ? errorCodes[0] : kafkaError.none,
      members: leaving.map((member, at) => ({ ...member, errorCode: errorCodes[at] })),
    };
  };
}

/** Repeats a request that waits for other members, while the client is there. */
async function untilAnswered<
  Request extends { maxWaitMs: number },
  Answer extends { pending: boolean },
>(
  host: GroupsHost,
  signal: AbortSignal,
  method: Method<Request, Answer>,
  request: Request,
): Promise<Answer | null> {
  for (;;) {
    const answer = await askCoordinator(host, method, request, 2 * request.maxWaitMs + 1_000);
    if (answer === null || !answer.pending || signal.aborted) return answer;
  }
}

function leave(host: GroupsHost, group: string, members: readonly NamedMember[]) {
  return askCoordinator(host, leaveKafkaGroupMethod, { group, members });
}

/** As Kafka makes them: what the client calls itself, and something that is never made again. */
function newMemberId(clientId: string | null, unique: string): string {
  const readable = (clientId ?? "").replace(/[^A-Za-z0-9._-]/g, "_").slice(0, 100);
  return `${readable}-${unique}`;
}
