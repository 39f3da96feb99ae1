/** PURE. Consumer groups as Kafka clients see them, made from the metadata. */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import type { KafkaGroupView } from "../protocol/mod.ts";
import type { ConsumerGroup, KafkaGroup } from "./group_records.ts";
import type { GroupsView } from "./group_state.ts";
import { sortedValues } from "./state.ts";

/** Type of groups in which trilog's own clients consume: no Kafka client understands what they send. */
const OWN_TYPE = "trilog";

/** The groups of these names with their members, or all without. */
export function kafkaGroupViews(
  state: GroupsView,
  names: readonly string[] | null,
): KafkaGroupView[] {
  if (names === null) {
    return sortedValues(state.groups).map((group) => ({
      ...groupView(state, group),
      members: [],
    }));
  }
  return names.map((name) => {
    const group = state.groups.get(name);
    return group === undefined ? { ...ABSENT, name } : groupView(state, group);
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

function groupView(state: GroupsView, group: ConsumerGroup): KafkaGroupView {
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
