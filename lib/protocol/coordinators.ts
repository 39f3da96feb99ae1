/**
 * PURE. This module declares the methods of group coordinators, and those with which partition
 * leaders and managers pass committed offsets and groups to them. The offsets belong to consumer
 * groups and to HTTP consumers.
 */

import * as t from "../base/encoding/codec.ts";
import { EVENT_IDS_LEVEL, LASTING_GROUPS_LEVEL } from "../base/levels.ts";
import { method, partitionFields, readMethod, type ResponseOf } from "./method.ts";
import { FORWARDED, harmlessBecause, unprotected } from "../base/requests/effects.ts";

/**
 * Identifies a partition of one particular topic. Its Raft group id is never reused, even if the
 * topic is created again.
 */
export const partitionRef = t.record({ topic: t.name, partition: t.whole, raftGroupId: t.token });
export type PartitionRef = t.Decoded<typeof partitionRef>;

/**
 * The range of offsets in a partition. `missing` lists the gaps after the start offset that hold no
 * messages.
 */
export const partitionOffsets = t.record({
  startOffset: t.whole,
  endOffset: t.whole,
  missing: t.list(t.record({ from: t.whole, to: t.whole })),
});
export type PartitionOffsets = t.Decoded<typeof partitionOffsets>;

const offsetChange = t.record({
  partitionRef,
  /** The command, encoded as in the partition's own log. */
  command: t.binary,
  /** The partition's offsets, or null if the command does not depend on them. */
  offsets: t.nullable(partitionOffsets),
});
export type OffsetChange = t.Decoded<typeof offsetChange>;

export const changeOffsetsMethod = method(
  "groups.change_positions",
  unprotected("a copy can move the offset back, but only within its generation"),
  { ...partitionFields, changes: t.list(offsetChange) },
  {
    /** One response per change, encoded as the partition would have encoded it. */
    responses: t.list(t.packed),
  },
);

/**
 * Carries a client's requests about committed offsets in many partitions at once. The coordinator
 * responds as each partition would.
 */
export const groupOffsetsMethod = method("groups.offsets", FORWARDED, {
  ...partitionFields,
  asks: t.list(t.record({
    partitionRef,
    /** The name of a partition method. `request` is its encoded request. */
    method: t.text,
    request: t.packed,
  })),
}, {
  responses: t.list(t.record({
    answer: t.packed,
    /** The error in the format of `errorToWire`, or null if the request succeeded. */
    error: t.packed,
  })),
});

/**
 * Returns the committed offset of a group or HTTP consumer in one partition. The read is
 * linearizable.
 */
export const coordinatorOffsetMethod = readMethod("groups.position", {
  ...partitionFields,
  partitionRef,
  group: t.nullable(t.name),
  consumer: t.nullable(t.whole),
}, {
  /**
   * The group's committed offset, or null if there is none. It includes the claim, which records
   * the member and the generation that own the partition.
   */
  kept: t.nullable(t.record({
    generation: t.whole,
    member: t.text,
    offset: t.nullable(t.whole),
    metadata: t.nullable(t.text),
    leaderEpoch: t.nullable(t.whole),
    /** Whether an open transaction may still change the offset. */
    undecided: t.flag,
  })),
  /** The next offset of the HTTP consumer, or null if it has never read this partition. */
  next: t.nullable(t.whole),
  /** The number of the HTTP consumer's requests that have been answered. */
  answeredRequests: t.whole,
});

/**
 * Returns how far the groups of this coordinator partition have processed a partition. The read is
 * linearizable.
 */
export const finishedOffsetMethod = readMethod("groups.finished", {
  ...partitionFields,
  partitionRef,
}, {
  /**
   * The offset before which all groups have finished, or null if no group of this coordinator
   * partition reads the topic.
   */
  offset: t.nullable(t.whole),
});

/**
 * Returns one page of the offsets in [from, to) that all groups of this coordinator partition have
 * finished. The read is linearizable.
 */
export const finishedRangesMethod = readMethod("groups.finished_ranges", {
  ...partitionFields,
  partitionRef,
  from: t.whole,
  to: t.whole,
}, {
  /**
   * The start and the end of each finished range in ascending order, or null if no group of this
   * coordinator partition reads the topic.
   */
  bounds: t.nullable(t.list(t.whole)),
  /** The offset at which the next page starts, or null if this is the last page. */
  next: t.nullable(t.whole),
});

/**
 * Like {@link finishedRangesMethod}, for the work group that has the name of the topic. The response
 * may be outdated, so that polls let the coordinator partition rest. Only servers may call it.
 */
export const finishedInQueueMethod: typeof finishedRangesMethod = {
  ...finishedRangesMethod,
  name: "groups.finished_in_queue",
};

