/**
 * PURE. This module declares the methods for consumer groups, and the broker method that reads a
 * committed offset. The methods with which consumers claim partitions (register as their owners)
 * and commit offsets are in `partitions.ts`.
 */

import * as t from "../../base/encoding/codec.ts";
import { ADDED_PARTITIONS_LEVEL, STATIC_MEMBERS_LEVEL } from "../../base/stored_levels.ts";
import { queryMethod } from "../metadata.ts";
import {
  commandMethod,
  memberFields,
  type Method,
  method,
  partitionFields,
  readMethod,
  type RequestOf,
  type ResponseOf,
  withConclusive,
} from "../method.ts";
import {
  BY_REQUEST_ID,
  fencedBy,
  MANAGERS_CHANGE,
  unprotected,
} from "../../base/requests/effects.ts";

/**
 * How partitions are assigned to members. `range` divides each topic separately, and topics with
 * the same subscribers and number of partitions in the same way. `round_robin` divides all topics
 * together. Both move as few partitions as possible.
 */
export type AssignmentStrategy = "range" | "round_robin";
export const strategy: t.Codec<AssignmentStrategy> = t.word("range", "round_robin");

/**
 * Lets callers omit the last fields of a request, which were added at a later feature level and have
 * defaults.
 */
export function withOptional<Request, Reply, Field extends keyof Request>(
  _fields: Field | readonly Field[],
  baseMethod: Method<Request, Reply>,
): Method<Omit<Request, Field> & Partial<Pick<Request, Field>>, Reply> {
  return baseMethod as never;
}

export const groupGeneration = t.record({ generation: t.whole });
/**
 * The generation of a group. It increases with every change, and comes from a counter that groups
 * share.
 */
export type GroupGeneration = t.Decoded<typeof groupGeneration>;

/**
 * Joins a group or changes a member's subscription. The member chooses a random id and never reuses
 * it after leaving or being expelled, so the request is idempotent.
 */
export const joinGroupMethod = withConclusive(
  "all",
  withOptional(
    "exclusive",
    method("manager.join_group", unprotected("a copy adds a member until its session ends"), {
      ...memberFields,
      /** The name of the application, for display. */
      client: t.label,
      /**
       * The topics to consume, at most `limits.largeGroupPartitions`. All must exist, unless the
       * member is `returning`.
       */
      topics: t.list(t.name),
      /**
       * Whether the consumer was a member before under another id. Some of its topics may have been
       * deleted since.
       */
      returning: t.flag,
      /** The assignment strategy, which must match that of the other members. */
      strategy,
      /**
       * A member that sends no heartbeat for this long is expelled. The minimum is
       * `limits.shortestSessionMs`.
       */
      sessionTimeoutMs: t.whole,
      /**
       * The instance id of a static member, or null. The joining member fences the previous member
       * with this id and takes over that member's partitions.
       */
      instance: t.nullable(t.name),
      /**
       * If true, the join is refused with `fenced` unless the previous member with the instance id is
       * suspended (KIP-848). Otherwise the join replaces even a running member. It also marks a
       * join as one of Kafka's, so the gateway sets it without an instance id too.
       */
      exclusive: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
    }, groupGeneration),
  ),
);
export type JoinGroupRequest = RequestOf<typeof joinGroupMethod>;

export const grantedPartition = t.record({ raftGroupId: t.token, generation: t.whole });
/** A partition, with the generation in which it was assigned. */
export type GrantedPartition = t.Decoded<typeof grantedPartition>;

/**
 * Sends a heartbeat and returns the member's assignment. It fails with `no_such_member` if the
 * member was expelled, and with `fenced` if another member took over its instance id. In both cases
 * the member has lost all partitions.
 */
export const groupHeartbeatMethod = withConclusive(
  "all",
  withOptional(
    "suspends",
    method("manager.group_heartbeat", fencedBy("the member's generation"), {
      ...memberFields,
      /** The generation of the member's latest assignment, or 0 if it has none. */
      generation: t.whole,
      /** The partitions that the member has stopped consuming in these generations. */
      released: t.list(grantedPartition),
      /** How long the coordinator may wait for a newer assignment before it responds. */
      maxWaitMs: t.whole,
      /** The instance id with which the member joined. */
      instance: t.nullable(t.name),
      /**
       * Whether this is the last heartbeat of a static member that is stopping. It releases the
       * instance id.
       */
      suspends: t.since(STATIC_MEMBERS_LEVEL, t.flag, false),
    }, {
      /**
       * The generation of the assignment. A member ignores assignments older than its current one.
       */
      generation: t.whole,
      partitions: t.list(t.record({
        raftGroupId: t.token,
        generation: t.whole,
        /** The generation in which the group was created. */
        born: t.whole,
        topic: t.name,
        partition: t.whole,
        /** Whether the partition will move to another member once this one has released it. */
        revoked: t.flag,
        /**
         * Whether the partition was created after the group subscribed to its topic, so that all its
         * messages are new.
         */
        isAdded: t.since(ADDED_PARTITIONS_LEVEL, t.flag, false),
      })),
      /**
       * The number of partitions that this member will get when their current owners have released
       * them.
       */
      pending: t.whole,
    }),
  ),
);
export type GroupHeartbeatRequest = RequestOf<typeof groupHeartbeatMethod>;
/** The partitions that a member may consume. */
export type GroupAssignment = ResponseOf<typeof groupHeartbeatMethod>;
export type AssignedPartition = GroupAssignment["partitions"][number];

