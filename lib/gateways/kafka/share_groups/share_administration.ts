/**
 * This module handles the requests with which tools list, describe, reset and delete share groups.
 * Any broker accepts these requests and forwards them to the group's coordinator. In the
 * coordinator's description of a group, `lanes` lists the share partitions, each of which is the
 * group's state in one partition.
 */

import { ensureWorkDeleted } from "../../../client/jobs/work_group_deletion.ts";
import {
  type DescribedWork,
  describeWork,
  resetWork,
  workGroups,
} from "../../../client/jobs/work_groups.ts";
import { displayGroupName, storedGroupName } from "../../../protocol/groups/group_names.ts";
import type { RequestOf, resetWorkMethod } from "../../../protocol/mod.ts";
import { groupOperations } from "../security/authorized_operations.ts";
import type { Handler, Handlers, RequestContext } from "../dispatcher.ts";
import { kafkaError, kafkaErrorOf, KafkaRefusal } from "../wire/error_codes.ts";
import {
  coordinatorAccessFor,
  type GroupsHost,
  mayConsume,
  readGroupView,
  topicsIn,
} from "../groups/host.ts";
import { listingBroker, matchesFilter } from "../groups/mod.ts";
import { NO_EPOCH } from "../cluster/leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { outcomeAndResultOf } from "../outcomes.ts";
import { NO_UUID } from "../wire/schema.ts";
import { memberIdOf } from "./share_sessions.ts";
import { changeShareGroup, requireName } from "./share_settings.ts";

/**
 * The epoch that descriptions report. It is constant, because every member has every partition and
 * the group never rebalances.
 */
const EPOCH = 1;

export function shareAdministrationHandlers(host: GroupsHost): Handlers {
  return {
    ShareGroupDescribe: async (request, context) => ({
      groups: await Promise.all(request.groupIds.map((id) => describe(host, id, request, context))),
    }),
    DescribeShareGroupOffsets: async ({ groups }, context) => ({
      groups: await Promise.all(groups.map((group) => offsetsOf(host, group, context))),
    }),
    AlterShareGroupOffsets: alterHandler(host),
    DeleteShareGroupOffsets: deleteHandler(host),
  };
}

/** Extends the handlers of `ListGroups` and `DeleteGroups` to cover share groups. */
export function withShareGroups(host: GroupsHost, handlers: Handlers): Handlers {
  const { ListGroups: list, DeleteGroups: remove } = handlers;
  return {
    ...handlers,
    ListGroups: async (request, context) => {
      const consumerGroupResponse = await list!(request, context);
      if (consumerGroupResponse === null) return null;
      return {
        ...consumerGroupResponse,
        groups: [...consumerGroupResponse.groups, ...await shareGroups(host, request, context)],
      };
    },
    DeleteGroups: async ({ groupsNames }, context) => {
      const errorCodes = await Promise.all(
        groupsNames.map((name) => deleteGroup(host, name, context)),
      );
      const isNotShareGroup = (_: string, index: number) => errorCodes[index] === null;
      const consumerGroupResponse = await remove!({
        groupsNames: groupsNames.filter(isNotShareGroup),
      }, context);
      if (consumerGroupResponse === null) return null;
      const shareResults = groupsNames.flatMap((groupId, index) => {
        const errorCode = errorCodes[index];
        return errorCode === null ? [] : [{ groupId, errorCode }];
      });
      return { results: [...consumerGroupResponse.results, ...shareResults] };
    },
  };
}

async function shareGroups(
  host: GroupsHost,
  { statesFilter, typesFilter }: KafkaRequest<"ListGroups">,
  { peer }: RequestContext,
): Promise<KafkaResponse<"ListGroups">["groups"]> {
  if (!matchesFilter(typesFilter, "share")) return [];
  const { self, alive } = await host.nodes();
  return (await workGroups(coordinatorAccessFor(host, peer)))
    .filter(({ group }) => listingBroker(group, alive)?.nodeId === self.nodeId)
    .map(({ group, workers }) => ({
      groupId: displayGroupName(group),
      protocolType: "share",
      groupState: stateOf(workers),
      groupType: "share",
    }))
    .filter(({ groupState }) => matchesFilter(statesFilter, groupState));
}

function stateOf(workers: number): string {
  return workers > 0 ? "Stable" : "Empty";
}

