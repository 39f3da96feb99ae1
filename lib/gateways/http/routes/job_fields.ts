/** This module converts groups, jobs and schedules to the fields of HTTP responses. */

import { optionalJsonText } from "../../../base/encoding/json_text.ts";
import { formatJobAddress, parseJobAddress } from "../../../protocol/jobs/job_address.ts";
import { supersededFields } from "../../../client/jobs/superseded.ts";
import type {
  JobAttempt,
  JobCounts,
  JobDetails,
  JobGroupDescription,
  JobRate,
} from "../../../client/jobs/job_types.ts";
import type { Schedule } from "../../../client/jobs/schedule_options.ts";
import { idempotencyKeyOf } from "../../../protocol/jobs/idempotency_key.ts";
import { asDelivered } from "../../../protocol/jobs/sent_origin.ts";
import { hasEnded, type ListedResult, type WireJobStatus } from "../../../protocol/mod.ts";
import type { jobStatus, storedResult } from "../declarations/results.ts";
import type { VersionSummary } from "../../../client/jobs/version_summary.ts";
import type { Json, JsonFields } from "../message.ts";
import type { groupDetails, jobCounts, listedJob } from "../declarations/groups.ts";
import type { schedule as scheduleSchema } from "../declarations/schedules.ts";
import { contentFields } from "./message_fields.ts";
import type { ValuesOf } from "../schema/object_schema.ts";
import type { ValueOf } from "../schema/schema.ts";

/** The latest time that RFC 3339 can express, and that generated clients can therefore parse. */
const LAST_TIME_MS = Date.UTC(9999, 11, 31, 23, 59, 59, 999);

export function countFields(counts: JobCounts): ValueOf<typeof jobCounts> {
  const { ready, delayed, blocked, running, suspended, dead, unscanned, oldestReadyAgeMs } = counts;
  return {
    ready,
    delayed,
    blocked,
    running,
    suspended,
    dead,
    unscanned,
    oldest_ready_age_seconds: oldestReadyAgeMs === null ? null : oldestReadyAgeMs / 1_000,
    completed: counts.completed,
    failed_attempts: counts.failedAttempts,
    cancelled: counts.cancelled,
    superseded: counts.superseded ?? 0,
    expired: counts.expired,
    lost: counts.lost,
  };
}

export function groupFields(description: JobGroupDescription): ValuesOf<typeof groupDetails> {
  const { group, topics, isPaused, counts, settings, overrides = [], workers } = description;
  const { rate, perKey = null, debounce = null, history = null } = settings;
  return {
    group,
    topics,
    paused: isPaused,
    counts: countFields(counts),
    settings: {
      retries: settings.retries,
      backoff_seconds: settings.backoffMs / 1_000,
      longest_backoff_seconds: settings.longestBackoffMs / 1_000,
      lease_seconds: settings.leaseMs / 1_000,
      dead_letters: settings.deadLetters,
      ordered: settings.ordered,
      timeout_seconds: settings.timeoutMs / 1_000,
      rate: rateFields(rate),
      concurrency: settings.concurrency,
      keep_dead_seconds: settings.keepDeadMs / 1_000,
      keep_results_seconds: settings.keepResultsMs / 1_000,
      steps: settings.steps,
      workflow: settings.steps,
      outcomes: settings.outcomes,
      per_key: perKey && { ...perKey, rate: rateFields(perKey.rate) },
      debounce: debounce &&
        { quiet_seconds: debounce.quietMs / 1_000, longest_seconds: debounce.longestMs / 1_000 },
      history: history && {
        topic: history.topic,
        log_topic: history.logTopic,
        inputs: history.inputs,
        keep_seconds: history.keepMs && history.keepMs / 1_000,
        keep_bytes: history.keepBytes,
      },
    },
    overrides,
    workers: workers.map(({ worker, client, host, jobs, oldestMs, lastHeardMs }) => ({
      worker,
      client,
      host,
      jobs,
      oldest_job_seconds: oldestMs / 1_000,
      last_heard_seconds: lastHeardMs / 1_000,
    })),
  };
}