export const leaveGroupMethod = withConclusive(
  "all",
  method(
    "manager.leave_group",
    unprotected("a copy makes a member that has returned join again"),
    memberFields,
    groupGeneration,
  ),
);
export type LeaveGroupRequest = RequestOf<typeof leaveGroupMethod>;

const groupSummary = t.record({
  name: t.name,
  state: t.word("empty", "rebalancing", "stable"),
  /**
   * The assignment strategy. `kafka` means that the members are Kafka clients, which assign
   * partitions themselves.
   */
  strategy: t.word("range", "round_robin", "kafka"),
  /** The generation in which the group was created. */
  born: t.whole,
  generation: t.whole,
  members: t.whole,
  /** The number of partitions that members own. */
  partitions: t.whole,
  /** The existing topics that the group has consumed. */
  topics: t.list(t.name),
});
export type GroupSummary = t.Decoded<typeof groupSummary>;

export const listGroupsMethod = queryMethod("manager.list_groups", {
  /** The groups, sorted by name. */
  groups: t.list(groupSummary),
});

const memberDescription = t.record({
  id: t.token,
  client: t.label,
  topics: t.list(t.name),
  sessionTimeoutMs: t.whole,
  /** The instance id of a static member, or null. */
  instance: t.nullable(t.name),
  /**
   * The time since the member's last heartbeat in milliseconds, or null if this leader has not
   * received one.
   */
  lastHeardMs: t.nullable(t.whole),
  /** The address from which that heartbeat came, or null if it is unknown. */
  host: t.nullable(t.text),
});

const ownedPartitionDescription = t.record({
  topic: t.name,
  partition: t.whole,
  owner: t.token,
  generation: t.whole,
  /**
   * The member that gets the partition when the owner has released it. It equals the owner if the
   * partition is not moving.
   */
  target: t.nullable(t.token),
});
export type OwnedPartitionDescription = t.Decoded<typeof ownedPartitionDescription>;

/** Describes a group. Only a leader answers it. */
export const describeGroupMethod = readMethod("manager.describe_group", { group: t.name }, {
  group: groupSummary,
  /** The members, sorted by id. */
  members: t.list(memberDescription),
  /** The owned partitions, sorted by topic and partition number. */
  partitions: t.list(ownedPartitionDescription),
});
export type GroupDescription = ResponseOf<typeof describeGroupMethod>;

/**
 * A broker starts the request id of {@link reserveGenerationMethod} with this prefix if the
 * generation is for a Kafka commit, and may therefore be that of the previous commit.
 */
export const COMMIT_REQUEST_PREFIX = "commit/";

/**
 * Reserves a generation for resetting a group's offsets in a topic. It fails with `group_not_empty`
 * if the group has members.
 */
export const reserveGenerationMethod = commandMethod(
  "manager.reserve_generation",
  BY_REQUEST_ID,
  { group: t.name, topic: t.name },
  {
    generation: t.whole,
    /** The generation in which the group was created. */
    born: t.whole,
  },
);

/**
 * Deletes a group and all its offsets. It fails with `group_not_empty` if the group has members.
 */
export const deleteGroupMethod = withConclusive(
  ["no_such_group"],
  commandMethod(
    "manager.delete_group",
    MANAGERS_CHANGE,
    { group: t.name },
    groupGeneration,
  ),
);

const claim = t.record({ group: t.name, generation: t.whole });

/**
 * Checks the claims under which a broker has stored offsets. A claim names a group and the
 * generation in which a member took ownership of a partition. The response identifies the claims
 * whose groups no longer exist.
 */
export const deletedGroupsMethod = readMethod("manager.deleted_groups", { groups: t.list(claim) }, {
  /** The claims that no member can have made, because their generations were never issued. */
  neverIssued: t.list(claim),
  /** The groups whose offsets from generations lower than `below` must be deleted. */
  groups: t.list(t.record({ group: t.name, below: t.whole })),
});

/** Returns the committed offset of a group in one partition. The read is linearizable. */
export const committedOffsetMethod = readMethod("broker.committed_offset", {
  ...partitionFields,
  group: t.name,
  /** The generation in which the group was created. */
  born: t.whole,
}, {
  /**
   * The offset of the next message to consume, or null if the group has never committed in this
   * partition.
   */
  offset: t.nullable(t.whole),
  startOffset: t.whole,
  endOffset: t.whole,
  /**
   * The number of messages from the committed offset to the end, or all messages if nothing is
   * committed.
   */
  lag: t.whole,
});