async function describe(
  host: GroupsHost,
  groupId: string,
  request: KafkaRequest<"ShareGroupDescribe">,
  context: RequestContext,
): Promise<KafkaResponse<"ShareGroupDescribe">["groups"][number]> {
  const [outcome, group] = await outcomeAndResultOf(
    () => requireShareGroup(host, groupId, context),
    null,
  );
  if (group === null) {
    const emptyFields = { groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "" };
    return { groupId, ...outcome, ...emptyFields, members: [] };
  }
  const topicPartitions = await withIds(host, partitionsOf(group));
  const workers = new Map(group.workers.map((entry) => [memberIdOf(entry.worker), entry]));
  const members = [...workers].map(([memberId, { client, host }]) => ({
    memberId,
    memberEpoch: EPOCH,
    clientId: client,
    clientHost: `/${host.replace(/:\d+$/, "")}`,
    subscribedTopicNames: topicPartitions.map(({ topicName }) => topicName),
    assignment: { topicPartitions },
  }));
  return {
    groupId,
    ...outcome,
    groupState: stateOf(members.length),
    groupEpoch: EPOCH,
    assignmentEpoch: EPOCH,
    assignorName: "simple",
    members,
    ...request.includeAuthorizedOperations &&
      { authorizedOperations: groupOperations(context.peer, topicsIn(group.lanes)) },
  };
}

async function offsetsOf(
  host: GroupsHost,
  { groupId, topics }: KafkaRequest<"DescribeShareGroupOffsets">["groups"][number],
  context: RequestContext,
): Promise<KafkaResponse<"DescribeShareGroupOffsets">["groups"][number]> {
  const [outcome, group] = await outcomeAndResultOf(
    () => requireShareGroup(host, groupId, context),
    null,
  );
  // As in Kafka, a group that does not exist has no offsets.
  if (group === null && outcome.errorCode !== kafkaError.groupIdNotFound) {
    return { groupId, topics: [], ...outcome };
  }
  const sharePartitions = group?.lanes ?? [];
  const requested = await withIds(host, topics ?? partitionsOf({ lanes: sharePartitions }));
  const found = requested.map((topicWithIds) => ({
    ...topicWithIds,
    partitions: topicWithIds.partitions.map((partitionIndex) => {
      const sharePartition = sharePartitions.find(({ topic, partition }) =>
        topic === topicWithIds.topicName && partition === partitionIndex
      );
      // `first` is the offset before which all messages are finished. `open` is the number of
      // unfinished messages. Both are reported as -1 if the group has not consumed from the
      // partition yet.
      const { first: startOffset, open: lag } = sharePartition ?? { first: -1, open: -1 };
      return {
        partitionIndex,
        startOffset,
        lag,
        leaderEpoch: NO_EPOCH,
        errorCode: kafkaError.none,
      };
    }),
  }));
  return { groupId, topics: found, errorCode: kafkaError.none };
}

/**
 * Returns the group's partitions by topic, in the sorted order in which the coordinator lists them.
 */
function partitionsOf(
  { lanes: sharePartitions }: Pick<DescribedWork, "lanes">,
): { topicName: string; partitions: number[] }[] {
  return [...Map.groupBy(sharePartitions, ({ topic }) => topic)].map(([topicName, entries]) => ({
    topicName,
    partitions: entries.map(({ partition }) => partition),
  }));
}

async function withIds<Topic extends { readonly topicName: string }>(
  { topicIds }: GroupsHost,
  topics: readonly Topic[],
): Promise<(Topic & { readonly topicId: string })[]> {
  const ids = await topicIds.idsOf(topics.map(({ topicName }) => topicName));
  return topics.map((topic) => ({ ...topic, topicId: ids.get(topic.topicName) ?? NO_UUID }));
}

const UNKNOWN_PARTITION = {
  errorCode: kafkaError.unknownTopicOrPartition,
  errorMessage: "Cannot change the offsets: the topic or the partition does not exist",
};

function alterHandler(host: GroupsHost): Handler<"AlterShareGroupOffsets"> {
  return async ({ groupId, topics }, context) => {
    const [outcome, responses] = await outcomeAndResultOf(async () => {
      const group = requireName(groupId);
      const names = topics.map(({ topicName }) => topicName);
      if (!mayConsume(context, names)) throw permissionError(groupId);
      const raftGroups = await host.topicIds.raftGroupsOf(names);
      const partitionRefs = topics.flatMap(({ topicName: topic, partitions }) =>
        partitions.flatMap(({ partitionIndex: partition, startOffset: offset }) => {
          const raftGroupId = raftGroups.get(topic)?.[partition];
          // A negative offset makes the group start as a new group does.
          const start = offset < 0 ? null : offset;
          return raftGroupId === undefined
            ? []
            : [{ topic, partition, raftGroupId, offset: start }];
        })
      );
      const existing = await describeWork(coordinatorAccessFor(host, context.peer), group);
      if (existing === null) await requireUnusedName(host, groupId);
      // The offsets of a group may be set before its first member joins.
      if (existing === null && partitionRefs.length > 0) {
        await changeShareGroup(host, groupId, [], context.peer.received);
      }
      if (existing !== null || partitionRefs.length > 0) {
        await reset(host, groupId, partitionRefs, context);
      }
      return (await withIds(host, topics)).map(({ partitions, ...topic }) => ({
        ...topic,
        partitions: partitions.map(({ partitionIndex }) =>
          raftGroups.get(topic.topicName)?.[partitionIndex] === undefined
            ? { partitionIndex, ...UNKNOWN_PARTITION }
            : { partitionIndex, errorCode: kafkaError.none }
        ),
      }));
    }, []);
    return { ...outcome, responses };
  };
}

