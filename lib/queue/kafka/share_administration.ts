/**
 * What tools ask of share groups: which there are, who works in them, how far they are, and to begin
 * anew. The homes of work groups answer; any broker passes it on.
 */

import {
  deleteWork,
  type DescribedWork,
  describeWork,
  resetWork,
  workGroups,
} from "../client/work_groups.ts";
import { shownGroupName, storedGroupName } from "../protocol/group_names.ts";
import type { RequestOf, resetWorkMethod } from "../protocol/mod.ts";
import type { Handler, Handlers, RequestContext } from "./dispatcher.ts";
import { kafkaError, kafkaErrorOf, KafkaRefusal } from "./error_codes.ts";
import { type GroupsHost, homesFor, mayConsume } from "./groups/host.ts";
import { listedBy, passes } from "./groups/mod.ts";
import { NO_EPOCH } from "./leader_epochs.ts";
import type { KafkaRequest, KafkaResponse } from "./messages/mod.ts";
import { outcomeOf, resultOf } from "./outcomes.ts";
import { NO_UUID } from "./schema.ts";
import { changeShareGroup, requireName } from "./share_settings.ts";

/** The epoch that descriptions show: every member has every partition, so the group never rebalances. */
const EPOCH = 1;

export function shareAdministrationHandlers(host: GroupsHost): Handlers {
  return {
    ShareGroupDescribe: async ({ groupIds }, context) => ({
      groups: await Promise.all(groupIds.map((groupId) => describe(host, groupId, context))),
    }),
    DescribeShareGroupOffsets: async ({ groups }, context) => ({
      groups: await Promise.all(groups.map((group) => offsetsOf(host, group, context))),
    }),
    AlterShareGroupOffsets: alterHandler(host),
    DeleteShareGroupOffsets: deleteHandler(host),
  };
}

/** `ListGroups` and `DeleteGroups` for share groups as well. */
export function withShareGroups(host: GroupsHost, handlers: Handlers): Handlers {
  const { ListGroups: list, DeleteGroups: remove } = handlers;
  return {
    ...handlers,
    ListGroups: async (request, context) => {
      const others = await list!(request, context);
      if (others === null) return null;
      return {
        ...others,
        groups: [...others.groups, ...await shareGroups(host, request, context)],
      };
    },
    DeleteGroups: async ({ groupsNames }, context) => {
      const codes = await Promise.all(groupsNames.map((name) => deleteGroup(host, name, context)));
      const isOther = (_: string, at: number) => codes[at] === null;
      const others = await remove!({ groupsNames: groupsNames.filter(isOther) }, context);
      if (others === null) return null;
      const own = groupsNames.flatMap((groupId, at) => {
        const errorCode = codes[at];
        return errorCode === null ? [] : [{ groupId, errorCode }];
      });
      return { results: [...others.results, ...own] };
    },
  };
}

async function shareGroups(
  host: GroupsHost,
  { statesFilter, typesFilter }: KafkaRequest<"ListGroups">,
  { peer }: RequestContext,
): Promise<KafkaResponse<"ListGroups">["groups"]> {
  if (!passes(typesFilter, "share")) return [];
  const { self, alive } = await host.nodes();
  return (await workGroups(homesFor(host, peer)))
    .filter(({ group }) => listedBy(group, alive)?.nodeId === self.nodeId)
    .map(({ group, workers }) => ({
      groupId: shownGroupName(group),
      protocolType: "share",
      groupState: stateOf(workers),
      groupType: "share",
    }))
    .filter(({ groupState }) => passes(statesFilter, groupState));
}

function stateOf(workers: number): string {
  return workers > 0 ? "Stable" : "Empty";
}

async function describe(
  host: GroupsHost,
  groupId: string,
  context: RequestContext,
): Promise<KafkaResponse<"ShareGroupDescribe">["groups"][number]> {
  const common = { groupId, groupEpoch: EPOCH, assignmentEpoch: EPOCH, assignorName: "simple" };
  const [outcome, group] = await resultOf(() => present(host, groupId, context), null);
  if (group === null) return { ...common, ...outcome, groupState: "", members: [] };
  const topicPartitions = await withIds(host, partitionsOf(group));
  const members = group.workers.map(({ worker, client, host }) => ({
    memberId: worker,
    memberEpoch: EPOCH,
    clientId: client,
    clientHost: `/${host.replace(/:\d+$/, "")}`,
    subscribedTopicNames: topicPartitions.map(({ topicName }) => topicName),
    assignment: { topicPartitions },
  }));
  return { ...common, ...outcome, groupState: stateOf(members.length), members };
}

async function offsetsOf(
  host: GroupsHost,
  { groupId, topics }: KafkaRequest<"DescribeShareGroupOffsets">["groups"][number],
  context: RequestContext,
): Promise<KafkaResponse<"DescribeShareGroupOffsets">["groups"][number]> {
  const [outcome, group] = await resultOf(() => present(host, groupId, context), null);
  if (group === null) return { groupId, topics: [], ...outcome };
  const wanted = await withIds(host, topics ?? partitionsOf(group));
  const found = wanted.map((named) => ({
    ...named,
    partitions: named.partitions.map((partitionIndex) => {
      const lane = group.lanes.find(({ topic, partition }) =>
        topic === named.topicName && partition === partitionIndex
      );
      // -1: the group has not come there yet.
      const { first: startOffset, open: lag } = lane ?? { first: -1, open: -1 };
      return {
        partitionIndex,
        startOffset,
        lag,
        leaderEpoch: NO_EPOCH,
        errorCode: kafkaError.none,
      };
    }),
  }));
  return { groupId, topics: found, ...outcome };
}

