/**
 * PURE. How the leaders of partitions and the homes of groups pass positions to each other: those of
 * consumer groups, and of the consumers of the HTTP API.
 */

import * as t from "../../base/codec.ts";
import { type AnswerOf, method, partitionFields, readMethod } from "./method.ts";
import { HOMES_SINCE } from "./work.ts";

const POSITIONS = { since: HOMES_SINCE, act: "keep positions in the homes of groups" } as const;

/** A partition whose positions are meant; its id is that of one topic, and never returns. */
export const place = t.record({ topic: t.name, partition: t.whole, groupId: t.token });
export type Place = t.Decoded<typeof place>;

/** Which offsets a partition has; `missing`: those that no message has, behind its start. */
export const statedOffsets = t.record({
  startOffset: t.whole,
  endOffset: t.whole,
  missing: t.list(t.record({ from: t.whole, to: t.whole })),
});
export type StatedOffsets = t.Decoded<typeof statedOffsets>;

const positionChange = t.record({
  place,
  /** In the form that it had in the partition's own log. */
  command: t.binary,
  /** Null for commands that do not depend on them. */
  offsets: t.nullable(statedOffsets),
});
export type PositionChange = t.Decoded<typeof positionChange>;

export const changePositionsMethod = method(
  "groups.change_positions",
  { ...partitionFields, changes: t.list(positionChange) },
  {
    /** One for each change, in the form that the partition gave them. */
    answers: t.list(t.packed),
  },
  POSITIONS,
);

/**
 * What clients ask about the offsets of their groups in many partitions at once. A home answers as the
 * partitions would.
 */
export const groupOffsetsMethod = method("groups.offsets", {
  ...partitionFields,
  asks: t.list(t.record({
    place,
    /** Name of a method of partitions, with a request of that. */
    method: t.text,
    request: t.packed,
  })),
}, {
  answers: t.list(t.record({
    answer: t.packed,
    /** In the form of `errorToWire`; null where there is an answer. */
    error: t.packed,
  })),
}, POSITIONS);

/** Positions in one partition; linearizable. */
export const positionMethod = readMethod("groups.position", {
  ...partitionFields,
  place,
  group: t.nullable(t.name),
  consumer: t.nullable(t.whole),
}, {
  /** Of the group, with the claim that it is behind; null: there is none. */
  kept: t.nullable(t.record({
    generation: t.whole,
    member: t.text,
    offset: t.nullable(t.whole),
    metadata: t.nullable(t.text),
    leaderEpoch: t.nullable(t.whole),
    /** An open transaction may have moved it on. */
    undecided: t.flag,
  })),
  /** From where the consumer goes on; null: it never came here. */
  next: t.nullable(t.whole),
  /** How many of its requests were answered. */
  turn: t.whole,
}, POSITIONS);

/** How far the home's groups are through with a partition; linearizable. */
export const finishedMethod = readMethod("groups.finished", { ...partitionFields, place }, {
  /** All have finished what is before it; null: the home has no group of the topic. */
  offset: t.nullable(t.whole),
}, POSITIONS);

/** All positions in these partitions, for metrics: as far as the home has them at the moment. */
export const positionsMethod = readMethod(
  "groups.positions",
  { ...partitionFields, groupIds: t.list(t.token) },
  {
    partitions: t.list(t.record({
      groupId: t.token,
      groups: t.list(t.record({ group: t.text, offset: t.nullable(t.whole) })),
      /** Where the consumers of the HTTP API go on. */
      consumers: t.list(t.whole),
      /** `open`: jobs before `next` that are neither finished nor dead. */
      work: t.list(t.record({ group: t.name, next: t.whole, oldestOpen: t.whole, open: t.whole })),
    })),
  },
  POSITIONS,
);
export type PartitionPositions = AnswerOf<typeof positionsMethod>["partitions"][number];

/**
 * What a partition has kept itself of the groups and consumers of one home. From the answer on it
 * keeps no more: the home is to take it over.
 */
export const keptPositionsMethod = readMethod(
  "broker.kept_positions",
  { ...partitionFields, home: t.whole },
  { groups: t.list(t.packed), consumers: t.list(t.packed) },
  POSITIONS,
);

/** A caller for whom a server of the cluster asks: who it has proved to be, and from where it calls. */
export interface Asker {
  readonly kind: "peer" | "client" | "user" | "anonymous";
  /** Name of the user; "" for the others. */
  readonly user: string;
  /** Address of the client. */
  readonly from: string;
}

export const askerFields = {
  kind: t.word("peer", "client", "user", "anonymous"),
  user: t.label,
  from: t.text,
} as const;
export const asker = t.record(askerFields);

/**
 * What the members of consumer groups ask for, and who looks at them. Each request is that of a method
 * of the managers, who have coordinated groups up to the level before.
 */
export const groupRequestMethod = method(
  "groups.request",
  {
    ...partitionFields,
    /** Name of the managers' method, with a request of that. */
    method: t.text,
    request: t.packed,
    /** Null: the caller asks for itself. */
    asker: t.nullable(asker),
    /** The answer may be held back this long. */
    maxWaitMs: t.whole,
  },
  t.packed,
  { since: HOMES_SINCE, act: "ask the homes of groups" },
);

/**
 * What the managers have of the groups of one home, by name from `after` on: nothing changes there any
 * more. A home asks until it has all.
 */
export const keptGroupsMethod = readMethod(
  "manager.kept_groups",
  { home: t.whole, after: t.label },
  {
    /** The next that a group gets. */
    generation: t.whole,
    /** See `metadata/moved_groups.ts`. */
    groups: t.list(t.binary),
    /** The last of them where there are more; else null. */
    last: t.nullable(t.name),
  },
  POSITIONS,
);
export type KeptGroups = AnswerOf<typeof keptGroupsMethod>;

/** A home has all groups that the managers had for it: they forget these. */
export const takenGroupsMethod = method("manager.taken_groups", { home: t.whole }, {
  /** Time after a group's last member left when the group is deleted; 0: never. */
  retentionMs: t.whole,
}, POSITIONS);
