/**
 * PURE. This module defines the states of jobs, and packs the state, attempts, priority and flags of
 * a job into one number, called its tag. It also sorts tags into the classes by which a table is
 * searched (see `span_map.ts`).
 *
 * All times of jobs are log times, which are read from the clock that timestamps the entries of the
 * coordinator partition's log.
 */

import type { LogMs } from "../../../base/time/time_kinds.ts";
import { type JobPriority, PRIORITIES } from "../../../protocol/jobs/work.ts";
import type { Span } from "./span_map.ts";

/**
 * The job states. Stored tables refer to them by index, so the order must never change. The last
 * three require feature level 3.
 *
 * - `finished` means that the job needs no further delivery.
 * - `waiting` means that the job may be delivered once its due time has come.
 * - `leased` means that the job was delivered to a worker, which runs it or has prefetched it.
 * - `dead` means that the job has failed and will not be retried.
 * - `blocked` means that the job waits for an earlier job with the same key.
 * - `copied` means that the job is dead and has been copied to the dead-letter topic.
 * - `invisible` means that the job was delivered to an SQS client. It has no lease, and is due again
 *   when its visibility timeout ends.
 */
export const STATES = [
  "finished",
  "waiting",
  "leased",
  "dead",
  "blocked",
  "copied",
  "invisible",
] as const;
export type JobState = typeof STATES[number];
export const SECOND_LEVEL_STATES = 4;

/** Each state uses one of these numbers, so a span stores only that one. The others are 0. */
export interface SpanValues {
  /** For leased jobs, the log index of the entry that delivered them. */
  readonly deliveryId: number;
  /**
   * For waiting, blocked and invisible jobs, the time from which they may be delivered, or 0 if
   * that is unknown.
   */
  readonly dueAtMs: LogMs;
  /** For dead and copied jobs, the time at which they became dead. */
  readonly diedAtMs: LogMs;
}

/** A range of adjacent jobs with the same state. */
export interface JobRange extends SpanValues {
  readonly from: number;
  readonly to: number;
  readonly state: JobState;
  /** The number of deliveries that count as attempts. */
  readonly attempts: number;
  readonly priority: JobPriority;
  /**
   * Whether the jobs are suspects, which may have crashed a worker. A job becomes a suspect when
   * a delivery ends without a report from its worker, or its worker abandons it.
   */
  readonly isSuspect: boolean;
  /** Whether the jobs were delivered to a worker that buffers them and starts them later. */
  readonly isPrefetched: boolean;
  /** Whether the jobs wait for a time, a signal or their children. Their due time is the deadline. */
  readonly isSuspended: boolean;
  /** Whether the jobs have been delivered before, even if that did not count as an attempt. */
  readonly wasDelivered: boolean;
  /** Whether the jobs were retried after their death, so that they no longer expire. */
  readonly wasRevived: boolean;
}

export type JobProperties = Omit<JobRange, "from" | "to" | keyof SpanValues>;

/** The properties of a job that has never been delivered. */
export const NEW_JOB: JobProperties = {
  state: "waiting",
  attempts: 0,
  priority: "normal",
  isSuspect: false,
  isPrefetched: false,
  isSuspended: false,
  wasDelivered: false,
  wasRevived: false,
};

/** Returns whether a job waits for its first delivery. */
export function isUnstarted({ state, wasDelivered }: JobProperties): boolean {
  return (state === "waiting" || state === "blocked") && !wasDelivered;
}

export function isDead({ state }: Pick<JobProperties, "state">): boolean {
  return state === "dead" || state === "copied";
}

// From its lowest bit on, a tag holds the state, the priority, three flags, the attempts and one more
// flag.
const STATE_BITS = 0b111;
const PRIORITY_SHIFT = 3;
const SUSPECT = 1 << 5;
/** This bit means that a leased job is prefetched, and that any other job is suspended. */
const PREFETCHED_OR_SUSPENDED = 1 << 6;
const DELIVERED = 1 << 7;
const ATTEMPT = 1 << 8;
const REVIVED = 2 ** 48;

export function tagOf(job: JobProperties): number {
  return job.attempts * ATTEMPT + STATES.indexOf(job.state) +
    (PRIORITIES.indexOf(job.priority) << PRIORITY_SHIFT) + (job.isSuspect ? SUSPECT : 0) +
    (job.isPrefetched || job.isSuspended ? PREFETCHED_OR_SUSPENDED : 0) +
    (job.wasDelivered || job.attempts > 0 ? DELIVERED : 0) + (job.wasRevived ? REVIVED : 0);
}

export function jobRangeOf({ from, to, tag, value }: Span): JobRange {
  const state = STATES[tag & STATE_BITS];
  const hasDied = state === "dead" || state === "copied";
  const wasRevived = tag >= REVIVED;
  return {
    from,
    to,
    state,
    attempts: Math.floor((wasRevived ? tag - REVIVED : tag) / ATTEMPT),
    deliveryId: state === "leased" ? value : 0,
    dueAtMs: state === "leased" || hasDied ? 0 : value,
    diedAtMs: hasDied ? value : 0,
    priority: PRIORITIES[tag >>> PRIORITY_SHIFT & 0b11],
    isSuspect: (tag & SUSPECT) !== 0,
    isPrefetched: (tag & PREFETCHED_OR_SUSPENDED) !== 0 && state === "leased",
    isSuspended: (tag & PREFETCHED_OR_SUSPENDED) !== 0 && state !== "leased",
    wasDelivered: (tag & DELIVERED) !== 0,
    wasRevived,
  };
}

