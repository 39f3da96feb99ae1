/**
 * PURE. This module holds the rules for the settings of a work group, for retry delays, and for the
 * effect of each job outcome. A job in the state `taken` is running, and its `mark` is the id of
 * its delivery.
 *
 * All times are read from the clock that timestamps the entries of the coordinator partition's log.
 */

import { TrilogError } from "../../../base/errors.ts";
import { MAX_JOB_TIME_MS } from "../../protocol/delays.ts";
import {
  DEFAULT_KEEP_DEAD_MS,
  type Outcome,
  type SettingsUpdate,
  type WorkRequest,
  type WorkSettings,
} from "../../protocol/work.ts";
import type { Change } from "./table/changes.ts";
import type { JobRange } from "./table/work_table.ts";

/** The default settings of a group. With them, twelve retries take 37 minutes. */
export const DEFAULT_WORK_SETTINGS: WorkSettings = {
  retries: 12,
  backoffMs: 1_000,
  longestBackoffMs: 600_000,
  leaseMs: 30_000,
  deadLetters: null,
  ordered: false,
  begins: null,
  timeoutMs: 0,
  rateLimit: 0,
  ratePeriodMs: 0,
  concurrency: null,
  concurrencyBeforePause: null,
  isPausedUntilResume: false,
  keepDeadMs: DEFAULT_KEEP_DEAD_MS,
};

/** Returns the current settings, overridden by those that a worker has specified. */
export function mergeSettings(current: WorkSettings, requested: SettingsUpdate): WorkSettings {
  const { deadLetters } = requested;
  return {
    ...current,
    retries: requested.retries ?? current.retries,
    backoffMs: requested.backoffMs ?? current.backoffMs,
    // The maximum is raised if necessary, so that it does not shorten the requested backoff.
    longestBackoffMs: requested.longestBackoffMs ??
      Math.max(current.longestBackoffMs, requested.backoffMs ?? 0),
    leaseMs: requested.leaseMs ?? current.leaseMs,
    deadLetters: deadLetters === null ? current.deadLetters : deadLetters || null,
    ordered: requested.ordered ?? current.ordered,
    begins: requested.begins ?? current.begins,
  };
}

/**
 * Returns whether a request may change the group's settings. Only a worker's first request and
 * requests without topics may change them. Otherwise workers with different settings would keep
 * overwriting each other, with one log entry each time.
 */
export function mayChangeSettings(
  { sequence, topics }: Pick<WorkRequest, "sequence" | "topics">,
): boolean {
  return sequence === 1 || topics.length === 0;
}

export function areSame(left: WorkSettings, right: WorkSettings): boolean {
  return (Object.keys(left) as (keyof WorkSettings)[]).every((name) => left[name] === right[name]);
}

/** Returns the time at which a job is retried after the given number of attempts. */
export function nextAttemptMs(settings: WorkSettings, attempts: number, nowMs: number): number {
  return roundedDueTime(nowMs, backoffAfter(settings, attempts));
}

/** Returns the delay before a job is retried after the given number of attempts. */
export function backoffAfter(
  { backoffMs, longestBackoffMs }: WorkSettings,
  attempts: number,
): number {
  return Math.min(longestBackoffMs, backoffMs * 2 ** Math.min(50, Math.max(0, attempts - 1)));
}

/**
 * Returns the time after a delay, rounded up so that adjacent jobs get the same time and can be
 * stored as one range. The rounding adds at most an eighth of the delay, and never more than about
 * a second.
 */
export function roundedDueTime(nowMs: number, delayMs: number): number {
  const granularity = 2 ** Math.floor(Math.log2(Math.min(1_024, Math.max(1, delayMs / 8))));
  return Math.min(Math.ceil((nowMs + delayMs) / granularity) * granularity, MAX_JOB_TIME_MS);
}

/**
 * Returns the state change for a reported outcome, or null if the outcome is ignored because the
 * delivery has ended.
 */
export function changeForOutcome(
  outcome: Outcome,
  job: JobRange | null,
  delivery: number,
  { settings, nowMs, delayMs }: { settings: WorkSettings; nowMs: number; delayMs: number | null },
): Pick<Change, "kind" | "delivery" | "untilMs"> | null {
  if (job === null || job.state === "finished") return null;
  if (outcome === "done") {
    // In an ordered group, a late report is ignored if the job has been redelivered. Finishing the
    // job would unblock its key while another worker still runs the job.
    const isRunElsewhere = settings.ordered && job.state === "taken" && job.mark !== delivery;
    return isRunElsewhere ? null : { kind: "finish", delivery: 0, untilMs: 0 };
  }
  if (job.state !== "taken" || job.mark !== delivery) return null;
  const isLastAttempt = outcome === "retry" && job.attempts > settings.retries;
  if (outcome === "reject" || isLastAttempt) return { kind: "reject", delivery, untilMs: 0 };
  const untilMs = delayMs !== null
    ? roundedDueTime(nowMs, delayMs)
    : outcome === "retry"
    ? nextAttemptMs(settings, job.attempts, nowMs)
    : 0;
  return { kind: outcome, delivery, untilMs };
}

/** Throws if a consumer group would use the name of a work group. */
export function requireNotWorkGroup(isWorkGroup: boolean, group: string): void {
  if (!isWorkGroup) return;
  const reason = "it is a work group (see trilog work). Choose another name";
  throw new TrilogError("invalid_argument", `Cannot consume as group ${group}: ${reason}`);
}
