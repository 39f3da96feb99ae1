/**
 * PURE. This module finds the jobs of a group that match a query, ordered by topic, partition and
 * offset.
 */

import { errorMatcher } from "../../../protocol/jobs/error_filter.ts";
import {
  type ExpectedJobs,
  type FailedAttempt,
  type JOB_STATES,
  type JobPosition,
  type JobQuery,
  type ListedJob,
  MAX_CHANGED_JOBS,
} from "../../../protocol/jobs/jobs.ts";
import type { JobRecord } from "../../workflows/job_record.ts";
import type { KeyQuery } from "../../../protocol/jobs/jobs_by_key.ts";
import { MAX_JOB_TIME_MS } from "../../../protocol/jobs/delays.ts";
import type { SharePartition, WorkGroup } from "../table/work_group.ts";
import { type FailureLog, MAX_ATTEMPTS_PER_JOB, RECORD_BYTES } from "../failures/failure_log.ts";
import { type JobRange, type JobState, spanValueOf } from "../table/job_states.ts";
import type { Dates } from "../../../base/time/dates.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";

export type VisibleState = typeof JOB_STATES[number];

export interface SearchContext {
  readonly group: WorkGroup;
  readonly failures: FailureLog;
  /** The current log time. */
  readonly nowMs: LogMs;
  readonly time: Dates;
  readonly recordOf?: (sharePartition: number, offset: number) => JobRecord | undefined;
  readonly runOf?: (sharePartition: number, offset: number) => RunningJob | null;
  readonly obstacleOf?: (owner: SharePartition, offset: number) => ListedJob["obstacle"];
  /** Returns the offsets of the jobs that wait for another job with their id, in order. */
  readonly awaitingIn?: (owner: SharePartition) => readonly number[];
}

/** A job that waits for another one with its id is delayed, even while it is due. */
export type VisibleRange = JobRange & { readonly isAwaiting?: boolean };

/** The fields of a listed job that only the leader of its coordinator knows. */
export type RunningJob = Pick<ListedJob, "progress" | "startedAtMs">;

export interface Match {
  readonly sharePartition: SharePartition;
  readonly jobs: JobRange;
}

/** For each state that users see, the stored states that such a job can have. */
export const STORED_STATES: Readonly<Record<VisibleState | "any", readonly JobState[]>> = {
  ready: ["waiting", "invisible"],
  delayed: ["waiting"],
  blocked: ["blocked"],
  suspended: ["waiting"],
  running: ["leased", "invisible"],
  dead: ["dead", "copied"],
  any: ["waiting", "invisible", "blocked", "leased", "dead", "copied"],
};
/** A page ends once its errors and progress have this size, so that the response fits into a frame. */
const PAGE_ERROR_BYTES = 512 * 1024;

/** Returns the state that users see, or null for a finished job. It agrees with `jobCounts`. */
export function visibleStateOf(job: VisibleRange, nowMs: LogMs): VisibleState | null {
  const { state, dueAtMs, isSuspended, isAwaiting } = job;
  if (state === "waiting") {
    if (isAwaiting) return "delayed";
    return dueAtMs <= nowMs ? "ready" : isSuspended ? "suspended" : "delayed";
  }
  if (state === "invisible") return dueAtMs <= nowMs ? "ready" : "running";
  if (state === "leased") return "running";
  if (state === "copied") return "dead";
  return state === "finished" ? null : state;
}

/** Splits ranges so that each of the `awaiting` offsets is alone and marked. Both must ascend. */
export function* separatingAwaiting(
  awaiting: readonly number[] | undefined,
  ranges: Iterable<JobRange>,
): Generator<VisibleRange, void, void> {
  if (!awaiting?.length) return yield* ranges;
  let at = 0;
  for (const jobs of ranges) {
    let { from } = jobs;
    for (; at < awaiting.length && awaiting[at] < jobs.to; at += 1) {
      const offset = awaiting[at];
      if (offset < from) continue;
      if (offset > from) yield { ...jobs, from, to: offset };
      from = offset + 1;
      yield { ...jobs, from: offset, to: from, isAwaiting: true };
    }
    if (from < jobs.to) yield { ...jobs, from };
  }
}