/**
 * Like {@link finishedInQueueMethod}, for all subscriptions of an event in this coordinator partition,
 * and for a queue with the event's name. `groups` names them.
 */
export const finishedInEventMethod = readMethod(
  "groups.finished_in_event",
  { ...partitionFields, partitionRef, from: t.whole, to: t.whole },
  { bounds: t.nullable(t.list(t.whole)), next: t.nullable(t.whole), groups: t.list(t.name) },
  { since: EVENT_IDS_LEVEL, act: "hold the ids of an event" },
);

/**
 * Returns the ids that have an unfinished rerun in a group, as hashes. With `isBehind`, the rerun of
 * a cancelled job may be missing, because the scan has not reached it. Only servers may call it.
 */
export const rerunIdsMethod = readMethod(
  "groups.rerun_ids",
  { ...partitionFields, group: t.name, from: t.whole },
  { idHashes: t.binary, next: t.nullable(t.whole), isBehind: t.flag },
);

/** Returns all committed offsets in these partitions, for metrics. The result may be stale. */
export const coordinatorOffsetsMethod = readMethod(
  "groups.positions",
  { ...partitionFields, raftGroupIds: t.list(t.token) },
  {
    partitions: t.list(t.record({
      raftGroupId: t.token,
      groups: t.list(t.record({ group: t.text, offset: t.nullable(t.whole) })),
      /** The next offset of each HTTP consumer. */
      consumers: t.list(t.whole),
      /**
       * The progress of work groups. `open` counts the jobs before `next` that are neither finished
       * nor dead.
       */
      work: t.list(t.record({ group: t.name, next: t.whole, oldestOpen: t.whole, open: t.whole })),
    })),
  },
);
export type PartitionProgress = ResponseOf<typeof coordinatorOffsetsMethod>["partitions"][number];

/**
 * Returns the committed offsets that a topic partition has stored in its own log for the groups and
 * consumers of one coordinator partition. After this response the topic partition stores no more
 * offsets, and the coordinator must import the returned offsets.
 */
export const exportOffsetsMethod = readMethod(
  "broker.kept_positions",
  { ...partitionFields, coordinatorPartition: t.whole },
  { groups: t.list(t.packed), consumers: t.list(t.packed) },
);

/**
 * The original caller of a request that a server of the cluster forwards, with its authenticated
 * identity and address.
 */
export interface Requester {
  readonly kind: "peer" | "client" | "user" | "anonymous";
  /** The user name, or "" for other kinds of callers. */
  readonly user: string;
  /** The address of the client. */
  readonly from: string;
}

export const requesterFields = {
  kind: t.word("peer", "client", "user", "anonymous"),
  user: t.label,
  from: t.text,
} as const;
export const asker = t.record(requesterFields);

/**
 * Carries a request about consumer groups to their coordinator. The inner request uses a method of
 * the managers, which forward such requests.
 */
export const groupRequestMethod = method(
  "groups.request",
  FORWARDED,
  {
    ...partitionFields,
    /** The name of the managers' method. `request` is its encoded request. */
    method: t.text,
    request: t.packed,
    /** The original caller, or null if the caller acts for itself. */
    asker: t.nullable(asker),
    /** The long-poll time of the inner request. */
    maxWaitMs: t.whole,
  },
  t.packed,
);

/**
 * Returns one page of the groups that the managers coordinated at feature level 1 and have frozen
 * for migration to a coordinator partition. The page lists the groups in name order, starting after
 * the name `after`. The coordinator repeats the call until it has all of them.
 */
export const exportGroupsMethod = readMethod(
  "manager.kept_groups",
  { coordinatorPartition: t.whole, after: t.label },
  {
    /** The next generation to assign. */
    generation: t.whole,
    /** The groups, encoded by `metadata/migrations/frozen_groups.ts`. */
    groups: t.list(t.binary),
    /** The name of the last group if more pages follow, and null otherwise. */
    last: t.nullable(t.name),
  },
);
export type ExportedGroups = ResponseOf<typeof exportGroupsMethod>;

/**
 * Reports that a coordinator partition has imported all of its groups, so that the managers can
 * delete them.
 */
export const groupsImportedMethod = method(
  "manager.taken_groups",
  harmlessBecause("the change cannot be reversed"),
  {
    coordinatorPartition: t.whole,
  },
  {
    /** How long a group is kept after its last member has left. 0 means forever. */
    retentionMs: t.whole,
    /** Whether the operator has given no time, so that only the groups of Kafka's clients expire. */
    isDefault: t.since(LASTING_GROUPS_LEVEL, t.flag, false),
  },
);
