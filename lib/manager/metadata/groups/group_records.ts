/**
 * MACHINE. This module defines the stored records of consumer groups and their members. Committed
 * offsets are stored separately (`committed_offsets.ts`).
 */

import * as t from "../../../base/encoding/codec.ts";
import { GROUP_MIGRATION_LEVEL, STATIC_MEMBERS_LEVEL } from "../../../base/stored_levels.ts";
import { LASTING_GROUPS_LEVEL } from "../../../base/levels.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import { storedLogTime } from "../../../base/time/time_kinds.ts";
import { strategy } from "../../../protocol/groups/groups.ts";

const protocol = t.record({
  /** The name of an assignment strategy, such as `range`. */
  name: t.text,
  metadata: t.binary,
});

export const joinedKafkaMember = t.record({
  id: t.text,
  /** The instance id of a static member, which survives a restart. It is null for other members. */
  instance: t.nullable(t.text),
  client: t.text,
  host: t.text,
  sessionTimeoutMs: t.whole,
  rebalanceTimeoutMs: t.whole,
  /** The protocols that the member supports, in order of preference. */
  protocols: t.list(protocol),
});
/** A member of a classic Kafka group, as described by its join request. */
export type JoinedKafkaMember = t.Decoded<typeof joinedKafkaMember>;

/** Returns a member's metadata for a protocol. */
export function metadataOf({ protocols }: JoinedKafkaMember, protocol: string): Uint8Array {
  return protocols.find(({ name }) => name === protocol)?.metadata ?? new Uint8Array(0);
}

const classicMembership = t.record({
  joined: joinedKafkaMember,
  /** The protocol, the generation and the assignment that the member's last join resulted in. */
  protocol: t.text,
  generation: t.whole,
  assignment: t.binary,
});
/** The state of a member that uses Kafka's classic protocol; see `group_migration.ts`. */
export type ClassicMembership = t.Decoded<typeof classicMembership>;

const fullMember = t.record({
  /**
   * The member id, which the member chooses at random. An expelled member rejoins with a new id.
   */
  id: t.token,
  /** The name of the client program, for display. It may be empty. */
  client: t.label,
  /** The subscribed topics, sorted. */
  topics: t.list(t.name),
  sessionTimeoutMs: t.whole,
  joinedAtMs: t.whole,
  /** The instance id of a static member, which survives a restart. It is null for other members. */
  instance: t.nullable(t.name),
  /**
   * Whether the static member has stopped. Its partitions are held for the next process with its
   * instance id.
   */
  isSuspended: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
  classic: t.since(GROUP_MIGRATION_LEVEL, t.nullable(classicMembership), null),
});
export type GroupMember = t.Decoded<typeof fullMember>;
/** Older records lack the `instance` field. */
const memberCodec: t.Codec<GroupMember> = t.extended(fullMember, { fields: 5, added: [null] });

const partitionCodec = t.record({
  /** The partition's Raft group id. It is used because topic names may be reused. */
  raftGroupId: t.token,
  owner: t.token,
  generation: t.whole,
  /**
   * The member to which the partition is assigned, or null if there is none. If that member is not
   * `owner`, the owner is asked to release the partition.
   */
  target: t.nullable(t.token),
});
/**
 * A grant, which allows one member to consume one partition. Each grant has its own generation,
 * which is higher than those of earlier owners. The member records that generation with the
 * partition's committed offset, which prevents earlier owners from committing.
 */
export type GroupPartition = t.Decoded<typeof partitionCodec>;

export const groupFields = {
  name: t.name,
  strategy,
  /**
   * The generation in which the group was created. Offsets of a deleted group with the same name
   * have lower generations.
   */
  born: t.whole,
  /**
   * The generation of the last change to members or partitions. It comes from a counter and is
   * never reused.
   */
  generation: t.whole,
  /**
   * The topics that the group has consumed, sorted. The list is kept after all members have left.
   */
  topics: t.list(t.name),
  /** The members, sorted by id. */
  members: t.list(memberCodec),
  /** The grants, sorted by Raft group id. */
  partitions: t.list(partitionCodec),
  createdAtMs: t.whole,
  /** The log timestamp of the last change. */
  changedAtMs: storedLogTime,
};
export const groupCodec = t.record({
  ...groupFields,
  /** Whether the last join, or else the first commit, was Kafka's, so that the group expires. */
  isKafka: t.since(LASTING_GROUPS_LEVEL, t.flag, false),
});
export type ConsumerGroup = t.Decoded<typeof groupCodec>;

export const kafkaGroupCodec = t.record({
  name: t.name,
  /** The kind of group. It is `consumer` for consumers of topics. */
  protocolType: t.text,
  /** The protocol that was chosen for this generation. */
  protocol: t.text,
  /** The id of the group leader, which is the member that assigns the partitions. */
  leader: t.text,
  state: t.word("rebalancing", "assigning", "stable"),
  /** The members, in the order in which they joined. */
  members: t.list(t.record({
    joined: joinedKafkaMember,
    /** The assignment from the group leader. It is empty until the leader has sent one. */
    assignment: t.binary,
  })),
});
/** The state of a classic Kafka group. An empty group keeps its last protocol type. */
export type KafkaGroup = t.Decoded<typeof kafkaGroupCodec>;

const storedGroup = t.record({ group: groupCodec, kafka: t.nullable(kafkaGroupCodec) });
/**
 * A group with its members, in the form in which a coordinator partition imports it and stores it
 * in snapshots.
 */
export type StoredGroup = t.Decoded<typeof storedGroup>;

export function encodeStoredGroup(group: ConsumerGroup, kafka: KafkaGroup | null): Uint8Array {
  return pack(storedGroup.encode({ group, kafka }));
}

export function decodeStoredGroup(packed: Uint8Array): StoredGroup {
  return storedGroup.decode(unpack(packed), "group");
}
