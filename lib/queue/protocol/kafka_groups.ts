/**
 * PURE. What brokers ask for Kafka clients. The leading manager coordinates their groups; the
 * leaders of partitions keep their offsets. All may be repeated without harm.
 */

import * as t from "../../base/codec.ts";
import { type AnswerOf, method, partitionFields, readMethod, type RequestOf } from "./method.ts";
import { HOMES_SINCE } from "./work.ts";

/** Why a member is refused; `none`: it is not. */
const refusal = t.word(
  "none",
  "unknown_member",
  "illegal_generation",
  "rebalance_in_progress",
  "inconsistent_protocol",
  "fenced_instance",
  "group_full",
);
export type KafkaGroupRefusal = t.Decoded<typeof refusal>;

/** Name of a member's place in the group; null where it has none. */
const instance = t.nullable(t.text);

/**
 * Joins, or joins again. While others are waited for the answer is `pending` after `maxWaitMs`, and
 * the request is to be repeated; a member that does not repeat it is given up.
 */
export const joinKafkaGroupMethod = method("manager.join_kafka_group", {
  group: t.name,
  member: t.text,
  /** The id was made for this join; any other must be a member's. */
  isNew: t.flag,
  instance,
  client: t.text,
  host: t.text,
  sessionTimeoutMs: t.whole,
  rebalanceTimeoutMs: t.whole,
  protocolType: t.text,
  protocols: t.list(t.record({ name: t.text, metadata: t.binary })),
  maxWaitMs: t.whole,
}, {
  refusal,
  pending: t.flag,
  generation: t.whole,
  protocol: t.text,
  leader: t.text,
  /** For the leader, which divides the partitions among them; others get none. */
  members: t.list(t.record({ id: t.text, instance, metadata: t.binary })),
});
export type JoinKafkaGroupRequest = RequestOf<typeof joinKafkaGroupMethod>;
export type JoinKafkaGroupAnswer = AnswerOf<typeof joinKafkaGroupMethod>;

const member = { group: t.name, generation: t.whole, member: t.text, instance };

/** Gives the leader's assignments, and takes the member's own; `pending` as for joins. */
export const syncKafkaGroupMethod = method("manager.sync_kafka_group", {
  ...member,
  assignments: t.list(t.record({ member: t.text, assignment: t.binary })),
  maxWaitMs: t.whole,
}, { refusal, pending: t.flag, assignment: t.binary });
export type SyncKafkaGroupRequest = RequestOf<typeof syncKafkaGroupMethod>;
export type SyncKafkaGroupAnswer = AnswerOf<typeof syncKafkaGroupMethod>;

/** A member lives. `commits`: it asks whether it may commit offsets, which has other rules. */
export const kafkaHeartbeatMethod = method(
  "manager.kafka_heartbeat",
  { ...member, commits: t.flag },
  {
    refusal,
    /** Generation in which the group was made. */
    born: t.whole,
  },
);
export type KafkaHeartbeatRequest = RequestOf<typeof kafkaHeartbeatMethod>;
export type KafkaHeartbeatAnswer = AnswerOf<typeof kafkaHeartbeatMethod>;

/** Members leave. One that is named by its instance has an empty id. */
export const leaveKafkaGroupMethod = method(
  "manager.leave_kafka_group",
  { group: t.name, members: t.list(t.record({ id: t.text, instance })) },
  { refusals: t.list(refusal) },
);
export type LeaveKafkaGroupRequest = RequestOf<typeof leaveKafkaGroupMethod>;
export type LeaveKafkaGroupAnswer = AnswerOf<typeof leaveKafkaGroupMethod>;

/** Groups as Kafka clients see them; those of trilog's own clients have the type `trilog`. */
export const kafkaGroupsMethod = readMethod("manager.kafka_groups", {
  /** Null for all, without their members. */
  groups: t.nullable(t.list(t.text)),
}, {
  groups: t.list(t.record({
    name: t.text,
    /** `dead`: there is no such group. */
    state: t.word("dead", "empty", "rebalancing", "assigning", "stable"),
    born: t.whole,
    generation: t.whole,
    protocolType: t.text,
    protocol: t.text,
    /** Topics it has consumed and that still exist. */
    topics: t.list(t.name),
    members: t.list(t.record({
      id: t.text,
      instance,
      client: t.text,
      host: t.text,
      metadata: t.binary,
      assignment: t.binary,
    })),
  })),
});
export type KafkaGroupsAnswer = AnswerOf<typeof kafkaGroupsMethod>;
export type KafkaGroupView = KafkaGroupsAnswer["groups"][number];

const position = { ...partitionFields, group: t.name, born: t.whole };

/** Keeps an offset under a generation, which fences older ones; a null offset forgets it. */
export const keepOffsetMethod = method("broker.keep_offset", {
  ...position,
  generation: t.whole,
  offset: t.nullable(t.whole),
  /** The client's own remark. */
  metadata: t.nullable(t.text),
  /** The member that has the partition; "" where members divide partitions among themselves. */
  member: t.since(2, t.label, ""),
  /** Of the last message that the client has read. */
  leaderEpoch: t.since(HOMES_SINCE, t.nullable(t.whole), null),
}, { offset: t.nullable(t.whole) });

/** Reads an offset. With a generation, commits of older ones are refused from then on. */
export const keptOffsetMethod = readMethod(
  "broker.kept_offset",
  { ...position, generation: t.nullable(t.whole) },
  {
    offset: t.nullable(t.whole),
    metadata: t.nullable(t.text),
    /** An open transaction may have moved it on. */
    undecided: t.since(HOMES_SINCE, t.flag, false),
    leaderEpoch: t.since(HOMES_SINCE, t.nullable(t.whole), null),
  },
);
