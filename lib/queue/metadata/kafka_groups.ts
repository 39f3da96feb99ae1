/**
 * MACHINE. Consumer groups of Kafka clients, which divide partitions among themselves: what they
 * send each other is kept as it is. Every such group has a record among all groups, with its name,
 * its generation and its topics; here are its members.
 *
 * States, and what each answers (0: done; numbers are Kafka's error codes):
 * - empty: a join begins a rebalance; heartbeat 25, commit 25
 * - rebalancing, with the last generation's members: a join waits for the others; heartbeat 27,
 *   commit accepted
 * - assigning, with the new generation's members: a known, unchanged member is answered, any other
 *   join begins a rebalance; heartbeat 0, commit 27
 * - stable: as assigning, but a join of the leader begins a rebalance, and commits are accepted
 *
 * A rebalance ends when all members of the last generation have joined, or the longest of their
 * rebalance timeouts is over, which drops the others. The first one of an empty group ends when no
 * member has come for 300 ms, after 3 s at the latest. The protocol is the first in the leader's
 * list that all members have.
 *
 * What dies, and what follows:
 * - the broker, while a join waits: the client joins again at another broker
 * - the coordinator, while joins wait: brokers repeat them at the next one, which begins the
 *   rebalance again
 * - the coordinator, after a new generation was stored: repeated joins of unchanged members get
 *   that generation
 * - the coordinator, before or after the leader's assignment was stored: the broker repeats
 *   SyncGroup, which stores it or gets the stored one
 * - the coordinator, after a member left: the removal was stored with the state `rebalancing`, so
 *   the next one gathers the others, and no partition stays without a consumer
 * - a deposed coordinator that has not noticed: its commands name its term and are void in a later
 *   one; its answers wait for a read barrier
 * - a member that hangs while its partition moves: its commit names an old generation, and is
 *   `fenced`
 * - the partition's leader, during a commit: the broker repeats it; keeping an offset twice does no
 *   harm
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { decision } from "./command.ts";
import { type JoinedKafkaMember, joinedKafkaMember } from "./group_records.ts";
import type { GroupsState } from "./group_state.ts";
import { change, newGroup } from "./groups.ts";
import { assignedPartitions } from "../protocol/kafka_assignment.ts";

const done = t.record({ done: t.flag });
const notDone = { done: false };

/** Begins a generation with these members; refused while the group has trilog's own ones. */
export const formKafkaGroup = decision({
  name: "kafka_groups.form",
  fields: t.record({
    group: t.name,
    protocolType: t.text,
    protocol: t.text,
    leader: t.text,
    members: t.list(joinedKafkaMember),
  }),
  answer: done,
  otherwise: notDone,
  apply(state: GroupsState, { group: name, members, ...chosen }, { timeMs }) {
    const group = state.groups.get(name) ?? newGroup(state, name, timeMs);
    if (group.members.length > 0) {
      const reason = "trilog's own clients consume in it";
      throw new TrilogError("group_not_empty", `Cannot form Kafka group ${name}: ${reason}`);
    }
    change(state, group, timeMs);
    state.kafkaGroups.set(name, {
      name,
      ...chosen,
      state: "assigning",
      members: members.map((joined) => ({ joined: owned(joined), assignment: EMPTY_BYTES })),
    });
    return { done: true };
  },
});

/** Stores what the group's leader assigned in a generation. */
export const assignKafkaGroup = decision({
  name: "kafka_groups.assign",
  fields: t.record({
    group: t.name,
    generation: t.whole,
    assignments: t.list(t.record({ member: t.text, assignment: t.binary })),
  }),
  answer: done,
  otherwise: notDone,
  apply(state: GroupsState, { group: name, generation, assignments }, { timeMs }) {
    const group = state.groups.get(name);
    const kafka = state.kafkaGroups.get(name);
    if (group?.generation !== generation || kafka?.state !== "assigning") return notDone;
    const given = new Map(assignments.map(({ member, assignment }) => [member, assignment]));
    const members = kafka.members.map(({ joined }) => ({
      joined,
      assignment: given.get(joined.id)?.slice() ?? EMPTY_BYTES,
    }));
    state.kafkaGroups.set(name, { ...kafka, state: "stable", members });
    const consumed = members.flatMap(({ assignment }) =>
      assignedPartitions(kafka.protocolType, assignment)
    );
    const topics = new Set([...group.topics, ...consumed.map(({ topic }) => topic)]);
    const existing = [...topics].filter((topic) => state.topics.has(topic)).sort();
    state.groups.set(name, { ...group, topics: existing, changedAtMs: timeMs });
    return { done: true };
  },
});

/** Members have left or were silent for too long: the others are to divide the partitions again. */
export const removeKafkaMembers = decision({
  name: "kafka_groups.remove",
  fields: t.record({ group: t.name, members: t.list(t.text) }),
  answer: done,
  otherwise: notDone,
  apply(state: GroupsState, { group: name, members: ids }, { timeMs }) {
    const group = state.groups.get(name);
    const kafka = state.kafkaGroups.get(name);
    if (group === undefined || kafka === undefined) return notDone;
    const members = kafka.members.filter(({ joined }) => !ids.includes(joined.id));
    if (members.length === kafka.members.length) return notDone;
    state.kafkaGroups.set(name, { ...kafka, state: "rebalancing", members });
    // An empty group gets another generation: what its last members still send is old.
    if (members.length === 0) change(state, group, timeMs);
    return { done: true };
  },
});

/** A member that was restarted takes the place of the one that it was, with its assignment. */
export const replaceKafkaMember = decision({
  name: "kafka_groups.replace",
  fields: t.record({ group: t.name, former: t.text, joined: joinedKafkaMember }),
  answer: done,
  otherwise: notDone,
  apply(state: GroupsState, { group: name, former, joined }) {
    const kafka = state.kafkaGroups.get(name);
    const at = kafka?.members.findIndex((member) => member.joined.id === former) ?? -1;
    if (kafka === undefined || at < 0) return notDone;
    const { assignment } = kafka.members[at];
    const members = kafka.members.with(at, { joined: owned(joined), assignment });
    const leader = kafka.leader === former ? joined.id : kafka.leader;
    state.kafkaGroups.set(name, { ...kafka, leader, members });
    return { done: true };
  },
});

/** Without views into what it came in, which would keep all of that alive. */
export function owned(joined: JoinedKafkaMember): JoinedKafkaMember {
  const protocols = joined.protocols.map(({ name, metadata }) => ({
    name,
    metadata: metadata.slice(),
  }));
  return { ...joined, protocols };
}
