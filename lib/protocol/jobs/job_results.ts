/**
 * PURE. This module declares the methods that read the status of a job and the results of a work
 * group. A result is the stored outcome of a finished job.
 */

import { CHILD_PROGRESS_LEVEL } from "../../base/levels.ts";
import { utf8, utf8Length } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { exceedsJsonLimits } from "../../base/encoding/json.ts";
import { DEBOUNCE_LEVEL, JOB_HISTORY_LEVEL } from "../../base/stored_levels.ts";
import { failedAttempt, JOB_STATES } from "./jobs.ts";
import { method, partitionFields, readMethod, type RequestOf } from "../method.ts";
import { imitationField, restartsField } from "./reruns.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";

/** The size of a result's value, as JSON in UTF-8. */
export const MAX_RESULT_BYTES = 64 * 1024;
/** The size of a job's progress, as JSON in UTF-8. */
export const MAX_PROGRESS_BYTES = 1024;
/** Serializing a much deeper value would overflow the stack of the server that shows it. */
export const MAX_RESULT_DEPTH = 100;

/** Returns which limit the JSON text of a result or of progress exceeds, or null if none. */
export function exceededLimitOf(json: string, maxBytes: number): string | null {
  if (3 * json.length > maxBytes && utf8Length(json) > maxBytes) {
    return `its JSON is larger than the limit of ${maxBytes} bytes`;
  }
  const isTooDeep = json.length > 2 * MAX_RESULT_DEPTH &&
    exceedsJsonLimits(utf8(json), Infinity, MAX_RESULT_DEPTH);
  return isTooDeep ? `it is nested more than ${MAX_RESULT_DEPTH} levels deep` : null;
}

/** The longest time for which a coordinator delays its response about a job. */
export const MAX_STATUS_WAIT_MS = 60_000;

/** A job has the outcome `dead` only after it has left the list of dead jobs. */
export const RESULT_OUTCOMES = ["done", "cancelled", "expired", "lost", "dead"] as const;
export type ResultOutcome = typeof RESULT_OUTCOMES[number];

/**
 * The states of a job that exists. It is `unscanned` until its group has read it, and `forgotten`
 * if it is finished and has no stored result.
 */
export const STATUS_STATES = [
  "unscanned",
  ...JOB_STATES,
  "done",
  "cancelled",
  "expired",
  "lost",
  "forgotten",
] as const;
export type StatusState = typeof STATUS_STATES[number];

const UNENDED_STATES: readonly StatusState[] = [
  "unscanned",
  "ready",
  "delayed",
  "blocked",
  "running",
  "suspended",
];

/** Returns whether a job in this state will not run again, unless it is retried by hand. */
export function hasEnded(state: StatusState): boolean {
  return !UNENDED_STATES.includes(state);
}

// These types are written out, because the package's type declarations cannot be inferred.

/** The decoded form of {@link resultFields} and {@link successorField}. */
interface ResultDetails {
  readonly id: string | null;
  readonly attempts: number;
  readonly value: string | null;
  readonly error: {
    readonly attempt: number;
    readonly atMs: number;
    readonly worker: string;
    readonly message: string;
    readonly stack: string | null;
  } | null;
  readonly enqueuedAtMs: number | null;
  readonly runMs: number | null;
  readonly successor: number | null;
}

/** The address of a job. With a Raft group id, it never refers to a later topic of that name. */
export interface PinnedAddress {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly raftGroupId: string | null;
}

export interface WireJobStatus extends PinnedAddress, ResultDetails {
  readonly raftGroupId: string;
  readonly state: StatusState;
  readonly progress: string | null;
  readonly readyAtMs: number | null;
  readonly endedAtMs: number | null;
  readonly version: number;
  readonly children: ChildCounts | null;
}

/** How far the children of a job's latest call of `children` have come. */
export interface ChildCounts {
  /** The number of children in the call. */
  readonly total: number;
  /** The number of those that are done. */
  readonly done: number;
  /** The number of those that are dead, cancelled, expired or lost. A retry can lower it. */
  readonly dead: number;
}

export interface ListedResult extends Omit<PinnedAddress, "raftGroupId">, ResultDetails {
  readonly count: number;
  readonly sequence: number;
  readonly outcome: ResultOutcome;
  readonly endedAtMs: number;
}

/** The fields of a result. Each nullable field is null if it is unknown or does not apply. */
export const resultFields = {
  id: t.nullable(t.text),
  attempts: t.whole,
  /** The JSON text of the value that the worker reported. */
  value: t.nullable(t.text),
  /** The last failed attempt of a job that is not done. */
  error: t.nullable(failedAttempt),
  /** The producer's timestamp. */
  enqueuedAtMs: t.nullable(t.whole),
  /** The duration of the attempt that completed the job. */
  runMs: t.nullable(t.whole),
} as const;

/** The offset of the job that has superseded a cancelled one. Both are in the same partition. */
export const successorField: t.Codec<number | null> = t.since(
  DEBOUNCE_LEVEL,
  t.nullable(t.whole),
  null,
);

const addressFields = { topic: t.name, partition: t.whole, offset: t.whole } as const;

export const pinnedAddress: t.Codec<PinnedAddress> = t.record({
  ...addressFields,
  raftGroupId: t.nullable(t.token),
});

