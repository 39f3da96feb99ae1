/** The apis of consumer groups; `../DESIGN.md` says how they work together. */

import { utf8 } from "../../../base/bytes.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { partitionOfKey } from "../../batch/murmur2.ts";
import { shownGroupName, storedGroupName } from "../../protocol/group_names.ts";
import { deleteGroupMethod, kafkaGroupsMethod, type KafkaGroupView } from "../../protocol/mod.ts";
import { grantTicketInAdvance } from "../coordinator_tickets.ts";
import type { Handler, Handlers, KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../error_codes.ts";
import { forParts } from "../parts.ts";
import {
  askCoordinator,
  groupErrorOf,
  type GroupsHost,
  type LivingNode,
  REQUEST_MS,
} from "./host.ts";
import { consumerGroupDescribeHandler, ConsumerMembers } from "./consumers.ts";
import { offsetFetchHandler } from "./fetched_offsets.ts";
import { heartbeat, joinGroupHandler, leaveGroupHandler, syncGroupHandler } from "./members.ts";
import { MemberRights, visibleView } from "./rights.ts";
import { offsetCommitHandler, offsetDeleteHandler } from "./offsets.ts";
import { transactionalOffsetsHandler } from "./transactional_offsets.ts";

export function groupHandlers(broker: GroupsHost): Handlers {
  const consumers = new ConsumerMembers(broker);
  const host = { ...broker, rights: new MemberRights(broker), consumers };
  return {
    FindCoordinator: findCoordinatorHandler(host),
    JoinGroup: underStoredName(joinGroupHandler(host)),
    SyncGroup: underStoredName(syncGroupHandler(host)),
    Heartbeat: underStoredName((request, context) => heartbeat(host, request, context, false)),
    LeaveGroup: underStoredName(leaveGroupHandler(host)),
    ConsumerGroupHeartbeat: underStoredName(consumers.heartbeat),
    ConsumerGroupDescribe: consumerGroupDescribeHandler(host),
    OffsetCommit: underStoredName(offsetCommitHandler(host)),
    TxnOffsetCommit: underStoredName(transactionalOffsetsHandler(host)),
    OffsetFetch: offsetFetchHandler(host),
    OffsetDelete: underStoredName(offsetDeleteHandler(host)),
    DescribeGroups: describeGroupsHandler(host),
    ListGroups: listGroupsHandler(host),
    DeleteGroups: deleteGroupsHandler(host),
  };
}

/** Has a handler work with the name under which the managers keep the group; "" where there is none. */
function underStoredName<Request extends { readonly groupId: string }, Response>(
  handler: (request: Request, context: RequestContext) => Response,
): (request: Request, context: RequestContext) => Response {
  return (request, context) =>
    handler({ ...request, groupId: storedGroupName(request.groupId) ?? "" }, context);
}

/** The broker that lists a group. */
export function listedBy(group: string, alive: readonly LivingNode[]): LivingNode {
  const nodes = [...alive].sort((left, right) => left.nodeId - right.nodeId);
  return nodes[partitionOfKey(utf8(group), nodes.length)];
}

/** From this version on a client asks for several groups at once. */
const SEVERAL_FROM = 4;
/** The key type of a transactional id. */
const TRANSACTION_KEY = 1;

/**
 * Every broker coordinates every group. A client is sent to the one that lists the group; where that may
 * be dead, the one that is asked names itself.
 */
function findCoordinatorHandler(host: GroupsHost): Handler<"FindCoordinator"> {
  const coordinators = async (keys: readonly string[], { origin }: KafkaPeer, isSelf = false) => {
    try {
      const { self, alive } = await host.nodes(origin);
      return keys.map((key) => {
        const listing = alive.length > 0 ? listedBy(storedGroupName(key) ?? "", alive) : null;
        return {
          key,
          errorCode: kafkaError.none,
          ...(listing?.isConnected && !isSelf ? listing : self),
        };
      });
    } catch (thrown) {
      const errorMessage = toTrilogError(thrown).message;
      const nowhere = { nodeId: -1, host: "", port: -1 };
      const errorCode = kafkaError.coordinatorNotAvailable;
      return keys.map((key) => ({ key, errorCode, errorMessage, ...nowhere }));
    }
  };
  return async ({ key, keyType, coordinatorKeys }, context) => {
    const { version, peer } = context;
    if (version >= SEVERAL_FROM) return { coordinators: await coordinators(coordinatorKeys, peer) };
    const holdsTicket = keyType === TRANSACTION_KEY &&
      await grantTicketInAdvance(host, context, key);
    return (await coordinators([key], peer, holdsTicket))[0];
  };
}

const STATES: Readonly<Record<KafkaGroupView["state"], string>> = {
  dead: "Dead",
  empty: "Empty",
  rebalancing: "PreparingRebalance",
  assigning: "CompletingRebalance",
  stable: "Stable",
};

/** From this version on a group that does not exist is an error, and no group without members. */
const MISSING_FROM = 6;

function describeGroupsHandler(host: GroupsHost): Handler<"DescribeGroups"> {
  return async ({ groups: named }, context) => {
    // What its members say may take a quarter of a megabyte, so each group is described once.
    const groups = [...new Set(named)];
    const isPossible = groups.length <= limits.groups;
    const stored = { groups: groups.map((group) => storedGroupName(group) ?? group) };
    const answer = isPossible ? await askCoordinator(host, kafkaGroupsMethod, stored) : null;
    return {
      groups: groups.map((groupId, at) => {
        const found = answer?.groups[at];
        const view = (found && visibleView(context, found)) ?? undefined;
        const failure = found === undefined
          ? kafkaError.coordinatorNotAvailable
          : kafkaError.groupAuthorizationFailed;
        const isMissing = context.version >= MISSING_FROM && view?.state === "dead";
        const errorCode = isMissing ? kafkaError.groupIdNotFound : kafkaError.none;
        return {
          errorCode: view === undefined ? failure : errorCode,
          errorMessage: isMissing ? "There is no such group." : null,
          groupId,
          groupState: view === undefined ? "" : STATES[view.state],
          protocolType: view?.protocolType ?? "",
          protocolData: view?.protocol ?? "",
          members: view?.members.map((member) => ({
            memberId: member.id,
            groupInstanceId: member.instance,
            clientId: member.client,
            clientHost: `/${member.host}`,
            memberMetadata: member.metadata,
            memberAssignment: member.assignment,
          })) ?? [],
        };
      }),
    };
  };
}

/** From this version on a client tells groups whose members divide partitions from the others. */
const TYPES_FROM = 5;

/**
 * Clients ask all brokers and put the answers together, some without looking for doubles: each
 * broker lists its share.
 */
function listGroupsHandler(host: GroupsHost): Handler<"ListGroups"> {
  return async ({ statesFilter, typesFilter }, { version }) => {
    const nodes = await host.nodes().catch(() => null);
    const answer = await askCoordinator(host, kafkaGroupsMethod, { groups: null });
    if (answer === null || nodes === null) {
      return { errorCode: kafkaError.coordinatorNotAvailable, groups: [] };
    }
    const { self, alive } = nodes;
    const isOurs = ({ name }: KafkaGroupView) => listedBy(name, alive)?.nodeId === self.nodeId;
    const groups = answer.groups.filter(isOurs).map(({ name, protocolType, state }) => {
      const isOwn = protocolType === "trilog" && version >= TYPES_FROM;
      return {
        groupId: shownGroupName(name),
        protocolType: isOwn ? "consumer" : protocolType,
        groupState: STATES[state],
        groupType: isOwn ? "consumer" : "classic",
      };
    });
    return {
      errorCode: kafkaError.none,
      groups: groups.filter(({ groupState, groupType }) =>
        passes(statesFilter, groupState) && passes(typesFilter, groupType)
      ),
    };
  };
}

/** Whether a filter of `ListGroups` lets a value through. */
export function passes(filter: readonly string[], value: string): boolean {
  return filter.length === 0 || filter.some((one) => one.toLowerCase() === value.toLowerCase());
}

function deleteGroupsHandler(host: GroupsHost): Handler<"DeleteGroups"> {
  const remove = async ({ peer }: RequestContext, name: string): Promise<number> => {
    const group = storedGroupName(name);
    if (group === null) return kafkaError.invalidGroupId;
    try {
      const request = { requestId: host.newRequestId(), group };
      await peer.managers.request(deleteGroupMethod, request, REQUEST_MS);
      return kafkaError.none;
    } catch (thrown) {
      return groupErrorOf(thrown, kafkaError.coordinatorNotAvailable, {
        group_not_empty: kafkaError.nonEmptyGroup,
        no_such_group: kafkaError.groupIdNotFound,
        not_authorized: kafkaError.groupAuthorizationFailed,
      });
    }
  };
  return async ({ groupsNames }, context) => ({
    results: await forParts(host.clock, groupsNames, async (groupId) => ({
      groupId,
      errorCode: await remove(context, groupId),
    })),
  });
}
