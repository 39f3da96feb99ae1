/** PURE. What the leader decides about a job that a worker did not finish. */

import { TrilogError } from "../../base/errors.ts";
import type { Outcome, WantedSettings, WorkRequest, WorkSettings } from "../protocol/work.ts";
import type { Change } from "./changes.ts";
import type { Jobs } from "./work_table.ts";

/** Settings of a group whose workers name none: twelve retries take 37 minutes. */
export const USUAL_SETTINGS: WorkSettings = {
  retries: 12,
  backoffMs: 1_000,
  longestBackoffMs: 600_000,
  leaseMs: 30_000,
  deadLetters: null,
  ordered: false,
  begins: null,
};

/** The settings with those that a worker wants to change. */
export function changedSettings(present: WorkSettings, wanted: WantedSettings): WorkSettings {
  const { deadLetters } = wanted;
  return {
    retries: wanted.retries ?? present.retries,
    backoffMs: wanted.backoffMs ?? present.backoffMs,
    longestBackoffMs: wanted.longestBackoffMs ?? present.longestBackoffMs,
    leaseMs: wanted.leaseMs ?? present.leaseMs,
    deadLetters: deadLetters === null ? present.deadLetters : deadLetters || null,
    ordered: wanted.ordered ?? present.ordered,
    begins: wanted.begins ?? present.begins,
  };
}

/**
 * Whether a request's settings change those of a group: a worker's first one does, and one that is about
 * nothing else. Workers that differ would otherwise take turns, with an entry each time.
 */
export function maySet({ turn, topics }: Pick<WorkRequest, "turn" | "topics">): boolean {
  return turn === 1 || topics.length === 0;
}

export function areSame(left: WorkSettings, right: WorkSettings): boolean {
  return (Object.keys(left) as (keyof WorkSettings)[]).every((name) => left[name] === right[name]);
}

/** When a job that was tried so often is tried again, by the log's stamps. */
export function nextTryMs(
  { backoffMs, longestBackoffMs }: WorkSettings,
  tries: number,
  nowMs: number,
): number {
  const pauseMs = Math.min(longestBackoffMs, backoffMs * 2 ** Math.min(50, Math.max(0, tries - 1)));
  return later(nowMs, pauseMs);
}

/** A stamp after a pause, rounded up by an eighth of it or a second at most: neighbours share a span. */
export function later(nowMs: number, pauseMs: number): number {
  const grain = 2 ** Math.floor(Math.log2(Math.min(1_024, Math.max(1, pauseMs / 8))));
  return Math.ceil((nowMs + pauseMs) / grain) * grain;
}

/** What becomes of a job with this outcome; null: the delivery is over, and its outcome is ignored. */
export function fateOf(
  outcome: Outcome,
  job: Jobs | null,
  delivery: number,
  { settings, nowMs, pauseMs }: { settings: WorkSettings; nowMs: number; pauseMs: number | null },
): Pick<Change, "kind" | "delivery" | "untilMs"> | null {
  if (job === null || job.state === "finished") return null;
  if (outcome === "done") {
    // Finishing the job would free its key while another worker still runs it.
    const isRunElsewhere = settings.ordered && job.state === "taken" && job.mark !== delivery;
    return isRunElsewhere ? null : { kind: "finish", delivery: 0, untilMs: 0 };
  }
  if (job.state !== "taken" || job.mark !== delivery) return null;
  const isLast = outcome === "retry" && job.tries > settings.retries;
  if (outcome === "reject" || isLast) return { kind: "reject", delivery, untilMs: 0 };
  const untilMs = pauseMs !== null
    ? later(nowMs, pauseMs)
    : outcome === "retry"
    ? nextTryMs(settings, job.tries, nowMs)
    : 0;
  return { kind: outcome, delivery, untilMs };
}

/** Throws where a consumer takes the name of a work group. */
export function requireNoWork(isWorkGroup: boolean, group: string): void {
  if (!isWorkGroup) return;
  const state = "it shares jobs among workers (trilog work): take another name";
  throw new TrilogError("invalid_argument", `Cannot consume as group ${group}: ${state}`);
}
