/**
 * PURE. Methods of managers about consumer groups, and those of brokers about committed offsets
 * that only `group describe` and `group reset` need; consumers claim and commit by
 * `partitions.ts`.
 */

import * as t from "../../base/codec.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { questionMethod } from "./metadata.ts";
import {
  type AnswerOf,
  commandMethod,
  memberFields,
  type Method,
  method,
  partitionFields,
  readMethod,
  type RequestOf,
} from "./method.ts";

/**
 * How partitions are divided: `range` topic by topic, `round_robin` all together. Both move as few
 * partitions as can be.
 */
export type AssignmentStrategy = "range" | "round_robin";
export const strategy: t.Codec<AssignmentStrategy> = t.word("range", "round_robin");

/** Lets callers omit the last field of a request, which came with a later level and has a default. */
function withOptional<Request, Answer, Field extends keyof Request>(
  _field: Field,
  described: Method<Request, Answer>,
): Method<Omit<Request, Field> & Partial<Pick<Request, Field>>, Answer> {
  return described as never;
}

export const groupGeneration = t.record({ generation: t.whole });
/** The group's number of changes so far, in a count that all groups share. */
export type GroupGeneration = t.Decoded<typeof groupGeneration>;

/**
 * Joins, or subscribes to other topics. The member's name is its own choice at random and never
 * used again after it left or was expelled; so this may be repeated without harm.
 */
export const joinGroupMethod = withOptional(
  "exclusive",
  method("manager.join_group", {
    ...memberFields,
    /** For people: which program it is. */
    client: t.label,
    /** Up to `limits.homeTopics`; all must exist, unless it is `returning`. */
    topics: t.list(t.name),
    /** It was a member before, under another name: topics may have been deleted meanwhile. */
    returning: t.flag,
    /** Must be that of the other members. */
    strategy,
    /** A member not heard for this long is expelled; `limits.shortestSessionMs` and longer. */
    sessionTimeoutMs: t.whole,
    /**
     * Name of a place in the group: the member takes over what the last member of that name has,
     * and fences it. Null for none.
     */
    instance: t.nullable(t.name),
    /**
     * The join is refused with `fenced` unless the last member of that instance is suspended (KIP-848).
     * Otherwise the join replaces even a running member.
     */
    exclusive: t.since(THIRD_LEVEL, t.flag, false),
  }, groupGeneration),
);
export type JoinGroupRequest = RequestOf<typeof joinGroupMethod>;

export const grantedPartition = t.record({ groupId: t.token, generation: t.whole });
/** A partition under the generation that it was granted with. */
export type GrantedPartition = t.Decoded<typeof grantedPartition>;

/**
 * Refused with `no_such_member` where the member was expelled, and with `fenced` where another one
 * took its instance over: it has nothing any more.
 */
export const groupHeartbeatMethod = withOptional(
  "suspends",
  method("manager.group_heartbeat", {
    ...memberFields,
    /** Generation of the newest assignment that the member has; 0 for none. */
    generation: t.whole,
    /** Partitions that it will not consume again under these generations. */
    released: t.list(grantedPartition),
    /** The answer may be held back this long while there is no newer assignment. */
    maxWaitMs: t.whole,
    /** What it joined under. */
    instance: t.nullable(t.name),
    /** This is the last heartbeat of a static member that stops: it releases its instance. */
    suspends: t.since(THIRD_LEVEL, t.flag, false),
  }, {
    /** A member never replaces an assignment by an older one. */
    generation: t.whole,
    partitions: t.list(t.record({
      groupId: t.token,
      generation: t.whole,
      /** Generation in which the group was made. */
      born: t.whole,
      topic: t.name,
      partition: t.whole,
      /** It goes to another member, once this one has released it. */
      revoked: t.flag,
      /** The partition was created after the group subscribed to its topic: all its messages are new. */
      isAdded: t.since(THIRD_LEVEL, t.flag, false),
    })),
    /** Partitions that will be its own when their present owners have released them. */
    pending: t.whole,
  }),
);
export type GroupHeartbeatRequest = RequestOf<typeof groupHeartbeatMethod>;
/** What a member may consume. */
export type GroupAssignment = AnswerOf<typeof groupHeartbeatMethod>;
export type AssignedPartition = GroupAssignment["partitions"][number];

