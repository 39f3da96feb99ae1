/** MACHINE. What the managers keep of consumer groups. Committed offsets are in the partitions. */

import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { strategy } from "../protocol/groups.ts";

const fullMember = t.record({
  /** Made by the member itself, at random; a member that was expelled returns under another. */
  id: t.token,
  /** For people: which program it is. May be empty. */
  client: t.label,
  /** Sorted. */
  topics: t.list(t.name),
  sessionTimeoutMs: t.whole,
  joinedAtMs: t.whole,
  /** Name of its place in the group, which outlives a restart; null: it has none. */
  instance: t.nullable(t.name),
  /** The static member has stopped, and its partitions wait for the next process of its instance. */
  isSuspended: t.since(THIRD_LEVEL, t.flag, false),
});
export type GroupMember = t.Decoded<typeof fullMember>;
/** Members had no instance at first. */
const memberCodec: t.Codec<GroupMember> = t.grown(fullMember, { fields: 5, added: [null] });

const partitionCodec = t.record({
  /** The partition's Raft group, since names of topics may be reused. */
  groupId: t.token,
  owner: t.token,
  generation: t.whole,
  /** The member that should have it; another owner is asked to release it. Null: none should. */
  target: t.nullable(t.token),
});
/**
 * A partition that a member may consume. It was granted under a generation of its own, which the
 * member claims it with in the partition; earlier owners have lower ones.
 */
export type GroupPartition = t.Decoded<typeof partitionCodec>;

const groupFields = {
  name: t.name,
  strategy,
  /** Generation in which it was made: what a deleted group of its name left has lower ones. */
  born: t.whole,
  /** Number of the last change of members or partitions; from a counter, never reused. */
  generation: t.whole,
  /** Topics it has consumed, sorted; kept when its members are gone. */
  topics: t.list(t.name),
  /** Sorted by id. */
  members: t.list(memberCodec),
  /** Sorted by Raft group. */
  partitions: t.list(partitionCodec),
  createdAtMs: t.whole,
  /** Leader's stamp of the last change. */
  changedAtMs: t.whole,
};
export const groupCodec = t.record(groupFields);
export type ConsumerGroup = t.Decoded<typeof groupCodec>;

/** As it was stored before groups could be deleted. */
const { born: _, ...undatedFields } = groupFields;
export const undatedGroupCodec = t.record(undatedFields);

const protocol = t.record({
  /** Name of a way to divide partitions, such as `range`. */
  name: t.text,
  metadata: t.binary,
});

export const joinedKafkaMember = t.record({
  id: t.text,
  /** Name of its place in the group, which outlives a restart; null: it has none. */
  instance: t.nullable(t.text),
  client: t.text,
  host: t.text,
  sessionTimeoutMs: t.whole,
  rebalanceTimeoutMs: t.whole,
  /** What it can work with, the best first. */
  protocols: t.list(protocol),
});
/** A member as it joins. */
export type JoinedKafkaMember = t.Decoded<typeof joinedKafkaMember>;

export const kafkaGroupCodec = t.record({
  name: t.name,
  /** What the group is for: `consumer` for consumers of topics. */
  protocolType: t.text,
  /** The protocol that was chosen for this generation. */
  protocol: t.text,
  /** Id of the member that divides the partitions. */
  leader: t.text,
  state: t.word("rebalancing", "assigning", "stable"),
  /** In the order in which they joined. */
  members: t.list(t.record({
    joined: joinedKafkaMember,
    /** What the leader gave it; empty before. */
    assignment: t.binary,
  })),
});
/** The members of a Kafka group; none, and the last type, where it is empty. */
export type KafkaGroup = t.Decoded<typeof kafkaGroupCodec>;
