/** This module describes the groups of KIP-848, for ConsumerGroupDescribe and DescribeGroups. */

import { toTrilogError } from "../../../base/errors.ts";
import { visibleDescription } from "../../../protocol/access/group_visibility.ts";
import { displayGroupName, storedGroupName } from "../../../protocol/groups/group_names.ts";
import { encodeAssignment, encodeSubscription } from "../../../protocol/groups/kafka_assignment.ts";
import {
  describeGroupMethod,
  type GroupDescription,
  kafkaGroupsMethod,
  type KafkaGroupView,
} from "../../../protocol/mod.ts";
import { groupOperations } from "../security/authorized_operations.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../wire/error_codes.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { mapInSlices } from "../time_slicing.ts";
import {
  groupErrorOf,
  type GroupsHost,
  isServerAssigned,
  mayConsume,
  REQUEST_TIMEOUT_MS,
  requestCoordinator,
  topicsIn,
} from "./host.ts";

/**
 * Returns the handler of ConsumerGroupDescribe. For classic groups, clients use DescribeGroups
 * instead.
 */
export function consumerGroupDescribeHandler(host: GroupsHost): Handler<"ConsumerGroupDescribe"> {
  const describe = async (
    groupId: string,
    request: KafkaRequest<"ConsumerGroupDescribe">,
    context: RequestContext,
  ): Promise<DescribedGroup> => {
    const group = storedGroupName(groupId);
    if (group === null) return groupWithError(groupId, kafkaError.invalidGroupId);
    try {
      const description = await host.groups.request(
        describeGroupMethod,
        { group },
        REQUEST_TIMEOUT_MS,
      );
      const visible = visibleDescription(description, (topic) => mayConsume(context, [topic]));
      if (visible === null) return groupWithError(groupId, kafkaError.groupAuthorizationFailed);
      const isEmptyOrClassic = description.members.length === 0 ||
        description.group.strategy === "kafka";
      if (isEmptyOrClassic) return groupWithError(groupId, kafkaError.groupIdNotFound);
      const { group: { topics }, members } = description;
      const subscribed = members.flatMap((member) => member.topics);
      const authorizedOperations = groupOperations(context.peer, topics, subscribed);
      return {
        ...await describedGroup(host, groupId, visible, await classicMembersOf(host, group)),
        ...request.includeAuthorizedOperations && { authorizedOperations },
      };
    } catch (thrown) {
      const specificCodes = { no_such_group: kafkaError.groupIdNotFound };
      const errorCode = groupErrorOf(thrown, kafkaError.coordinatorLoadInProgress, specificCodes);
      return groupWithError(groupId, errorCode);
    }
  };
  return async (request, context) => ({
    groups: await mapInSlices(
      host.clock,
      [...new Set(request.groupIds)],
      (id) => describe(id, request, context),
    ),
  });
}
type DescribedGroup = KafkaResponse<"ConsumerGroupDescribe">["groups"][number];

function groupWithError(groupId: string, errorCode: KafkaErrorCode): DescribedGroup {
  const emptyFields = { groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "" };
  const errorMessage = errorCode === kafkaError.groupIdNotFound
    ? `Cannot describe group ${groupId}: it has no members that use the consumer protocol`
    : null;
  return { errorCode, errorMessage, groupId, ...emptyFields, members: [] };
}

/**
 * Gives the members that do not use the classic protocol a subscription and an assignment in that
 * protocol's encoding, which is the only one that DescribeGroups has. Returns null if the client
 * must retry.
 */
export async function withConsumerPartitions(
  host: GroupsHost,
  view: KafkaGroupView,
  context: RequestContext,
): Promise<KafkaGroupView | null> {
  const isClassicMember = ({ metadata }: KafkaGroupView["members"][number]) => metadata.length > 0;
  if (!isServerAssigned(view) || view.members.every(isClassicMember)) return view;
  const description = await requestCoordinator(host, describeGroupMethod, { group: view.name })
    .catch((thrown) => {
      if (toTrilogError(thrown).code === "no_such_group") return null;
      throw thrown;
    });
  if (description === null) return null;
  const visible = visibleDescription(description, (topic) => mayConsume(context, [topic]));
  const subscriptions = new Map(visible?.members.map(({ id, topics }) => [id, topics]));
  const owned = Map.groupBy(visible?.partitions ?? [], ({ owner }) => owner);
  const members = view.members.map((member) =>
    isClassicMember(member) ? member : {
      ...member,
      metadata: encodeSubscription(subscriptions.get(member.id) ?? []),
      assignment: encodeAssignment(owned.get(member.id) ?? []),
    }
  );
  return { ...view, members };
}

/** The values of `memberType` (KIP-1099). */
const CLASSIC_MEMBER = 0;
const CONSUMER_MEMBER = 1;

/** Returns the ids of the members that use the classic protocol. Only they have metadata. */
async function classicMembersOf(host: GroupsHost, group: string): Promise<Set<string>> {
  const request = { groups: [group] };
  const { groups: [view] } = await host.groups.request(
    kafkaGroupsMethod,
    request,
    REQUEST_TIMEOUT_MS,
  );
  return new Set(view.members.filter(({ metadata }) => metadata.length > 0).map(({ id }) => id));
}

async function describedGroup(
  { topicIds }: GroupsHost,
  groupId: string,
  { group, members, partitions }: GroupDescription,
  classicMembers: ReadonlySet<string>,
): Promise<DescribedGroup> {
  const topicIdsByName = await topicIds.idsOf(topicsIn(partitions));
  const assignment = (include: (entry: GroupDescription["partitions"][number]) => boolean) => ({
    topicPartitions: [...Map.groupBy(partitions.filter(include), ({ topic }) => topic)]
      .flatMap(([topicName, entries]) => {
        const topicId = topicIdsByName.get(topicName);
        const numbers = entries.map(({ partition }) => partition);
        return topicId === undefined ? [] : [{ topicId, topicName, partitions: numbers }];
      }),
  });
  return {
    errorCode: kafkaError.none,
    groupId,
    groupState: group.state === "stable" ? "Stable" : "Reconciling",
    groupEpoch: group.generation,
    assignmentEpoch: group.generation,
    assignorName: group.strategy === "range" ? "range" : "uniform",
    members: members.map(({ id, instance, client, host, topics }) => ({
      memberId: id,
      instanceId: instance === null ? null : displayGroupName(instance),
      memberEpoch: group.generation,
      clientId: client,
      clientHost: `/${host?.replace(/:\d+$/, "") ?? ""}`,
      subscribedTopicRegex: "",
      subscribedTopicNames: topics,
      assignment: assignment(({ owner, target }) => owner === id && target === id),
      targetAssignment: assignment(({ target }) => target === id),
      memberType: classicMembers.has(id) ? CLASSIC_MEMBER : CONSUMER_MEMBER,
    })),
  };
}