async function requireUnusedName(host: GroupsHost, groupId: string): Promise<void> {
  const view = await readGroupView(host, requireName(groupId));
  if (view === null || view.state === "dead") return;
  const message = `Cannot reset share group ${groupId}: it is a consumer group`;
  throw new KafkaRefusal(kafkaError.groupIdNotFound, message);
}

function deleteHandler(host: GroupsHost): Handler<"DeleteShareGroupOffsets"> {
  return async ({ groupId, topics }, context) => {
    const [outcome, responses] = await outcomeAndResultOf(async () => {
      const { lanes: sharePartitions } = await requireShareGroup(host, groupId, context);
      const raftGroups = await host.topicIds.raftGroupsOf(topics.map(({ topicName }) => topicName));
      const partitionRefs = sharePartitions.flatMap(({ topic, partition }) => {
        const raftGroupId = raftGroups.get(topic)?.[partition];
        return raftGroupId === undefined ? [] : [{ topic, partition, raftGroupId, offset: null }];
      });
      await reset(host, groupId, partitionRefs, context);
      const deleted = new Set(topicsIn(partitionRefs));
      const errorMessage = "Cannot delete the offsets: the group has none in this topic";
      return (await withIds(host, topics)).map((topic) =>
        deleted.has(topic.topicName)
          ? { ...topic, errorCode: kafkaError.none }
          : { ...topic, ...UNKNOWN_PARTITION, errorMessage, topicId: NO_UUID }
      );
    }, []);
    return { ...outcome, responses };
  };
}

/**
 * Sets the start offsets of a group that has no members. A null `offset` removes the group's state
 * for that partition.
 */
async function reset(
  host: GroupsHost,
  groupId: string,
  partitionRefs: RequestOf<typeof resetWorkMethod>["partitionRefs"],
  context: RequestContext,
): Promise<void> {
  const { workers } = await requireShareGroup(host, groupId, context);
  if (workers.length > 0) {
    const message = `Cannot reset share group ${groupId}: stop its members first`;
    throw new KafkaRefusal(kafkaError.nonEmptyGroup, message);
  }
  await resetWork(coordinatorAccessFor(host, context.peer), requireName(groupId), partitionRefs);
}

/** Deletes a share group and returns an error code, or null if no share group has that name. */
async function deleteGroup(
  host: GroupsHost,
  groupId: string,
  context: RequestContext,
): Promise<number | null> {
  try {
    const { workers } = await requireShareGroup(host, groupId, context);
    if (workers.length > 0) return kafkaError.nonEmptyGroup;
    await ensureWorkDeleted(coordinatorAccessFor(host, context.peer), storedGroupName(groupId)!);
    return kafkaError.none;
  } catch (thrown) {
    const code = kafkaErrorOf(thrown);
    return code === kafkaError.groupIdNotFound || code === kafkaError.invalidGroupId ? null : code;
  }
}

/**
 * Returns the description of a share group. Throws if it does not exist, or if the client may not
 * consume all topics of the group.
 */
async function requireShareGroup(
  host: GroupsHost,
  groupId: string,
  context: RequestContext,
): Promise<DescribedWork> {
  const found = await describeWork(coordinatorAccessFor(host, context.peer), requireName(groupId));
  if (found === null) {
    const message = `Cannot find share group ${groupId}: it does not exist`;
    throw new KafkaRefusal(kafkaError.groupIdNotFound, message);
  }
  // The coordinator also answers a user who may only inspect the topics.
  if (!mayConsume(context, found.lanes.map(({ topic }) => topic))) throw permissionError(groupId);
  return found;
}

function permissionError(groupId: string): KafkaRefusal {
  const message =
    `Cannot use share group ${groupId}: the user does not have permission to consume all its ` +
    "topics";
  return new KafkaRefusal(kafkaError.topicAuthorizationFailed, message);
}