export function versionFields({ neededVersion, ...counts }: VersionSummary): JsonFields {
  return { ...counts, needed_version: neededVersion };
}

function rateFields(rate: JobRate | null) {
  return rate && { limit: rate.limit, period_seconds: rate.periodMs / 1_000 };
}

/** `job` must come from a group that reads JSON as text. */
export function jobFields(job: JobDetails): ValueOf<typeof listedJob> {
  const { address, id, state, priority, attempts } = job;
  return {
    address,
    id,
    state,
    priority,
    attempts,
    ready_at: optionalTime(job.readyAtMs),
    ...job.startedAtMs !== undefined && { started_at: timeOf(job.startedAtMs) },
    died_at: optionalTime(job.diedAtMs),
    dead_lettered: job.isDeadLettered,
    ...job.isMessageHidden && { message_hidden: true },
    time: optionalTime(job.timestampMs),
    headers: {},
    ...contentFields(job),
    progress: job.progress as Json,
    errors: job.errors.map(attemptFields),
    ...job.obstacle && { obstacle: job.obstacle },
  };
}

/** A client that replays a job cannot derive this key, because it lacks the bytes of the headers. */
export function keyedJobFields(group: string, job: JobDetails): ValueOf<typeof listedJob> {
  const { address, timestampMs, key, value, headers } = job;
  if (timestampMs === null) return jobFields(job);
  const stored = { ...parseJobAddress(address), timestampMs, key, value, headers };
  const idempotencyKey = idempotencyKeyOf(group, asDelivered(group, stored));
  return { ...jobFields(job), idempotency_key: idempotencyKey };
}

export function attemptFields({ attempt, atMs, worker, message, stack }: JobAttempt) {
  return { attempt, time: timeOf(atMs), worker, message, stack };
}

export function statusFields(job: WireJobStatus): ValueOf<typeof jobStatus> {
  return {
    address: formatJobAddress(job),
    id: job.id,
    state: job.state,
    ended: hasEnded(job.state),
    progress: embedded(job.progress),
    ...job.children && { children: { ...job.children } },
    ...endingFields(job),
    ready_at: optionalTime(job.readyAtMs),
  };
}

export function resultFields(result: ListedResult): ValueOf<typeof storedResult> {
  const { id, outcome: state, count } = result;
  return { address: formatJobAddress(result), id, state, count, ...endingFields(result) };
}

function endingFields(job: WireJobStatus | ListedResult) {
  return {
    result: embedded(job.value),
    error: job.error && attemptFields(job.error),
    attempts: job.attempts,
    enqueued_at: optionalTime(job.enqueuedAtMs),
    ended_at: optionalTime(job.endedAtMs),
    run_seconds: job.runMs === null ? null : job.runMs / 1_000,
    ...supersededFields(job),
  };
}

export function embedded(json: string | null): Json {
  return optionalJsonText(json);
}

export function scheduleFields(schedule: Required<Schedule>): ValueOf<typeof scheduleSchema> {
  const { name, topic, cron, zone, priority, missed, problem, warning } = schedule;
  return {
    name,
    topic,
    cron,
    every_seconds: schedule.everyMs === null ? null : schedule.everyMs / 1_000,
    paused: schedule.isPaused,
    zone,
    headers: {},
    ...contentFields(schedule),
    priority,
    missed,
    next_at: optionalTime(schedule.nextAtMs),
    last_at: optionalTime(schedule.lastAtMs),
    problem,
    warning,
  };
}

/** A producer's header may delay a job beyond any date, which must not break the list of jobs. */
export function timeOf(timeMs: number): string {
  return new Date(Math.min(timeMs, LAST_TIME_MS)).toISOString();
}

export function optionalTime(timeMs: number | null): string | null {
  return timeMs === null ? null : timeOf(timeMs);
}