/** Returns the one number that the state of a job uses. */
export function spanValueOf({ deliveryId, dueAtMs, diedAtMs }: SpanValues): number {
  return deliveryId || dueAtMs || diedAtMs;
}

/**
 * Returns the stored form of a tag. A tag that feature level 2 can express has the form of that
 * level, so that tables need no conversion. All other tags are stored as negative numbers.
 */
export function storedTagOf(tag: number): number {
  const index = tag & STATE_BITS;
  const stored = Math.floor(tag / ATTEMPT) * SECOND_LEVEL_STATES + index;
  return index < SECOND_LEVEL_STATES && tagFromStored(stored) === tag ? stored : -tag;
}

const NORMAL_PRIORITY = PRIORITIES.indexOf("normal") << PRIORITY_SHIFT;

export function tagFromStored(stored: number): number {
  if (stored < 0) return -stored;
  const attempts = Math.floor(stored / SECOND_LEVEL_STATES);
  const flags = NORMAL_PRIORITY + (attempts > 0 ? DELIVERED : 0);
  return attempts * ATTEMPT + flags + stored % SECOND_LEVEL_STATES;
}

/**
 * The kinds of waiting jobs. A `fresh` job has never been delivered, and a `retry` is a job that
 * was delivered before and is not a `suspect`. Each kind has one queue for each priority, and the
 * number of a queue is also the class of its jobs.
 */
export const QUEUE_KINDS = ["fresh", "retry", "suspect"] as const;
export type QueueKind = typeof QUEUE_KINDS[number];
export const QUEUE_COUNT = QUEUE_KINDS.length * PRIORITIES.length;
/** Invisible and suspended jobs have one class for each priority. Each later class is one state. */
const FIRST_INVISIBLE_CLASS = QUEUE_COUNT;
const FIRST_SUSPENDED_CLASS = FIRST_INVISIBLE_CLASS + PRIORITIES.length;
const FIRST_STATE_CLASS = FIRST_SUSPENDED_CLASS + PRIORITIES.length;
/** The classes of the waiting jobs that are suspended, or were until their deadline came. */
export const SUSPENDED: number = (1 << PRIORITIES.length) - 1 << FIRST_SUSPENDED_CLASS;
export const CLASS_COUNT = FIRST_STATE_CLASS + STATES.length;

export function queueNumber(kind: QueueKind, priority: JobPriority): number {
  return QUEUE_KINDS.indexOf(kind) * PRIORITIES.length + PRIORITIES.indexOf(priority);
}

export function queueKindOf({ isSuspect, wasDelivered }: JobProperties): QueueKind {
  return isSuspect ? "suspect" : wasDelivered ? "retry" : "fresh";
}

function classOf(job: JobProperties): number {
  const { state, priority } = job;
  if (state === "waiting" && job.isSuspended) {
    return FIRST_SUSPENDED_CLASS + PRIORITIES.indexOf(priority);
  }
  if (state === "waiting") return queueNumber(queueKindOf(job), priority);
  if (state === "invisible") return FIRST_INVISIBLE_CLASS + PRIORITIES.indexOf(priority);
  return FIRST_STATE_CLASS + STATES.indexOf(state);
}

/** The class of a tag, indexed by its lowest eight bits. */
export const CLASS_OF_TAG: Uint8Array = Uint8Array.from(
  { length: ATTEMPT },
  (_, tag) => classOf(jobRangeOf({ from: 0, to: 0, tag, value: 0 })),
);

/** Returns the set of classes whose jobs are in one of some states. */
export function classesOf(...states: readonly JobState[]): number {
  let classes = 0;
  for (const state of states) classes |= classesOfState(state);
  return classes;
}

export function classesOfState(state: JobState): number {
  if (state === "waiting") return (1 << QUEUE_COUNT) - 1 | SUSPENDED;
  if (state === "invisible") return (1 << PRIORITIES.length) - 1 << FIRST_INVISIBLE_CLASS;
  return 1 << FIRST_STATE_CLASS + STATES.indexOf(state);
}

/**
 * Returns the set of classes whose jobs belong in the queues of a kind and some priorities. An
 * invisible or suspended job that is due again belongs in a `retry` queue.
 */
export function classesOfQueues(
  kind: QueueKind,
  priorities: readonly JobPriority[] = PRIORITIES,
): number {
  let classes = 0;
  for (const priority of priorities) {
    classes |= 1 << queueNumber(kind, priority);
    if (kind !== "retry") continue;
    classes |= 1 << FIRST_INVISIBLE_CLASS + PRIORITIES.indexOf(priority);
    classes |= 1 << FIRST_SUSPENDED_CLASS + PRIORITIES.indexOf(priority);
  }
  return classes;
}

/** The classes of the jobs that can be delivered once they are due. */
export const DELIVERABLE: number = classesOf("waiting", "invisible");
