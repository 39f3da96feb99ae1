/** Reads the committed offsets of consumer groups. */

import { toTrilogError } from "../../../base/errors.ts";
import { isValidName } from "../../../base/limits.ts";
import type { PartitionPin } from "../../client/access.ts";
import { storedGroupName } from "../../protocol/group_names.ts";
import { keptOffsetMethod } from "../../protocol/mod.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError } from "../error_codes.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { forPartitions, forParts } from "../parts.ts";
import { underNames } from "../topic_ids.ts";
import { type GroupsHost, mayConsume, REQUEST_MS, viewOf } from "./host.ts";
import { forRequest, IDS_FROM, partitionError, type Partitions } from "./offsets.ts";

const NO_OFFSET = -1;
/** From this version on a client asks for the offsets of several groups at once. */
const SEVERAL_FROM = 8;

type Request = KafkaRequest<"OffsetFetch">["groups"][number];
type WantedTopic = Pick<NonNullable<Request["topics"]>[number], "name" | "partitionIndexes">;

interface FoundTopic {
  readonly name: string;
  readonly partitions: readonly FetchedPartition[];
}

type FetchedPartition = NonNullable<
  KafkaResponse<"OffsetFetch">["topics"]
>[number]["partitions"][number];

interface Found {
  readonly errorCode: number;
  readonly topics: readonly FoundTopic[];
}

export function offsetFetchHandler(host: GroupsHost): Handler<"OffsetFetch"> {
  return async ({ groupId, topics, groups, requireStable }, asked) => {
    const context = { ...asked, requireStable };
    const { version, peer: { signal } } = asked;
    if (version < SEVERAL_FROM) return await offsetsOf(host, groupId, topics, context);
    // Each is answered once: it may have offsets in every partition that there is.
    const wanted = [...new Map(groups.map((group) => [group.groupId, group])).values()];
    const found = await forParts(host.clock, wanted, async (group) => {
      const { groupId, topics } = group;
      const answer = version < IDS_FROM
        ? await offsetsOf(host, groupId, topics, context)
        : await offsetsById(host, group, context);
      return { groupId, ...answer };
    }, signal);
    return { groups: found };
  };
}

interface FetchContext extends RequestContext {
  /** An offset that an open transaction may have moved on is not to be told. */
  readonly requireStable: boolean;
}

/** The same for topics that are named by their ids. */
async function offsetsById(
  host: GroupsHost,
  { groupId, topics }: Request,
  context: FetchContext,
): Promise<Found> {
  if (topics === null) {
    const { errorCode, topics: found } = await offsetsOf(host, groupId, null, context);
    const ids = await host.topicIds.idsOf(found.map(({ name }) => name));
    // One that was deleted in between has no offsets either.
    const existing = found.filter(({ name }) => ids.has(name));
    return { errorCode, topics: existing.map((one) => ({ ...one, topicId: ids.get(one.name)! })) };
  }
  let errorCode: number = kafkaError.none;
  const answer = async (named: readonly WantedTopic[]) => {
    const found = await offsetsOf(host, groupId, named, context);
    ({ errorCode } = found);
    return found.topics;
  };
  const refuse = (topic: WantedTopic) => withoutOffsets(topic, kafkaError.unknownTopicId);
  const found = await underNames(host.topicIds, topics, answer, refuse);
  return { errorCode, topics: found };
}