/** In the order of the lanes, which are sorted. */
function partitionsOf({ lanes }: DescribedWork): { topicName: string; partitions: number[] }[] {
  return [...Map.groupBy(lanes, ({ topic }) => topic)].map(([topicName, ofTopic]) => ({
    topicName,
    partitions: ofTopic.map(({ partition }) => partition),
  }));
}

async function withIds<Topic extends { readonly topicName: string }>(
  { topicIds }: GroupsHost,
  topics: readonly Topic[],
): Promise<(Topic & { readonly topicId: string })[]> {
  const ids = await topicIds.idsOf(topics.map(({ topicName }) => topicName));
  return topics.map((topic) => ({ ...topic, topicId: ids.get(topic.topicName) ?? NO_UUID }));
}

function alterHandler(host: GroupsHost): Handler<"AlterShareGroupOffsets"> {
  return async ({ groupId, topics }, context) => {
    const named = await withIds(host, topics);
    const wanted = topics.flatMap(({ topicName: topic, partitions }) =>
      partitions.map((one) => ({ topic, partition: one.partitionIndex, offset: one.startOffset }))
    );
    const outcome = await outcomeOf(async () => {
      if (!mayConsume(context, topics.map(({ topicName }) => topicName))) throw noRight(groupId);
      // A group may be given its offsets before its first member comes.
      if (named.some(({ topicId }) => topicId !== NO_UUID)) {
        await changeShareGroup(host, groupId, []);
      }
      await reset(host, groupId, wanted, context);
    });
    const responses = named.map(({ partitions, ...topic }) => ({
      ...topic,
      partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...outcome })),
    }));
    return { ...outcome, responses };
  };
}

function deleteHandler(host: GroupsHost): Handler<"DeleteShareGroupOffsets"> {
  return async ({ groupId, topics }, context) => {
    const named = await withIds(host, topics);
    const outcome = await outcomeOf(async () => {
      const { lanes } = await present(host, groupId, context);
      const names = new Set(topics.map(({ topicName }) => topicName));
      const known = lanes.filter(({ topic }) => names.has(topic))
        .map(({ topic, partition }) => ({ topic, partition, offset: null }));
      await reset(host, groupId, known, context);
    });
    return { ...outcome, responses: named.map((topic) => ({ ...topic, ...outcome })) };
  };
}

/** `offset`: null where the group is to forget the partition. */
async function reset(
  host: GroupsHost,
  groupId: string,
  wanted: readonly Omit<RequestOf<typeof resetWorkMethod>["places"][number], "groupId">[],
  context: RequestContext,
): Promise<void> {
  const { workers } = await present(host, groupId, context);
  if (workers.length > 0) {
    const message = `Cannot reset share group ${groupId}: stop its members first`;
    throw new KafkaRefusal(kafkaError.nonEmptyGroup, message);
  }
  const places = await Promise.all(wanted.map(async (place) => {
    const { partitions } = await host.queue.topic(place.topic);
    const known = partitions.find(({ partition }) => partition === place.partition);
    if (known !== undefined) return { ...place, groupId: known.groupId };
    const message = `Cannot reset group ${groupId}: ${place.topic} has no such partition`;
    throw new KafkaRefusal(kafkaError.unknownTopicOrPartition, message);
  }));
  await resetWork(homesFor(host, context.peer), storedGroupName(groupId)!, places);
}

/** The code of a deletion; null: it is no share group. */
async function deleteGroup(
  host: GroupsHost,
  groupId: string,
  context: RequestContext,
): Promise<number | null> {
  try {
    const { workers } = await present(host, groupId, context);
    if (workers.length > 0) return kafkaError.nonEmptyGroup;
    await deleteWork(homesFor(host, context.peer), storedGroupName(groupId)!);
    return kafkaError.none;
  } catch (thrown) {
    const code = kafkaErrorOf(thrown);
    return code === kafkaError.groupIdNotFound || code === kafkaError.invalidGroupId ? null : code;
  }
}

/** The group, where the client may consume all that it works on. */
async function present(
  host: GroupsHost,
  groupId: string,
  context: RequestContext,
): Promise<DescribedWork> {
  const found = await describeWork(homesFor(host, context.peer), requireName(groupId));
  if (found === null) {
    const message = `Cannot find share group ${groupId}: there is none of that name`;
    throw new KafkaRefusal(kafkaError.groupIdNotFound, message);
  }
  // A coordinator of an earlier release has not checked this.
  if (!mayConsume(context, found.lanes.map(({ topic }) => topic))) throw noRight(groupId);
  return found;
}

function noRight(groupId: string): KafkaRefusal {
  const message = `Cannot use share group ${groupId}: you may not consume all its topics`;
  return new KafkaRefusal(kafkaError.topicAuthorizationFailed, message);
}
