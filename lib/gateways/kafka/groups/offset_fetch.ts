/** This module handles OffsetFetch, which returns the committed offsets of consumer groups. */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { isValidName } from "../../../base/limits.ts";
import type { PartitionPin } from "../../../client/connection/access.ts";
import { storedOffsetsGroupName } from "../../../protocol/groups/group_names.ts";
import { type KafkaGroupView, storedOffsetMethod } from "../../../protocol/mod.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { mapInSlices, mapPartitions } from "../time_slicing.ts";
import { withTopicNames } from "../cluster/topic_ids.ts";
import type { ConsumerMembers } from "./consumers.ts";
import {
  type GroupsHost,
  isClassic,
  isServerAssigned,
  mayConsume,
  readGroupView,
  REQUEST_TIMEOUT_MS,
} from "./host.ts";
import {
  partitionError,
  type Partitions,
  TOPIC_IDS_MIN_VERSION,
  withFailFastTimeout,
} from "./offsets.ts";

const NO_OFFSET = -1;
/** The first version of OffsetFetch that can request several groups at once (KIP-709). */
const MULTI_GROUP_MIN_VERSION = 8;

type Request = KafkaRequest<"OffsetFetch">["groups"][number];
type RequestedTopic = Pick<NonNullable<Request["topics"]>[number], "name" | "partitionIndexes">;

interface FetchHost extends GroupsHost {
  readonly consumers: ConsumerMembers;
}

interface TopicOffsets {
  readonly name: string;
  readonly partitions: readonly FetchedPartition[];
}

type FetchedPartition = NonNullable<
  KafkaResponse<"OffsetFetch">["topics"]
>[number]["partitions"][number];

interface GroupOffsets {
  readonly errorCode: number;
  readonly topics: readonly TopicOffsets[];
}

export function offsetFetchHandler(host: FetchHost): Handler<"OffsetFetch"> {
  return async ({ groupId, topics, groups, requireStable }, requestContext) => {
    const context = { ...requestContext, requireStable, memberId: null, memberEpoch: -1 };
    const { version, peer: { signal } } = requestContext;
    if (version < MULTI_GROUP_MIN_VERSION) return await offsetsOf(host, groupId, topics, context);
    // Duplicates are removed, because a group may have offsets in every partition of the cluster.
    const requested = [...new Map(groups.map((group) => [group.groupId, group])).values()];
    const found = await mapInSlices(host.clock, requested, async (group) => {
      const { groupId, topics, memberId, memberEpoch } = group;
      const memberContext = { ...context, memberId, memberEpoch };
      const found = version < TOPIC_IDS_MIN_VERSION
        ? await offsetsOf(host, groupId, topics, memberContext)
        : await offsetsById(host, group, memberContext);
      const { errorCode } = found;
      return { groupId, errorCode, topics: errorCode === kafkaError.none ? found.topics : [] };
    }, signal);
    return { groups: found };
  };
}

interface FetchContext extends RequestContext, Pick<Request, "memberId" | "memberEpoch"> {
  /** Whether to withhold an offset that an open transaction may change (KIP-447). */
  readonly requireStable: boolean;
}

/** Returns the offsets of one group, for request versions that identify topics by id. */
async function offsetsById(
  host: FetchHost,
  { groupId, topics }: Request,
  context: FetchContext,
): Promise<GroupOffsets> {
  if (topics === null) {
    const { errorCode, topics: found } = await offsetsOf(host, groupId, null, context);
    const ids = await host.topicIds.idsOf(found.map(({ name }) => name));
    // A topic that was deleted in the meantime has no offsets.
    const existing = found.filter(({ name }) => ids.has(name));
    return {
      errorCode,
      topics: existing.map((entry) => ({ ...entry, topicId: ids.get(entry.name)! })),
    };
  }
  let errorCode: number = kafkaError.none;
  const groupOffsets = async (namedTopics: readonly RequestedTopic[]) => {
    const found = await offsetsOf(host, groupId, namedTopics, context);
    ({ errorCode } = found);
    return found.topics;
  };
  const refuse = (topic: RequestedTopic) => withoutOffsets(topic, kafkaError.unknownTopicId);
  const found = await withTopicNames(host.topicIds, topics, groupOffsets, refuse);
  return { errorCode, topics: found };
}

/**
 * Returns the offsets of one group. If `requested` is null, returns all offsets that the group has.
 */
