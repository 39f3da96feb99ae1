/**
 * PURE. This module builds the descriptions of consumer groups that are returned to native clients
 * and to Kafka clients. In all of them, `born` is the generation in which the group was created.
 */

import { limits } from "../../../base/limits.ts";
import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import { NATIVE_PROTOCOL_TYPE } from "../../../protocol/groups/kafka_groups.ts";
import type {
  AssignedPartition,
  GroupAssignment,
  GroupDescription,
  GroupSummary,
  KafkaGroupView,
  OwnedPartitionDescription,
} from "../../../protocol/mod.ts";
import { byTopicPartition } from "../../../protocol/metadata.ts";
import {
  type ConsumerGroup,
  type GroupPartition,
  type KafkaGroup,
  metadataOf,
} from "./group_records.ts";
import { assignedPartitions, subscribedTopics } from "../../../protocol/groups/kafka_assignment.ts";
import type { GroupsView } from "./group_state.ts";
import { sortedValues } from "../state.ts";

/** Returns the partitions that one member may consume. */
export function assignmentView(
  state: GroupsView,
  group: ConsumerGroup,
  member: string,
): GroupAssignment {
  const owned = group.partitions.filter(({ owner }) => owner === member);
  return {
    generation: group.generation,
    partitions: owned.flatMap((partition): AssignedPartition[] => {
      const { raftGroupId, generation, target } = partition;
      const topicPartition = topicPartitionOf(state, partition);
      if (topicPartition === null) return [];
      const { born } = group;
      const isAdded =
        state.isAddedPartition?.(group.name, topicPartition.topic, topicPartition.partition) ??
          false;
      return [{
        raftGroupId,
        generation,
        born,
        ...topicPartition,
        revoked: target !== member,
        isAdded,
      }];
    }),
    pending: group.partitions.filter(({ owner, target }) => target === member && owner !== member)
      .length,
  };
}

export function groupSummaries(state: GroupsView): GroupSummary[] {
  return sortedValues(state.groups).map((group) => summaryView(state, group));
}

/** The age of a member's last heartbeat, and the address that it came from. */
type LastHeartbeat = Pick<GroupDescription["members"][number], "lastHeardMs" | "host">;

/**
 * Describes a group and its members. `lastHeartbeatOf` returns the coordinator's record of a member's last
 * heartbeat.
 */
export function descriptionView(
  state: GroupsView,
  group: ConsumerGroup,
  lastHeartbeatOf: (member: string) => LastHeartbeat,
): GroupDescription {
  const kafka = state.kafkaGroups.get(group.name);
  if (kafka?.members.length) return kafkaDescription(state, group, kafka, lastHeartbeatOf);
  return {
    group: summaryView(state, group),
    members: group.members.map(({ id, client, topics, sessionTimeoutMs, instance }) => ({
      id,
      client,
      topics,
      sessionTimeoutMs,
      instance,
      ...lastHeartbeatOf(id),
    })),
    partitions: group.partitions.flatMap((partition): OwnedPartitionDescription[] => {
      const { owner, generation, target } = partition;
      const topicPartition = topicPartitionOf(state, partition);
      return topicPartition === null ? [] : [{ ...topicPartition, owner, generation, target }];
    }).sort(byTopicPartition),
  };
}

function kafkaDescription(
  state: GroupsView,
  group: ConsumerGroup,
  { protocolType, protocol, members }: KafkaGroup,
  lastHeartbeatOf: (member: string) => LastHeartbeat,
): GroupDescription {
  const { generation } = group;
  return {
    group: summaryView(state, group),
    members: members.map(({ joined }) => {
      const { id, client, host, instance, sessionTimeoutMs, protocols } = joined;
      const chosen = protocols.find(({ name }) => name === protocol);
      return {
        id: printable(id),
        client: printable(client),
        topics: chosen === undefined ? [] : subscribedTopics(protocolType, chosen.metadata),
        sessionTimeoutMs,
        instance: instance === null ? null : printable(instance),
        ...lastHeartbeatOf(id),
        // The host comes from the join request that a broker forwarded, because the member never
        // contacts the coordinator itself.
        host,
      };
    }).sort((left, right) => left.id < right.id ? -1 : 1),
    partitions: members.flatMap(({ joined: { id }, assignment }): OwnedPartitionDescription[] => {
      const owner = printable(id);
      return assignedPartitions(protocolType, assignment).map((topicPartition) => ({
        ...topicPartition,
        owner,
        generation,
        target: owner,
      }));
    }).sort(byTopicPartition),
  };
}

