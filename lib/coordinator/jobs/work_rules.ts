/** PURE. This module holds the rules for the settings of a work group and for due times. */

import { TrilogError } from "../../base/errors.ts";
import { MAX_JOB_TIME_MS } from "../../protocol/jobs/delays.ts";
import {
  ATTEMPT_DEFAULTS,
  DEFAULT_KEEP_DEAD_MS,
  type SettingsUpdate,
  type WorkRequest,
  type WorkSettings,
} from "../../protocol/jobs/work.ts";

export const DEFAULT_WORK_SETTINGS: WorkSettings = {
  ...ATTEMPT_DEFAULTS,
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
  keepResultsMs: null,
  steps: false,
  outcomes: null,
  earlyDelivery: false,
  perKey: null,
  debounce: null,
  isOrderImplied: false,
  history: null,
  workflow: false,
  declared: null,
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
    isOrderImplied: current.isOrderImplied && requested.ordered === null,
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

/**
 * Returns the time after a delay, rounded up so that adjacent jobs get the same time and can be
 * stored as one range. The rounding adds at most an eighth of the delay, and never more than about
 * a second.
 */
export function roundedDueTime(nowMs: number, delayMs: number): number {
  const granularity = 2 ** Math.floor(Math.log2(Math.min(1_024, Math.max(1, delayMs / 8))));
  return Math.min(Math.ceil((nowMs + delayMs) / granularity) * granularity, MAX_JOB_TIME_MS);
}

/** Throws if a consumer group would use the name of a work group. */
export function requireNotWorkGroup(isWorkGroup: boolean, group: string): void {
  if (!isWorkGroup) return;
  const reason = "it is a work group (see trilog work). Choose another name";
  throw new TrilogError("invalid_argument", `Cannot consume as group ${group}: ${reason}`);
}