/**
 * Returns the share partitions of a group, ordered by topic and partition. If a topic was created
 * again and the group still has state for the deleted one, only the new state is included.
 */
export function currentSharePartitions({ sharePartitions }: WorkGroup): SharePartition[] {
  return [...sharePartitions.values()]
    .sort((left, right) => comparePartitions(left, right) || right.number - left.number)
    .filter((one, at, sorted) => at === 0 || comparePartitions(sorted[at - 1], one) !== 0);
}

/** Returns whether a query can match a job as soon as that has been scanned. */
export function matchesNewJobs({ state, error }: Pick<JobQuery, "state" | "error">): boolean {
  return error === null && [null, "ready", "delayed", "blocked"].includes(state);
}

/** Returns a page of at most `limit` jobs. */
export function listJobs(context: SearchContext, query: JobQuery, limit: number) {
  return listMatches(context, matches(context, query), limit);
}

export function listMatches(context: SearchContext, found: Iterable<Match>, limit: number) {
  const listed: ListedJob[] = [];
  let bytes = 0;
  for (const { sharePartition, jobs } of found) {
    for (let offset = jobs.from; offset < jobs.to; offset += 1) {
      if (listed.length >= limit || bytes >= PAGE_ERROR_BYTES) {
        return { jobs: listed, hasMore: true };
      }
      const job = describeJob(context, sharePartition, offset)!;
      listed.push(job);
      // A UTF-16 code unit takes at most three bytes.
      bytes += 3 * ((job.progress?.length ?? 0) + (job.obstacle?.reason.length ?? 0));
      for (const { worker, message, stack } of job.errors) {
        bytes += RECORD_BYTES + 3 * (worker.length + message.length + (stack?.length ?? 0));
      }
    }
  }
  return { jobs: listed, hasMore: false };
}

/** Returns the next jobs for a bulk action, and the position after which the next page starts. */
export function selectJobs(
  context: SearchContext,
  query: JobQuery,
  limit: number = MAX_CHANGED_JOBS,
) {
  return selectionOf(matches(context, query), query, limit);
}

/** Like {@link selectJobs}, for the jobs that might match the query if all errors were stored. */
export function selectJobsWithoutErrors(context: SearchContext, query: JobQuery, limit: number) {
  return selectionOf(undecidedMatches(context, query), query, limit);
}

/** Returns the jobs of one share partition from an offset on that match a query without its key. */
export function* candidatesIn(
  context: SearchContext,
  sharePartition: SharePartition,
  { state, error, stack, withoutErrors }: Pick<
    KeyQuery,
    "state" | "error" | "stack" | "withoutErrors"
  >,
  from: number,
): Generator<JobRange, void, void> {
  const { topic, partition, raftGroupId } = sharePartition;
  const group = { ...context.group, sharePartitions: new Map([[raftGroupId, sharePartition]]) };
  const query = { state, topic, error, stack, after: { topic, partition, offset: from - 1 } };
  const find = withoutErrors ? undecidedMatches : matches;
  for (const { jobs } of find({ ...context, group }, query)) yield jobs;
}

function* undecidedMatches(context: SearchContext, query: JobQuery): Generator<Match, void, void> {
  if (query.error === null) return;
  const hasText = errorMatcher(query.error, query.stack);
  for (const { sharePartition, jobs } of matches(context, { ...query, error: null })) {
    const isRunning = visibleStateOf(jobs, context.nowMs) === "running";
    const expected = Math.min(jobs.attempts - Number(isRunning), MAX_ATTEMPTS_PER_JOB);
    for (let from = jobs.from; from < jobs.to && expected > 0; from += 1) {
      const errors = context.failures.of(sharePartition, from);
      if (errors.length >= expected || errors.some(hasText)) continue;
      yield { sharePartition, jobs: { ...jobs, from, to: from + 1 } };
    }
  }
}

