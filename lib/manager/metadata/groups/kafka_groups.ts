/**
 * MACHINE. This module stores the consumer groups that use Kafka's classic protocol, in which the
 * members assign the partitions among themselves. Their metadata and assignments are stored as
 * opaque bytes. Each classic group also has an ordinary group record with its name, generation and
 * topics; this module manages its members. `group_migration.ts` converts it to and from a group
 * whose partitions the coordinator assigns.
 *
 * A group is in one of these states:
 * - Empty. A join starts a rebalance. Heartbeats and commits get UNKNOWN_MEMBER_ID (25).
 * - Rebalancing, with the members of the last generation. A join waits for the other members.
 *   Heartbeats get REBALANCE_IN_PROGRESS (27), and commits are accepted.
 * - Assigning, with the members of the new generation. A join of a known, unchanged member is
 *   answered immediately, and any other join starts a rebalance. Heartbeats succeed, and commits
 *   get REBALANCE_IN_PROGRESS.
 * - Stable. This is like assigning, except that a join of the group leader starts a rebalance and
 *   commits are accepted.
 *
 * A rebalance ends when all members of the last generation have rejoined, or when the longest of
 * their rebalance timeouts expires, which removes the dynamic members that have not rejoined. A
 * member that then sends no SyncGroup within the same time is removed too. The first
 * rebalance of an empty group ends when no new member has joined for 300 ms, and after 3 s at the
 * latest. Among the protocols that all members support, the one that most prefer is chosen.
 *
 * Failures have these effects:
 * - If a broker dies while a join is waiting, the client joins again through another broker.
 * - If the coordinator dies while joins are waiting, the brokers resend them to the next
 *   coordinator, which restarts the rebalance.
 * - If the coordinator dies after a new generation was stored, the resent joins of unchanged
 *   members get that generation.
 * - If the coordinator dies before or after the group leader's assignment was stored, the broker
 *   resends SyncGroup, which stores the assignment or returns the stored one.
 * - If the coordinator dies after a member left, the removal was stored with the state
 *   `rebalancing`. The next coordinator therefore resumes the rebalance, and no partition stays
 *   without a consumer.
 * - If a deposed coordinator keeps running, its commands carry its term and have no effect in a
 *   later term. Its responses wait for a read barrier.
 * - If a member hangs while its partition moves, its commit carries an old generation and is
 *   refused as `fenced`.
 * - If the partition's leader dies during a commit, the broker retries the commit. Storing an
 *   offset twice is harmless.
 */

import * as t from "../../../base/encoding/codec.ts";
import { EMPTY_BYTES } from "../../../base/encoding/bytes.ts";
import { leaderDecision } from "../command.ts";
import { type JoinedKafkaMember, joinedKafkaMember } from "./group_records.ts";
import type { GroupsState } from "./group_state.ts";
import { newGroup, rebalance, recordProtocol } from "./groups.ts";
import { assignedPartitions } from "../../../protocol/groups/kafka_assignment.ts";
import { refusal } from "../../../base/refusals/refusal.ts";

const done = t.record({ done: t.flag });
const notDone = { done: false };

/**
 * Starts a generation with the given members. The command is refused while the group has native
 * members.
 */
export const formKafkaGroup = leaderDecision({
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
  apply(state: GroupsState, { group: name, members, ...chosen }, context) {
    const { timeMs } = context;
    const group = state.groups.get(name) ?? newGroup(state, name, timeMs);
    if (group.members.length > 0) {
      throw refusal("group_is_native", { group: name });
    }
    rebalance(state, group, timeMs);
    recordProtocol(state, name, true, context);
    state.kafkaGroups.set(name, {
      name,
      ...chosen,
      state: "assigning",
      members: members.map((joined) => ({ joined: detachedCopy(joined), assignment: EMPTY_BYTES })),
    });
    return { done: true };
  },
});

/** Stores the assignments that the group leader computed for a generation. */
export const assignKafkaGroup = leaderDecision({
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
    const assignmentOf = new Map(assignments.map(({ member, assignment }) => [member, assignment]));
    const members = kafka.members.map(({ joined }) => ({
      joined,
      assignment: assignmentOf.get(joined.id)?.slice() ?? EMPTY_BYTES,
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

/**
 * Removes members that have left or whose sessions have expired. The remaining members have to
 * rebalance.
 */
export const removeKafkaMembers = leaderDecision({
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
    // An empty group gets a new generation, so that delayed requests of its former members are
    // refused.
    if (members.length === 0) rebalance(state, group, timeMs);
    return { done: true };
  },
});

/** Replaces a static member with its restarted successor, which inherits its assignment. */
export const replaceKafkaMember = leaderDecision({
  name: "kafka_groups.replace",
  fields: t.record({ group: t.name, former: t.text, joined: joinedKafkaMember }),
  answer: done,
  otherwise: notDone,
  apply(state: GroupsState, { group: name, former, joined }) {
    const kafka = state.kafkaGroups.get(name);
    const index = kafka?.members.findIndex((member) => member.joined.id === former) ?? -1;
    if (kafka === undefined || index < 0) return notDone;
    const { assignment } = kafka.members[index];
    const members = kafka.members.with(index, { joined: detachedCopy(joined), assignment });
    const leader = kafka.leader === former ? joined.id : kafka.leader;
    state.kafkaGroups.set(name, { ...kafka, leader, members });
    return { done: true };
  },
});

/**
 * Copies a member's metadata. The decoded bytes are views into a larger buffer, which they would
 * otherwise keep in memory.
 */
export function detachedCopy(joined: JoinedKafkaMember): JoinedKafkaMember {
  const protocols = joined.protocols.map(({ name, metadata }) => ({
    name,
    metadata: metadata.slice(),
  }));
  return { ...joined, protocols };
}
