/**
 * This module registers the handlers of all consumer group APIs, and implements FindCoordinator,
 * DescribeGroups, ListGroups and DeleteGroups. `../DESIGN.md` explains how they work together.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { EMPTY_BYTES, utf8 } from "../../../base/encoding/bytes.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import { partitionOfKey } from "../../../protocol/batch/murmur2.ts";
import {
  displayGroupName,
  EMPTY_ID_GROUP,
  storedGroupName,
  storedOffsetsGroupName,
} from "../../../protocol/groups/group_names.ts";
import {
  deleteGroupMethod,
  kafkaGroupsMethod,
  type KafkaGroupView,
} from "../../../protocol/mod.ts";
import { groupOperations } from "../security/authorized_operations.ts";
import { grantTicketInAdvance } from "../transactions/coordinator_tickets.ts";
import type { Handler, Handlers, KafkaPeer, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import { mapInSlices } from "../time_slicing.ts";
import {
  groupErrorOf,
  type GroupsHost,
  isServerAssigned,
  type LiveNode,
  protocolTypeOf,
  REQUEST_TIMEOUT_MS,
  requestCoordinator,
} from "./host.ts";
import { consumerGroupDescribeHandler, withConsumerPartitions } from "./consumer_descriptions.ts";
import { ConsumerMembers } from "./consumers.ts";
import { offsetFetchHandler } from "./offset_fetch.ts";
import {
  heartbeat,
  joinGroupHandler,
  leaveGroupHandler,
  newIssuedMemberIds,
  syncGroupHandler,
} from "./members.ts";
import { MemberPermissions, visibleView } from "./permissions.ts";
import { offsetCommitHandler, offsetDeleteHandler } from "./offsets.ts";
import { transactionalOffsetsHandler } from "./transactional_offsets.ts";

export function groupHandlers(broker: GroupsHost): Handlers {
  const consumers = new ConsumerMembers(broker);
  const host = { ...broker, permissions: new MemberPermissions(broker), consumers };
  const issuedMemberIds = newIssuedMemberIds();
  return {
    FindCoordinator: findCoordinatorHandler(host),
    JoinGroup: withStoredGroupName(joinGroupHandler(host, issuedMemberIds)),
    SyncGroup: withStoredGroupName(syncGroupHandler(host)),
    Heartbeat: withStoredGroupName((request, context) => heartbeat(host, request, context, false)),
    LeaveGroup: withStoredGroupName(leaveGroupHandler(host, issuedMemberIds)),
    ConsumerGroupHeartbeat: withStoredGroupName(consumers.heartbeat),
    ConsumerGroupDescribe: consumerGroupDescribeHandler(host),
    OffsetCommit: withStoredGroupName(offsetCommitHandler(host), storedOffsetsGroupName),
    TxnOffsetCommit: withStoredGroupName(transactionalOffsetsHandler(host)),
    OffsetFetch: offsetFetchHandler(host),
    OffsetDelete: withStoredGroupName(offsetDeleteHandler(host)),
    DescribeGroups: describeGroupsHandler(host),
    ListGroups: listGroupsHandler(host),
    DeleteGroups: deleteGroupsHandler(host),
  };
}

/**
 * Wraps a handler so that the handler receives the name under which the group is stored. The name
 * is empty if the group id cannot be stored.
 */
function withStoredGroupName<Request extends { readonly groupId: string }, Response>(
  handler: (request: Request, context: RequestContext) => Response,
  storedNameOf = storedGroupName,
): (request: Request, context: RequestContext) => Response {
  return (request, context) =>
    handler({ ...request, groupId: storedNameOf(request.groupId) ?? "" }, context);
}

/** Returns the broker that includes a group in its ListGroups response. */
export function listingBroker(group: string, alive: readonly LiveNode[]): LiveNode {
  const nodes = [...alive].sort((left, right) => left.nodeId - right.nodeId);
  return nodes[partitionOfKey(utf8(group), nodes.length)];
}

/** The first version of FindCoordinator that can request several keys at once (KIP-699). */
const MULTI_KEY_MIN_VERSION = 4;
/** The key type of a transactional id. */
const TRANSACTION_KEY = 1;
const GROUP_KEY = 0;

/**
 * Returns the handler of FindCoordinator. Any broker can act as the coordinator of any group. The
 * client is directed to the broker that reports the group in ListGroups (see `listingBroker`). If
 * that broker may be dead, this broker returns itself.
 */