/** The offsets of one group; `wanted`: null for all that it has. */
async function offsetsOf(
  host: GroupsHost,
  group: string,
  wanted: readonly WantedTopic[] | null,
  context: FetchContext,
): Promise<Found> {
  const groupId = storedGroupName(group) ?? "";
  const view = isValidName(groupId) ? await viewOf(host, groupId) : undefined;
  const errorCode = view === undefined
    ? kafkaError.invalidGroupId
    : view === null
    ? kafkaError.coordinatorLoadInProgress
    : kafkaError.none;
  const known = view?.topics.filter((topic) => mayConsume(context, [topic])) ?? [];
  const topics = wanted ?? await allPartitions(host, known);
  if (!view || view.state === "dead") {
    return { errorCode, topics: topics.map((topic) => withoutOffsets(topic, errorCode)) };
  }
  // From now on no member of an earlier generation moves what this one begins with.
  const isActive = view.members.length > 0 && view.protocolType !== "trilog";
  const generation = isActive ? view.generation : null;
  const request = { group: groupId, born: view.born, generation };
  const queue = forRequest(host.queue);
  const named = topics.map(({ name, partitionIndexes: partitions }) => ({ name, partitions }));
  // This broker may still route to a deleted topic of the same name. With that topic's offset and leader
  // epoch a client would skip messages, and Java would ignore the new topic's lower epoch for ever.
  const raftGroups = await host.topicIds.raftGroupsOf(named.map(({ name }) => name)).catch(() =>
    null
  );
  const found = await forPartitions(host.clock, named, async (index, { name }) => {
    if (!mayConsume(context, [name])) return noOffset(index, kafkaError.topicAuthorizationFailed);
    const pin = { groupId: raftGroups?.get(name)?.[index] ?? null };
    return await readOne(queue, name, index, pin, request, context);
  }, context.peer.signal);
  // Clients ask again where the group says so; the same word of a partition ends their programs.
  const { coordinatorLoadInProgress: later } = kafkaError;
  const isLoading = found.some(({ partitions }) =>
    partitions.some((one) => one.errorCode === later)
  );
  if (isLoading) return { errorCode: later, topics: found };
  if (wanted !== null) return { errorCode, topics: found };
  const kept = found.map(({ name, partitions }) => ({
    name,
    partitions: partitions.filter(({ committedOffset }) => committedOffset !== NO_OFFSET),
  }));
  return { errorCode, topics: kept.filter(({ partitions }) => partitions.length > 0) };
}

function noOffset(partitionIndex: number, errorCode: number): FetchedPartition {
  return { partitionIndex, committedOffset: NO_OFFSET, metadata: "", errorCode };
}

function withoutOffsets({ name, partitionIndexes }: WantedTopic, errorCode: number): FoundTopic {
  return { name, partitions: partitionIndexes.map((index) => noOffset(index, errorCode)) };
}

async function readOne(
  queue: Partitions,
  topic: string,
  partitionIndex: number,
  pin: PartitionPin,
  request: { readonly group: string; readonly born: number; readonly generation: number | null },
  { requireStable }: FetchContext,
): Promise<FetchedPartition> {
  try {
    const bounds = { deadlineMs: REQUEST_MS, group: request.group, pin };
    const { offset, metadata, undecided, leaderEpoch } = await queue
      .partitionRequest(topic, partitionIndex, keptOffsetMethod, request, bounds);
    if (undecided && requireStable) {
      return noOffset(partitionIndex, kafkaError.unstableOffsetCommit);
    }
    if (offset === null) return noOffset(partitionIndex, kafkaError.none);
    return {
      partitionIndex,
      committedOffset: offset,
      committedLeaderEpoch: leaderEpoch ?? -1,
      // Kafka returns empty metadata where there was none.
      metadata: metadata ?? "",
      errorCode: kafkaError.none,
    };
  } catch (thrown) {
    const isReplaced = toTrilogError(thrown).code === "topic_replaced";
    const errorCode = isReplaced ? kafkaError.coordinatorLoadInProgress : partitionError(thrown);
    // Where there is no partition there is no offset either.
    const isMissing = errorCode === kafkaError.unknownTopicOrPartition;
    return noOffset(partitionIndex, isMissing ? kafkaError.none : errorCode);
  }
}

async function allPartitions(host: GroupsHost, topics: readonly string[]) {
  return await forParts(host.clock, topics, async (name) => {
    const { partitions } = await host.queue.topic(name);
    return { name, partitionIndexes: partitions.map(({ partition }) => partition) };
  });
}