export const leaveGroupMethod = method("manager.leave_group", memberFields, groupGeneration);
export type LeaveGroupRequest = RequestOf<typeof leaveGroupMethod>;

const groupSummary = t.record({
  name: t.name,
  state: t.word("empty", "rebalancing", "stable"),
  /** `kafka`: its members are Kafka clients, which divide the partitions among themselves. */
  strategy: t.word("range", "round_robin", "kafka"),
  /** Generation in which it was made. */
  born: t.whole,
  generation: t.whole,
  members: t.whole,
  /** Partitions that members have. */
  partitions: t.whole,
  /** Topics it has consumed and that still exist. */
  topics: t.list(t.name),
});
export type GroupSummary = t.Decoded<typeof groupSummary>;

export const listGroupsMethod = questionMethod("manager.list_groups", {
  /** Sorted by name. */
  groups: t.list(groupSummary),
});

const memberDescription = t.record({
  id: t.token,
  client: t.label,
  topics: t.list(t.name),
  sessionTimeoutMs: t.whole,
  /** Name of its place in the group; null where it has none. */
  instance: t.nullable(t.name),
  /** Milliseconds since its last heartbeat; null where none came to this leader yet. */
  lastHeardMs: t.nullable(t.whole),
  /** Address that it came from; null where that is not known. */
  host: t.nullable(t.text),
});

const ownedDescription = t.record({
  topic: t.name,
  partition: t.whole,
  owner: t.token,
  generation: t.whole,
  /** The member it goes to when the owner has released it; else the owner. */
  target: t.nullable(t.token),
});
export type OwnedDescription = t.Decoded<typeof ownedDescription>;

/** Answered by the leading manager. */
export const describeGroupMethod = readMethod("manager.describe_group", { group: t.name }, {
  group: groupSummary,
  /** Sorted by id. */
  members: t.list(memberDescription),
  /** Sorted by topic and number. */
  partitions: t.list(ownedDescription),
});
export type GroupDescription = AnswerOf<typeof describeGroupMethod>;

/** A generation to reset a group's offsets in a topic with; `group_not_empty` with members. */
export const reserveGenerationMethod = commandMethod(
  "manager.reserve_generation",
  { group: t.name, topic: t.name },
  {
    generation: t.whole,
    /** Generation in which the group was made. */
    born: t.whole,
  },
);

/** Deletes a group with all its offsets; refused with `group_not_empty` while it has members. */
export const deleteGroupMethod = commandMethod(
  "manager.delete_group",
  { group: t.name },
  groupGeneration,
);

const claim = t.record({ group: t.name, generation: t.whole });

/** Asks which of a broker's stored offsets are those of groups that do not exist any more. */
export const deletedGroupsMethod = readMethod("manager.deleted_groups", { groups: t.list(claim) }, {
  /** Claims that no member can have made: their generations were never given out. */
  invented: t.list(claim),
  /** Groups whose offsets of generations lower than `below` are to be deleted. */
  groups: t.list(t.record({ group: t.name, below: t.whole })),
});

/** Position of a group in one partition; linearizable. */
export const committedOffsetMethod = readMethod("broker.committed_offset", {
  ...partitionFields,
  group: t.name,
  /** Generation in which the group was made. */
  born: t.whole,
}, {
  /** Offset of the next message to consume; null where the group never committed here. */
  offset: t.nullable(t.whole),
  startOffset: t.whole,
  endOffset: t.whole,
  /** Messages from the committed offset to the end; all there are where nothing is committed. */
  lag: t.whole,
});
