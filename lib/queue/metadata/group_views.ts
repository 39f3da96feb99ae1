/** PURE. Consumer groups as own clients and Kafka clients see them, made from the metadata. */

import { limits } from "../../base/limits.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import type {
  AssignedPartition,
  GroupAssignment,
  GroupDescription,
  GroupSummary,
  KafkaGroupView,
  OwnedDescription,
} from "../protocol/mod.ts";
import { byPlace } from "../protocol/metadata.ts";
import type { ConsumerGroup, GroupPartition, KafkaGroup } from "./group_records.ts";
import { assignedPartitions, subscribedTopics } from "../protocol/kafka_assignment.ts";
import type { GroupsView } from "./group_state.ts";
import { sortedValues } from "./state.ts";

/** What one member may consume. */
export function assignmentView(
  state: GroupsView,
  group: ConsumerGroup,
  member: string,
): GroupAssignment {
  const mine = group.partitions.filter(({ owner }) => owner === member);
  return {
    generation: group.generation,
    partitions: mine.flatMap((partition): AssignedPartition[] => {
      const { groupId, generation, target } = partition;
      const place = placeOf(state, partition);
      if (place === null) return [];
      const { born } = group;
      const isAdded = state.isAddedPartition?.(group.name, place.topic, place.partition) ?? false;
      return [{ groupId, generation, born, ...place, revoked: target !== member, isAdded }];
    }),
    pending: group.partitions.filter(({ owner, target }) => target === member && owner !== member)
      .length,
  };
}

export function groupSummaries(state: GroupsView): GroupSummary[] {
  return sortedValues(state.groups).map((group) => summaryView(state, group));
}

/** When and where the leading manager last heard a member. */
type Heard = Pick<GroupDescription["members"][number], "lastHeardMs" | "host">;

/** A group and its members; `heard` is what the leading manager remembers of them. */
export function descriptionView(
  state: GroupsView,
  group: ConsumerGroup,
  heard: (member: string) => Heard,
): GroupDescription {
  const kafka = state.kafkaGroups.get(group.name);
  if (kafka?.members.length) return kafkaDescription(state, group, kafka, heard);
  return {
    group: summaryView(state, group),
    members: group.members.map(({ id, client, topics, sessionTimeoutMs, instance }) => ({
      id,
      client,
      topics,
      sessionTimeoutMs,
      instance,
      ...heard(id),
    })),
    partitions: group.partitions.flatMap((partition): OwnedDescription[] => {
      const { owner, generation, target } = partition;
      const place = placeOf(state, partition);
      return place === null ? [] : [{ ...place, owner, generation, target }];
    }).sort(byPlace),
  };
}

function kafkaDescription(
  state: GroupsView,
  group: ConsumerGroup,
  { protocolType, protocol, members }: KafkaGroup,
  heard: (member: string) => Heard,
): GroupDescription {
  const { generation } = group;
  return {
    group: summaryView(state, group),
    members: members.map(({ joined }) => {
      const { id, client, host, instance, sessionTimeoutMs, protocols } = joined;
      const said = protocols.find(({ name }) => name === protocol);
      return {
        id: printable(id),
        client: printable(client),
        topics: said === undefined ? [] : subscribedTopics(protocolType, said.metadata),
        sessionTimeoutMs,
        instance: instance === null ? null : printable(instance),
        ...heard(id),
        // The broker has reported it: to the managers the member itself never speaks.
        host,
      };
    }).sort((left, right) => left.id < right.id ? -1 : 1),
    partitions: members.flatMap(({ joined: { id }, assignment }): OwnedDescription[] => {
      const owner = printable(id);
      return assignedPartitions(protocolType, assignment).map((place) => ({
        ...place,
        owner,
        generation,
        target: owner,
      }));
    }).sort(byPlace),
  };
}

/** Kafka clients may call themselves anything. */
function printable(text: string): string {
  return text.replace(/[^A-Za-z0-9._-]/g, "_").slice(0, limits.nameCharacters);
}

function summaryView(state: GroupsView, group: ConsumerGroup): GroupSummary {
  const { name, strategy, born, generation, members, partitions, topics } = group;
  const moving = partitions.some(({ owner, target }) => owner !== target);
  const common = { name, born, generation, topics: topics.filter((one) => state.topics.has(one)) };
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

/** Null for a partition of a topic that was deleted. */
function placeOf(
  state: GroupsView,
  { groupId }: GroupPartition,
): { readonly topic: string; readonly partition: number } | null {
  const placed = state.partitionOf(groupId);
  return placed === undefined ? null : { topic: placed.topic.name, partition: placed.partition };
}

/** Type of groups in which trilog's own clients consume: no Kafka client understands what they send. */
const OWN_TYPE = "trilog";

/** The groups of these names with their members, or all without. */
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
    const members = group.members.map(({ id, instance, client }) => ({
      id,
      instance,
      client,
      host: "",
      metadata: EMPTY_BYTES,
      assignment: EMPTY_BYTES,
    }));
    return { ...common, state: "stable", protocolType: OWN_TYPE, protocol: strategy, members };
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
