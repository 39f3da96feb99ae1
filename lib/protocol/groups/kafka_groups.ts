/**
 * PURE. This module declares the methods that brokers call on behalf of Kafka clients in classic
 * consumer groups. The `manager.` methods go to the group's coordinator, and the `broker.` methods
 * to a partition's leader. All are idempotent.
 */

import * as t from "../../base/encoding/codec.ts";
import {
  COORDINATOR_LEVEL,
  GROUP_MIGRATION_LEVEL,
  REPEATED_CHECKS_LEVEL,
  STATIC_MEMBERS_LEVEL,
  SYNC_GROUP_CHECKS_LEVEL,
} from "../../base/stored_levels.ts";
import { withOptional } from "./groups.ts";
import {
  method,
  partitionFields,
  readMethod,
  type RequestOf,
  type ResponseOf,
  withConclusive,
} from "../method.ts";
import { fencedBy, unprotected } from "../../base/requests/effects.ts";

/** The reason why a member's request is refused, or `none` if it is accepted. */
const refusal = t.word(
  "none",
  "unknown_member",
  "illegal_generation",
  "rebalance_in_progress",
  "inconsistent_protocol",
  "fenced_instance",
  "group_full",
  "not_authorized",
);
export type KafkaGroupRefusal = t.Decoded<typeof refusal>;

/** The instance id of a static member, or null. */
const instance = t.nullable(t.text);

/**
 * Joins or rejoins a group. If other members are still awaited after `maxWaitMs`, the response is
 * `pending` and the request must be repeated. A member that does not repeat it is removed.
 */
export const joinKafkaGroupMethod = withConclusive(
  "all",
  withOptional(
    ["canSkipAssignment", "user"],
    method("manager.join_kafka_group", unprotected("a copy adds a member until its session ends"), {
      group: t.name,
      member: t.text,
      /**
       * Whether the member id was generated for this join. Otherwise it must belong to an existing
       * member.
       */
      isNew: t.flag,
      instance,
      client: t.text,
      host: t.text,
      sessionTimeoutMs: t.whole,
      rebalanceTimeoutMs: t.whole,
      protocolType: t.text,
      protocols: t.list(t.record({ name: t.text, metadata: t.binary })),
      maxWaitMs: t.whole,
      /** Whether the client understands `skipsAssignment`. */
      canSkipAssignment: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
      /** The user that needs permission for the topics of the other members, or "" for no check. */
      user: t.since(REPEATED_CHECKS_LEVEL, t.label, ""),
    }, {
      refusal,
      pending: t.flag,
      generation: t.whole,
      protocol: t.text,
      leader: t.text,
      /** The members, which only the group leader receives because it computes the assignment. */
      members: t.list(t.record({ id: t.text, instance, metadata: t.binary })),
      /** Whether the group leader must keep the current assignment (KIP-814). */
      skipsAssignment: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
    }),
  ),
);
export type JoinKafkaGroupRequest = RequestOf<typeof joinKafkaGroupMethod>;
export type JoinKafkaGroupResponse = ResponseOf<typeof joinKafkaGroupMethod>;

const member = { group: t.name, generation: t.whole, member: t.text, instance };

/**
 * Submits the group leader's assignments and returns the member's own assignment. `pending` works
 * as for a join.
 */
export const syncKafkaGroupMethod = withConclusive(
  "all",
  withOptional(
    ["protocolType", "protocol"],
    method("manager.sync_kafka_group", fencedBy("the member's generation"), {
      ...member,
      assignments: t.list(t.record({ member: t.text, assignment: t.binary })),
      maxWaitMs: t.whole,
      /** The protocol that the member expects the group to use, or null if it does not say. */
      protocolType: t.since(SYNC_GROUP_CHECKS_LEVEL, t.nullable(t.text), null),
      protocol: t.since(SYNC_GROUP_CHECKS_LEVEL, t.nullable(t.text), null),
    }, { refusal, pending: t.flag, assignment: t.binary }),
  ),
);
export type SyncKafkaGroupRequest = RequestOf<typeof syncKafkaGroupMethod>;
export type SyncKafkaGroupResponse = ResponseOf<typeof syncKafkaGroupMethod>;