/**
 * Replaces special characters and limits the length, because Kafka clients may use arbitrary ids.
 */
function printable(text: string): string {
  return text.replace(/[^A-Za-z0-9._-]/g, "_").slice(0, limits.nameCharacters);
}

function summaryView(state: GroupsView, group: ConsumerGroup): GroupSummary {
  const { name, strategy, born, generation, members, partitions, topics } = group;
  const moving = partitions.some(({ owner, target }) => owner !== target);
  const common = {
    name,
    born,
    generation,
    topics: topics.filter((topic) => state.topics.has(topic)),
  };
  const kafka = state.kafkaGroups.get(name);
  if (kafka === undefined || members.length > 0) {
    const counts = { members: members.length, partitions: partitions.length };
    return { ...common, ...counts, strategy, state: stateOf(members.length, !moving) };
  }
  const assigned = kafka.members.flatMap(({ assignment }) =>
    assignedPartitions(kafka.protocolType, assignment)
  );
  const counts = { members: kafka.members.length, partitions: assigned.length };
  const isStable = kafka.state === "stable";
  return { ...common, ...counts, strategy: "kafka", state: stateOf(counts.members, isStable) };
}

function stateOf(members: number, isStable: boolean): GroupSummary["state"] {
  return members === 0 ? "empty" : isStable ? "stable" : "rebalancing";
}

/**
 * Returns the topic name and the partition number of a grant (a partition that a member may
 * consume), or null if the topic was deleted.
 */
function topicPartitionOf(
  state: GroupsView,
  { raftGroupId }: GroupPartition,
): { readonly topic: string; readonly partition: number } | null {
  const partitionInTopic = state.partitionOf(raftGroupId);
  return partitionInTopic === undefined
    ? null
    : { topic: partitionInTopic.topic.name, partition: partitionInTopic.partition };
}

/**
 * Describes the named groups with their members. If `names` is null, describes all groups but omits
 * their members.
 */
export function kafkaGroupViews(
  state: GroupsView,
  names: readonly string[] | null,
): KafkaGroupView[] {
  if (names === null) {
    return sortedValues(state.groups).map((group) => ({
      ...kafkaGroupView(state, group),
      members: [],
    }));
  }
  return names.map((name) => {
    const group = state.groups.get(name);
    return group === undefined ? { ...ABSENT, name } : kafkaGroupView(state, group);
  });
}

const ABSENT: Omit<KafkaGroupView, "name"> = {
  state: "dead",
  born: 0,
  generation: 0,
  protocolType: "",
  protocol: "",
  topics: [],
  members: [],
};

function kafkaGroupView(state: GroupsView, group: ConsumerGroup): KafkaGroupView {
  const { name, born, generation, strategy } = group;
  const topics = group.topics.filter((topic) => state.topics.has(topic));
  const common = { name, born, generation, topics };
  if (group.members.length > 0) {
    const members = group.members.map(({ id, instance, client, classic }) => ({
      id,
      instance,
      client,
      host: classic?.joined.host ?? "",
      metadata: classic ? metadataOf(classic.joined, classic.protocol) : EMPTY_BYTES,
      assignment: classic?.assignment ?? EMPTY_BYTES,
    }));
    return {
      ...common,
      state: group.partitions.some(({ owner, target }) => owner !== target)
        ? "rebalancing"
        : "stable",
      protocolType: NATIVE_PROTOCOL_TYPE,
      protocol: strategy,
      members,
    };
  }
  const kafka = state.kafkaGroups.get(name);
  if (kafka === undefined || kafka.members.length === 0) {
    const protocolType = kafka?.protocolType ?? "";
    return { ...common, state: "empty", protocolType, protocol: "", members: [] };
  }
  const { protocolType, protocol } = kafka;
  return { ...common, state: kafka.state, protocolType, protocol, members: membersOf(kafka) };
}

function membersOf({ members, protocol }: KafkaGroup): KafkaGroupView["members"] {
  return members.map(({ joined: { id, instance, client, host, protocols }, assignment }) => ({
    id,
    instance,
    client,
    host,
    metadata: protocols.find(({ name }) => name === protocol)?.metadata ?? EMPTY_BYTES,
    assignment,
  }));
}