const jobStatus: t.Codec<WireJobStatus> = t.record({
  ...addressFields,
  raftGroupId: t.token,
  state: t.word(...STATUS_STATES),
  ...resultFields,
  /** The JSON text of a running job's progress. */
  progress: t.nullable(t.text),
  readyAtMs: t.nullable(t.whole),
  /** The time at which the job finished or died. */
  endedAtMs: t.nullable(t.whole),
  /** A number that changes with the state, the attempts, the progress and the counts of children. */
  version: t.whole,
  successor: successorField,
  children: t.since(
    CHILD_PROGRESS_LEVEL,
    t.nullable(t.record({ total: t.whole, done: t.whole, dead: t.whole })),
    null,
  ),
});

/** Returns the status of one job, which is named by its address or else by its id. */
export const jobStatusMethod = readMethod("groups.job_status", {
  ...partitionFields,
  group: t.name,
  address: t.nullable(pinnedAddress),
  id: t.nullable(t.text),
  /**
   * What the coordinator waits for: a status whose version is not `knownVersion`, or the end of the
   * job. With `result`, it waits for the end only if the group keeps results.
   */
  until: t.word("change", "end", "result"),
  knownVersion: t.nullable(t.whole),
  maxWaitMs: t.whole,
}, {
  /** The status, or null if the group has no such job. */
  job: t.nullable(jobStatus),
  keepsResults: t.flag,
});
export type JobStatusRequest = RequestOf<typeof jobStatusMethod>;

const listedResult: t.Codec<ListedResult> = t.record({
  ...addressFields,
  /** The number of adjacent jobs that this result stands for. */
  count: t.whole,
  /** The position of the result among those of its group. */
  sequence: t.whole,
  outcome: t.word(...RESULT_OUTCOMES),
  ...resultFields,
  endedAtMs: t.whole,
  successor: successorField,
});

/** Returns a page of results, newest first. A page of large results may be shorter than `limit`. */
export const listResultsMethod = readMethod(
  "groups.list_results",
  {
    ...partitionFields,
    group: t.name,
    outcome: t.nullable(t.word(...RESULT_OUTCOMES)),
    /** The page holds results with lower sequence numbers than this. */
    before: t.nullable(t.whole),
    limit: t.whole,
  },
  { results: t.list(listedResult), hasMore: t.flag },
);

const percentiles = t.record({ samples: t.whole, p50: t.whole, p95: t.whole, p99: t.whole });
export type Percentiles = t.Decoded<typeof percentiles>;

const jobStatistics = t.record({
  /** The number of jobs that have a stored result. */
  results: t.whole,
  resultBytes: t.whole,
  oldestResultAgeMs: t.nullable(t.whole),
  /** The total of the results that were deleted early because of the size limit. */
  evictedResults: t.whole,
  lastEvictionAgeMs: t.nullable(t.whole),
  waitingMs: t.nullable(percentiles),
  runningMs: t.nullable(percentiles),
});
export type WireJobStatistics = t.Decoded<typeof jobStatistics>;

export const jobStatisticsMethod = readMethod(
  "groups.job_statistics",
  { ...partitionFields, group: t.name },
  jobStatistics,
);

const savedResultFields = {
  offset: t.whole,
  count: t.whole,
  outcome: t.word(...RESULT_OUTCOMES),
  endedAtMs: t.whole,
  ...resultFields,
  successor: successorField,
  isImitation: imitationField,
  restarts: restartsField,
} as const;
const savedIdFields = {
  offset: t.whole,
  id: t.text,
  enqueuedAtMs: t.nullable(t.whole),
  isImitation: imitationField,
} as const;

/** Results, oldest first, and the ids of unfinished jobs, as they are stored in a backup. */
export const resultPage = t.record({
  results: t.list(t.record({ topic: t.name, partition: t.whole, ...savedResultFields })),
  ids: t.list(t.record({ topic: t.name, partition: t.whole, ...savedIdFields })),
  /** If it is set, these results have no entries in the group's history, which began at this date. */
  unrecordedUntilMs: t.since(JOB_HISTORY_LEVEL, t.nullable(t.whole), null),
});
export type ResultPage = t.Decoded<typeof resultPage>;

/** Returns the results from a sequence number on, oldest first. */
export const saveResultsMethod = readMethod(
  "groups.save_results",
  { ...partitionFields, group: t.name, from: t.whole },
  {
    results: t.list(t.record({ sharePartition: t.whole, ...savedResultFields })),
    /** The `from` of the next page, or null on the last page. */
    next: t.nullable(t.whole),
    /** The sequence number that the next new result will get. */
    end: t.whole,
    /**
     * It is set if jobs had finished before the group's history began at `untilMs`. The results of
     * this page with indexes in [from, to) are among them.
     */
    unrecorded: t.since(
      JOB_HISTORY_LEVEL,
      t.nullable(t.record({ from: t.whole, to: t.whole, untilMs: t.whole })),
      null,
    ),
  },
);

/** Returns the ids of unfinished jobs from an offset on. `next` is null on the last page. */
export const saveIdsMethod = readMethod(
  "groups.save_ids",
  { ...partitionFields, group: t.name, sharePartition: t.whole, from: t.whole },
  { ids: t.list(t.record(savedIdFields)), next: t.nullable(t.whole) },
);

/** Restores results and ids after the states of their jobs. A repeated request changes nothing. */
export const restoreResultsMethod = method(
  "groups.restore_results",
  harmlessBecause("it only adds results that are missing"),
  { ...partitionFields, group: t.name, page: resultPage },
  {},
);

/**
 * Returns the offset after the last committed message of a partition, including the messages
 * behind an open transaction. Only servers may call this method.
 */
export const highWatermarkMethod = readMethod(
  "broker.high_watermark",
  partitionFields,
  { offset: t.whole },
);