async function offsetsOf(
  host: FetchHost,
  group: string,
  requested: readonly RequestedTopic[] | null,
  context: FetchContext,
): Promise<GroupOffsets> {
  const groupId = storedOffsetsGroupName(group) ?? "";
  const view = isValidName(groupId) ? await readGroupView(host, groupId) : undefined;
  const errorCode = view === undefined
    ? kafkaError.invalidGroupId
    : view === null
    ? kafkaError.coordinatorLoadInProgress
    : memberError(host, view, context);
  const allowedTopics = view?.topics.filter((topic) => mayConsume(context, [topic])) ?? [];
  const topics = requested ?? await allPartitions(host, allowedTopics);
  if (!view || view.state === "dead" || errorCode !== kafkaError.none) {
    return { errorCode, topics: topics.map((topic) => withoutOffsets(topic, errorCode)) };
  }
  // Each partition stores the offsets that groups commit for it. Passing the current generation to
  // a partition fences all earlier generations. Members of those generations can then no longer
  // change the offset at which the requesting consumer starts. `born` distinguishes the group from
  // a deleted group of the same name.
  const generation = isClassic(view) ? view.generation : null;
  const request = { group: groupId, born: view.born, generation };
  const client = withFailFastTimeout(host.client);
  const namedTopics = topics.map(({ name, partitionIndexes: partitions }) => ({
    name,
    partitions,
  }));
  // Each read is pinned to the partition's current Raft group, because this broker may otherwise
  // send the read to a deleted topic of the same name. With that topic's offset and leader epoch, a
  // client would skip messages, and the Java client would ignore the new topic's lower epoch
  // forever.
  const raftGroups = await host.topicIds.raftGroupsOf(namedTopics.map(({ name }) => name)).catch(
    ignoreBecause("offsets can be read without the managers", null),
  );
  const found = await mapPartitions(host.clock, namedTopics, async (index, { name }) => {
    if (!mayConsume(context, [name])) return noOffset(index, kafkaError.topicAuthorizationFailed);
    const pin = { raftGroupId: raftGroups?.get(name)?.[index] ?? null };
    return await readOffset(client, name, index, pin, request, context);
  }, context.peer.signal);
  // Clients retry if this error code is reported for the whole group, but treat the same code as
  // fatal if it is reported for a partition.
  const { coordinatorLoadInProgress: retryCode } = kafkaError;
  const isLoading = found.some(({ partitions }) =>
    partitions.some((entry) => entry.errorCode === retryCode)
  );
  if (isLoading) return { errorCode: retryCode, topics: found };
  if (requested !== null) return { errorCode, topics: found };
  const committed = found.map(({ name, partitions }) => ({
    name,
    partitions: partitions.filter(({ committedOffset, errorCode }) =>
      committedOffset !== NO_OFFSET || errorCode !== kafkaError.none
    ),
  }));
  return { errorCode, topics: committed.filter(({ partitions }) => partitions.length > 0) };
}

/** Checks the member id and the epoch that a KIP-848 consumer sends. Tools send neither. */
function memberError(
  { consumers }: FetchHost,
  view: KafkaGroupView,
  { memberId, memberEpoch }: FetchContext,
): number {
  if (!isServerAssigned(view) || (memberId === null && memberEpoch < 0)) return kafkaError.none;
  if (!view.members.some(({ id }) => id === memberId)) return kafkaError.unknownMemberId;
  const lastEpoch = consumers.epochOf(view.name, memberId!) ?? 0;
  const isCurrent = memberEpoch >= lastEpoch && memberEpoch <= view.generation;
  return isCurrent ? kafkaError.none : kafkaError.staleMemberEpoch;
}

function noOffset(partitionIndex: number, errorCode: number): FetchedPartition {
  return { partitionIndex, committedOffset: NO_OFFSET, metadata: "", errorCode };
}

function withoutOffsets(
  { name, partitionIndexes }: RequestedTopic,
  errorCode: number,
): TopicOffsets {
  return { name, partitions: partitionIndexes.map((index) => noOffset(index, errorCode)) };
}

async function readOffset(
  client: Partitions,
  topic: string,
  partitionIndex: number,
  pin: PartitionPin,
  request: { readonly group: string; readonly born: number; readonly generation: number | null },
  { requireStable }: FetchContext,
): Promise<FetchedPartition> {
  try {
    const bounds = { deadlineMs: REQUEST_TIMEOUT_MS, group: request.group, pin };
    const { offset, metadata, undecided, leaderEpoch } = await client
      .partitionRequest(topic, partitionIndex, storedOffsetMethod, request, bounds);
    if (undecided && requireStable) {
      return noOffset(partitionIndex, kafkaError.unstableOffsetCommit);
    }
    if (offset === null) return noOffset(partitionIndex, kafkaError.none);
    return {
      partitionIndex,
      committedOffset: offset,
      committedLeaderEpoch: leaderEpoch ?? -1,
      // Kafka returns an empty string if no metadata was committed.
      metadata: metadata ?? "",
      errorCode: kafkaError.none,
    };
  } catch (thrown) {
    // The topic or the group's generation has changed since it was read.
    const isOutdated = ["topic_replaced", "fenced"].includes(toTrilogError(thrown).code);
    const errorCode = isOutdated ? kafkaError.coordinatorLoadInProgress : partitionError(thrown);
    // A partition that does not exist is reported as having no offset.
    const isMissing = errorCode === kafkaError.unknownTopicOrPartition;
    return noOffset(partitionIndex, isMissing ? kafkaError.none : errorCode);
  }
}

async function allPartitions(host: GroupsHost, topics: readonly string[]) {
  return await mapInSlices(host.clock, topics, async (name) => {
    const { partitions } = await host.client.topic(name).catch((thrown) => {
      // The coordinator may not know yet that the topic was deleted.
      if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
      return { partitions: [] };
    });
    return { name, partitionIndexes: partitions.map(({ partition }) => partition) };
  });
}