export function selectionOf(found: Iterable<Match>, query: Pick<JobQuery, "state">, limit: number) {
  const selected: ExpectedJobs[] = [];
  let room = limit;
  for (const { sharePartition: { number, topic, partition }, jobs } of found) {
    const { from } = jobs;
    const stamp = spanValueOf(jobs);
    const to = Math.min(jobs.to, from + room);
    // Without a state in the query, a job still matches after it has started or failed.
    selected.push({ sharePartition: number, from, to, state: query.state, stamp });
    room -= to - from;
    if (room === 0) return { jobs: selected, next: { topic, partition, offset: to - 1 } };
  }
  return { jobs: selected, next: null };
}

/** Returns one job, or null if it is finished or the table does not cover it. */
export function describeJob(
  { failures, nowMs, time, runOf, obstacleOf, recordOf }: SearchContext,
  sharePartition: SharePartition,
  offset: number,
): ListedJob | null {
  const { number, topic, partition, raftGroupId, table } = sharePartition;
  const job = table.at(offset);
  if (job === null || job.state === "finished") return null;
  const obstacle = obstacleOf?.(sharePartition, offset) ?? null;
  const isAwaiting = obstacle?.awaits !== undefined;
  const state = visibleStateOf({ ...job, isAwaiting }, nowMs)!;
  const { dueAtMs, diedAtMs, priority, attempts } = job;
  const run = state === "running" ? runOf?.(number, offset) : null;
  const hasDueTime = state === "ready" || (state === "delayed" && !isAwaiting) ||
    (state === "suspended" && dueAtMs < MAX_JOB_TIME_MS);
  return {
    topic,
    partition,
    offset,
    raftGroupId,
    sharePartition: number,
    state,
    stamp: spanValueOf(job),
    priority,
    attempts,
    readyAtMs: hasDueTime && dueAtMs > 0 ? time.toDate(dueAtMs, nowMs) : null,
    diedAtMs: state === "dead" ? time.toDate(diedAtMs, nowMs) : null,
    isDeadLettered: job.state === "copied",
    errors: failures.of(sharePartition, offset)
      .map((error) => ({ ...error, atMs: time.toDate(error.atMs, nowMs) })),
    progress: run?.progress ?? recordOf?.(number, offset)?.lifetime?.progress ?? null,
    startedAtMs: run?.startedAtMs ?? null,
    obstacle,
  };
}

function* matches(
  { group, failures, nowMs, awaitingIn }: SearchContext,
  { state, topic, error, stack, after }: JobQuery,
): Generator<Match, void, void> {
  const hasText = error === null ? null : errorMatcher(error, stack);
  for (const sharePartition of currentSharePartitions(group)) {
    const order = after === null ? 1 : comparePartitions(sharePartition, after);
    if (order < 0 || (topic !== null && sharePartition.topic !== topic)) continue;
    const from = order === 0 ? after!.offset + 1 : 0;
    const dueByMs = state === "ready" ? nowMs : Infinity;
    const candidates = hasText === null
      ? sharePartition.table.listIn(STORED_STATES[state ?? "any"], from, Infinity, dueByMs)
      : jobsWithError(failures, sharePartition, from, hasText);
    for (const jobs of separatingAwaiting(awaitingIn?.(sharePartition), candidates)) {
      const visible = visibleStateOf(jobs, nowMs);
      if (visible !== null && visible === (state ?? visible)) yield { sharePartition, jobs };
    }
  }
}

function* jobsWithError(
  failures: FailureLog,
  sharePartition: SharePartition,
  from: number,
  hasText: (error: FailedAttempt) => boolean,
): Generator<JobRange, void, void> {
  for (const offset of failures.offsetsOf(sharePartition, from)) {
    if (failures.of(sharePartition, offset).some(hasText)) yield sharePartition.table.at(offset)!;
  }
}

type Partition = Omit<JobPosition, "offset">;

export function comparePartitions(left: Partition, right: Partition): number {
  if (left.topic === right.topic) return left.partition - right.partition;
  return left.topic < right.topic ? -1 : 1;
}