/**
 * Sends a member's heartbeat. If `commits` is true, the request instead checks whether the member
 * may commit offsets, which follows different rules than a heartbeat.
 */
export const kafkaHeartbeatMethod = withConclusive(
  "all",
  method(
    "manager.kafka_heartbeat",
    fencedBy("the member's generation"),
    { ...member, commits: t.flag },
    {
      refusal,
      /** The generation in which the group was created. */
      born: t.whole,
      /**
       * If the coordinator assigns the group's partitions, the commit is valid for the grants up to
       * this generation. It is null in a classic group.
       */
      memberEpoch: t.since(GROUP_MIGRATION_LEVEL, t.nullable(t.whole), null),
    },
  ),
);
export type KafkaHeartbeatRequest = RequestOf<typeof kafkaHeartbeatMethod>;
export type KafkaHeartbeatResponse = ResponseOf<typeof kafkaHeartbeatMethod>;

/**
 * Removes members from a group. A member that is identified by its instance id has an empty member
 * id.
 */
export const leaveKafkaGroupMethod = withConclusive(
  "all",
  method(
    "manager.leave_kafka_group",
    unprotected("a copy makes a member that has returned join again"),
    { group: t.name, members: t.list(t.record({ id: t.text, instance })) },
    { refusals: t.list(refusal) },
  ),
);
export type LeaveKafkaGroupRequest = RequestOf<typeof leaveKafkaGroupMethod>;
export type LeaveKafkaGroupResponse = ResponseOf<typeof leaveKafkaGroupMethod>;

/**
 * The protocol type in the description of a group whose partitions the coordinator assigns. The
 * members are trilog's own clients or use the consumer protocol of KIP-848.
 */
export const NATIVE_PROTOCOL_TYPE = "trilog";

/** Describes groups for Kafka clients. */
export const kafkaGroupsMethod = readMethod("manager.kafka_groups", {
  /** The groups to describe, or null to list all groups without their members. */
  groups: t.nullable(t.list(t.text)),
}, {
  groups: t.list(t.record({
    name: t.text,
    /** The state of the group. `dead` means that it does not exist. */
    state: t.word("dead", "empty", "rebalancing", "assigning", "stable"),
    born: t.whole,
    generation: t.whole,
    protocolType: t.text,
    protocol: t.text,
    /** The existing topics that the group has consumed. */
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
export type KafkaGroupsResponse = ResponseOf<typeof kafkaGroupsMethod>;
export type KafkaGroupView = KafkaGroupsResponse["groups"][number];

/**
 * The fields that identify a group's offset. `born` is the generation in which the group was
 * created.
 */
const offsetFields = { ...partitionFields, group: t.name, born: t.whole };

/**
 * Stores a committed offset under a generation, which fences older generations. A null offset
 * deletes it.
 */
export const storeOffsetMethod = withConclusive(
  ["fenced"],
  method(
    "broker.keep_offset",
    unprotected("a copy can move the offset back, but only within its generation"),
    {
      ...offsetFields,
      generation: t.whole,
      offset: t.nullable(t.whole),
      /** The metadata string that the client commits with the offset. */
      metadata: t.nullable(t.text),
      /** The member that owns the partition, or "" if the members assign partitions themselves. */
      member: t.since(COORDINATOR_LEVEL, t.label, ""),
      /** The leader epoch of the last message that the client has read. */
      leaderEpoch: t.since(COORDINATOR_LEVEL, t.nullable(t.whole), null),
    },
    { offset: t.nullable(t.whole) },
  ),
);

/**
 * Reads a committed offset. If a generation is given, commits of older generations are refused from
 * then on.
 */
export const storedOffsetMethod = readMethod(
  "broker.kept_offset",
  { ...offsetFields, generation: t.nullable(t.whole) },
  {
    offset: t.nullable(t.whole),
    metadata: t.nullable(t.text),
    /** Whether an open transaction may still change the offset. */
    undecided: t.since(COORDINATOR_LEVEL, t.flag, false),
    leaderEpoch: t.since(COORDINATOR_LEVEL, t.nullable(t.whole), null),
  },
);
