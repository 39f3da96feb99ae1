/**
 * PURE. What workers of a work group ask the leader of the group's home for: it hands out jobs one by
 * one, and keeps what became of them.
 */

import * as t from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { type AnswerOf, method, partitionFields, readMethod, type RequestOf } from "./method.ts";
import { receiver } from "./partitions.ts";

/** A header with the time before which a message is not to be worked on, milliseconds since 1970. */
export const NOT_BEFORE_HEADER = "trilog-not-before";
/** The same for the time from which on it need not be worked on any more. */
export const EXPIRES_HEADER = "trilog-expires";

/** Why a group hands out no new jobs of a partition, and what helps. */
export const FULL_TABLE = "it keeps a million ranges of jobs that are put off, out or dead; " +
  "new ones follow as these are finished (trilog group dead --drop finishes the dead)";

/**
 * The topic whose partitions are the homes of groups: placed, moved and recovered like all others. It
 * holds no messages, and is not among the topics that clients list.
 */
export const HOMES_TOPIC = "trilog.internal.groups";
export const HOMES = 16;
/** Level of a cluster from which on it may have them. */
export const HOMES_SINCE = 2;
const WORK = { since: HOMES_SINCE, act: "use work groups" } as const;

export function noSuchWork(group: string): TrilogError {
  const message = `Cannot find work group ${group}: there is none of that name`;
  return new TrilogError("no_such_group", message);
}

/** Makes the homes where there are none yet, for a worker on these topics. */
export const openHomesMethod = method("manager.open_homes", { topics: t.list(t.name) }, {}, WORK);

/** What a person may set of a work group. */
export const workSettings = t.record({
  /** A job that failed is handed out so many times more, then it is dead. */
  retries: t.whole,
  /** Pause before the first retry; it doubles with each one more, up to the longest. */
  backoffMs: t.whole,
  longestBackoffMs: t.whole,
  /** A worker that is not heard for so long has lost its jobs. */
  leaseMs: t.whole,
  /** Topic that gets copies of dead jobs; null: they stay listed. */
  deadLetters: t.nullable(t.name),
  /** Later jobs of a key wait while one of them is out, or waits for a retry. */
  ordered: t.flag,
  /** Where it begins in topics that are new to it; null: as the worker asks that comes first. */
  begins: t.nullable(t.word("earliest", "latest")),
});
export type WorkSettings = t.Decoded<typeof workSettings>;

const wantedSettings = t.record({
  retries: t.nullable(t.whole),
  backoffMs: t.nullable(t.whole),
  longestBackoffMs: t.nullable(t.whole),
  leaseMs: t.nullable(t.whole),
  /** Empty: no topic. */
  deadLetters: t.nullable(t.label),
  ordered: t.nullable(t.flag),
  begins: t.nullable(t.word("earliest", "latest")),
});
/** Settings to change; null for those that stay as they are. */
export type WantedSettings = t.Decoded<typeof wantedSettings>;

export const UNCHANGED_SETTINGS: WantedSettings = {
  retries: null,
  backoffMs: null,
  longestBackoffMs: null,
  leaseMs: null,
  deadLetters: null,
  ordered: null,
  begins: null,
};

/** One delivery of one job. */
const deliveryFields = {
  /** Number of the group's partition in its home. */
  lane: t.whole,
  offset: t.whole,
  delivery: t.whole,
} as const;
const delivery = t.record(deliveryFields);
export type Delivery = t.Decoded<typeof delivery>;

/** `release`: as if it had not been handed out. */
export type Outcome = "done" | "retry" | "release" | "reject";

const workResult = t.record({
  ...deliveryFields,
  outcome: t.word("done", "retry", "release", "reject"),
  /** Pause before the next try; null: as the group's settings say. */
  pauseMs: t.nullable(t.whole),
});
export type WorkResult = t.Decoded<typeof workResult>;

const job = t.record({
  ...deliveryFields,
  topic: t.name,
  partition: t.whole,
  /** 1 for the first. */
  attempt: t.whole,
  timestampMs: t.packed as t.Codec<number>,
  key: t.nullable(t.binary),
  value: t.nullable(t.binary),
  headers: t.list(t.record({ key: t.text, value: t.nullable(t.binary) })),
});
export type WorkJob = t.Decoded<typeof job>;

export const workMethod = method("groups.work", {
  ...partitionFields,
  group: t.name,
  /** The worker's own name: random, and never used again. */
  worker: t.token,
  /** For people: which program it is. */
  client: t.label,
  topics: t.list(t.name),
  /** Only jobs of these partitions; null: of all that the topics have. */
  places: t.nullable(t.list(t.record({ topic: t.name, partition: t.whole }))),
  /** Where a topic is new to the group, it begins behind the last message, not at the first. */
  fromEnd: t.flag,
  /** They count in its first turn, and where there is no such group. */
  settings: wantedSettings,
  results: t.list(workResult),
  /**
   * Number of this call among those of the worker that ask for jobs: a repeat gets the same ones. 0:
   * it asks for none.
   */
  turn: t.whole,
  /** Jobs that it has room for, and their bytes. */
  room: t.whole,
  roomBytes: t.whole,
  /**
   * All deliveries that it has, to keep its leases under a new leader; null: says nothing. A worker that
   * has none and asks for none has left.
   */
  held: t.nullable(t.list(delivery)),
  /** The answer may be held back this long while there is no job. */
  maxWaitMs: t.whole,
}, {
  jobs: t.list(job),
  leaseMs: t.whole,
  /** Of those that it said it held: what other workers may have by now. */
  lost: t.list(delivery),
}, WORK);
export type WorkRequest = RequestOf<typeof workMethod>;
export type WorkAnswer = AnswerOf<typeof workMethod>;