function findCoordinatorHandler(host: GroupsHost): Handler<"FindCoordinator"> {
  const coordinators = async (
    keys: readonly string[],
    { origin }: KafkaPeer,
    preferSelf = false,
  ) => {
    try {
      const { self, alive } = await host.nodes(origin);
      return keys.map((key) => {
        const listing = alive.length > 0
          ? listingBroker(storedOffsetsGroupName(key) ?? "", alive)
          : null;
        return {
          key,
          errorCode: kafkaError.none,
          ...(listing?.isConnected && !preferSelf ? listing : self),
        };
      });
    } catch (thrown) {
      const errorMessage = toTrilogError(thrown).message;
      const noNode = { nodeId: -1, host: "", port: -1 };
      const errorCode = kafkaError.coordinatorNotAvailable;
      return keys.map((key) => ({ key, errorCode, errorMessage, ...noNode }));
    }
  };
  return async ({ key, keyType, coordinatorKeys }, context) => {
    const { version, peer } = context;
    if (keyType !== GROUP_KEY && keyType !== TRANSACTION_KEY) {
      const refusal = { errorCode: kafkaError.invalidRequest, nodeId: -1, host: "", port: -1 };
      return { ...refusal, coordinators: coordinatorKeys.map((key) => ({ key, ...refusal })) };
    }
    if (version >= MULTI_KEY_MIN_VERSION) {
      return { coordinators: await coordinators(coordinatorKeys, peer) };
    }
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

/**
 * The first version of DescribeGroups that reports a missing group as an error instead of as a
 * group without members.
 */
const GROUP_NOT_FOUND_MIN_VERSION = 6;

function describeGroupsHandler(host: GroupsHost): Handler<"DescribeGroups"> {
  return async (request, context) => {
    // Duplicates are removed, because the metadata of one group's members can take 256 KiB.
    const groups = [...new Set(request.groups)];
    const isWithinLimit = groups.length <= limits.groups;
    const stored = { groups: groups.map((group) => storedOffsetsGroupName(group) ?? group) };
    const response = isWithinLimit
      ? await requestCoordinator(host, kafkaGroupsMethod, stored)
      : null;
    return {
      groups: await mapInSlices(host.clock, [...groups.entries()], async ([index, groupId]) => {
        const fullView = response?.groups[index];
        const view = (fullView && visibleView(context, fullView)) ?? undefined;
        const failure = fullView === undefined
          ? kafkaError.coordinatorNotAvailable
          : kafkaError.groupAuthorizationFailed;
        const isMissing = context.version >= GROUP_NOT_FOUND_MIN_VERSION && view?.state === "dead";
        if (view === undefined) return { ...NO_DESCRIPTION, errorCode: failure, groupId };
        const completed = await withConsumerPartitions(host, view, context);
        if (completed === null) {
          return { ...NO_DESCRIPTION, errorCode: kafkaError.coordinatorNotAvailable, groupId };
        }
        const described = { ...describedGroup(completed), groupId };
        if (isMissing) {
          const errorMessage = "The group does not exist.";
          return { ...described, errorCode: kafkaError.groupIdNotFound, errorMessage };
        }
        return {
          ...described,
          errorCode: kafkaError.none,
          ...request.includeAuthorizedOperations &&
            { authorizedOperations: groupOperations(context.peer, view.topics) },
        };
      }),
    };
  };
}

const NO_DESCRIPTION = { groupState: "", protocolType: "", protocolData: "", members: [] };

/** As in Kafka, the protocol and the members' metadata are omitted until the group is stable. */
function describedGroup(view: KafkaGroupView) {
  const isStable = view.state === "stable";
  return {
    groupState: STATES[view.state],
    protocolType: protocolTypeOf(view),
    protocolData: isStable ? view.protocol : "",
    members: view.members.map((member) => ({
      memberId: member.id,
      groupInstanceId: member.instance !== null && isServerAssigned(view)
        ? displayGroupName(member.instance)
        : member.instance,
      clientId: member.client,
      clientHost: `/${member.host}`,
      memberMetadata: isStable ? member.metadata : EMPTY_BYTES,
      memberAssignment: member.assignment,
    })),
  };
}

/**
 * Returns the handler of ListGroups. Clients query all brokers and merge the responses, some
 * without removing duplicates. Each group is therefore listed by exactly one broker.
 */
function listGroupsHandler(host: GroupsHost): Handler<"ListGroups"> {
  return async ({ statesFilter, typesFilter }) => {
    const nodes = await host.nodes().catch(ignoreBecause("the client gets a retriable code", null));
    const response = await requestCoordinator(host, kafkaGroupsMethod, { groups: null });
    if (response === null || nodes === null) {
      return { errorCode: kafkaError.coordinatorNotAvailable, groups: [] };
    }
    const { self, alive } = nodes;
    const isListedHere = ({ name }: KafkaGroupView) =>
      listingBroker(name, alive)?.nodeId === self.nodeId;
    const groups = response.groups.filter(isListedHere).map((view) => ({
      groupId: view.name === EMPTY_ID_GROUP ? "" : displayGroupName(view.name),
      protocolType: protocolTypeOf(view),
      groupState: isServerAssigned(view) && view.state === "rebalancing"
        ? "Reconciling"
        : STATES[view.state],
      groupType: isServerAssigned(view) ? "consumer" : "classic",
    }));
    return {
      errorCode: kafkaError.none,
      groups: groups.filter(({ groupState, groupType }) =>
        matchesFilter(statesFilter, groupState) && matchesFilter(typesFilter, groupType)
      ),
    };
  };
}

/** Returns whether a value matches a filter of `ListGroups`. An empty filter matches everything. */
export function matchesFilter(filter: readonly string[], value: string): boolean {
  return filter.length === 0 ||
    filter.some((accepted) => accepted.toLowerCase() === value.toLowerCase());
}

function deleteGroupsHandler(host: GroupsHost): Handler<"DeleteGroups"> {
  const remove = async ({ peer }: RequestContext, name: string): Promise<number> => {
    const group = storedOffsetsGroupName(name);
    if (group === null) return kafkaError.invalidGroupId;
    try {
      const request = { requestId: host.newRequestId(), group };
      await peer.managers.request(deleteGroupMethod, request, REQUEST_TIMEOUT_MS);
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
    results: await mapInSlices(host.clock, groupsNames, async (groupId) => ({
      groupId,
      errorCode: await remove(context, groupId),
    })),
  });
}