/** A partition in which a group begins anew. */
export const resetPlace = t.record({
  topic: t.name,
  partition: t.whole,
  /** Of the partition. */
  groupId: t.token,
  /** Of the first job; null: the group does not know the partition any more. */
  offset: t.nullable(t.whole),
});

/** Revives or drops a group's dead jobs. */
export const deadJobsMethod = method(
  "groups.dead_jobs",
  {
    ...partitionFields,
    group: t.name,
    /** `revive`: they wait again, as if they had never been handed out. `drop`: they are finished. */
    act: t.word("revive", "drop"),
  },
  { jobs: t.whole },
  WORK,
);

/** Has a group without workers begin anew in partitions, or forget them. */
export const resetWorkMethod = method(
  "groups.reset_work",
  { ...partitionFields, group: t.name, places: t.list(resetPlace) },
  {},
  WORK,
);

/** Forgets a group and how far it has come. */
export const deleteWorkMethod = method(
  "groups.delete_work",
  { ...partitionFields, group: t.name },
  { existed: t.flag },
  WORK,
);

export const listWorkMethod = readMethod("groups.list_work", partitionFields, {
  groups: t.list(t.record({
    group: t.name,
    topics: t.list(t.name),
    workers: t.whole,
    partitions: t.whole,
  })),
}, WORK);
export type WorkSummary = AnswerOf<typeof listWorkMethod>["groups"][number];

/** How far a group has come in a partition, as a backup keeps it. Jobs that are out wait again. */
export const savedLane = t.record({
  topic: t.name,
  partition: t.whole,
  /** All jobs before it are finished. */
  first: t.whole,
  finished: t.whole,
  lost: t.whole,
  /** From `first` on, neighbours that are alike together; those after them were never handed out. */
  jobs: t.list(t.record({
    count: t.whole,
    state: t.word("finished", "waiting", "dead"),
    tries: t.whole,
    /** Stamp from which a waiting job may be handed out, or of a dead one's end; else 0. */
    stampMs: t.whole,
  })),
});
export type SavedLane = t.Decoded<typeof savedLane>;

/** The offset after the last saved job. */
export function endOfSavedLane({ first, jobs }: Pick<SavedLane, "first" | "jobs">): number {
  return jobs.reduce((offset, { count }) => offset + count, first);
}

export const saveLaneMethod = readMethod(
  "groups.save_lane",
  { ...partitionFields, group: t.name, topic: t.name, partition: t.whole },
  savedLane,
  WORK,
);

/** Makes a group, where there is none, and has it go on in a partition that it does not know yet. */
export const restoreLaneMethod = method(
  "groups.restore_lane",
  {
    ...partitionFields,
    group: t.name,
    settings: workSettings,
    lane: t.nullable(savedLane),
  },
  {},
  WORK,
);

const workLane = t.record({
  topic: t.name,
  partition: t.whole,
  /** All jobs before it are finished; those from `next` on were never handed out. */
  first: t.whole,
  next: t.whole,
  /** The first job that is neither finished nor dead, or `next`. */
  oldestOpen: t.whole,
  /** See {@link FULL_TABLE}. */
  isFull: t.flag,
  /** Of those before `next`: what is due. */
  waiting: t.whole,
  /** Put off, or in the pause before a retry. */
  delayed: t.whole,
  taken: t.whole,
  dead: t.whole,
  lost: t.whole,
  finished: t.whole,
});
export type WorkLane = t.Decoded<typeof workLane>;

export const describeWorkMethod = readMethod(
  "groups.describe_work",
  { ...partitionFields, group: t.name },
  {
    settings: workSettings,
    createdAtMs: t.whole,
    lanes: t.list(workLane),
    workers: t.list(t.record({
      worker: t.token,
      client: t.label,
      host: t.label,
      jobs: t.whole,
      /** How long it has had the oldest of them. */
      oldestMs: t.whole,
      lastHeardMs: t.whole,
    })),
  },
  WORK,
);
export type WorkDescription = AnswerOf<typeof describeWorkMethod>;

/** The workers that got a job, as far as the leader of its group's home remembers. */
export const traceJobMethod = readMethod(
  "groups.trace_job",
  {
    ...partitionFields,
    group: t.name,
    topic: t.name,
    partition: t.whole,
    offset: t.whole,
  },
  { receivers: t.list(receiver) },
  WORK,
);
