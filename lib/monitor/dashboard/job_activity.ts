/**
 * PURE. This module turns the totals of work groups into the part of a history record from which
 * the Jobs page draws its chart: the jobs completed and the attempts failed since the last record.
 */

import type { Moment } from "../explain/reports/recent_history.ts";

/** The totals of one work group in one topic. */
export interface JobTotals {
  readonly group: string;
  readonly topic: string;
  readonly completed: number;
  readonly failedAttempts: number;
  readonly groupAgeMs: number;
}

/**
 * The maximum length of the groups' JSON in one record. The records of one day, each at this limit,
 * take about half of the space that the managers allow for the cluster's history.
 */
const MAX_CHARACTERS = 400;

/**
 * A group counts as deleted once it is missing from more than this many measurements to which all
 * coordinators responded. One absence is not enough, because a coordinator that has just been
 * elected reports nothing until it has loaded its groups.
 */
const MAX_ABSENCES = 3;

/** A group that was forgotten after {@link MAX_ABSENCES} measurements is older than this. */
const MAX_NEW_AGE_MS = 180_000;

export class JobActivity {
  /** The last totals of each queue. `seenAt` is the value of `completeMeasurements` at that time. */
  private readonly totals = new Map<string, JobTotals & { readonly seenAt: number }>();
  /** The number of measurements to which all coordinators responded. */
  private completeMeasurements = 0;
  private firstMs: number | null = null;

  /**
   * Returns the activity since the last call, busiest groups first. `isComplete` is false if some
   * coordinators did not report. The activity of their groups is counted when those coordinators
   * report again. `nowMs` is the monotonic time.
   */
  measure(
    reported: readonly JobTotals[],
    isComplete: boolean,
    nowMs: number,
  ): Pick<Moment, "jobs" | "moreJobs"> {
    const observedMs = nowMs - (this.firstMs ??= nowMs);
    const queues = reported.filter((totals) => !this.isOutdated(totals));
    const increases = new Map<string, readonly [number, number]>();
    // The chart takes a group that a record omits for idle, unless the record says that it omits some.
    let unknown = Number(!isComplete) + reported.length - queues.length;
    for (const totals of queues) {
      const increase = this.increaseOf(totals, observedMs);
      if (increase === null) {
        unknown += Number(totals.completed + totals.failedAttempts > 0);
        continue;
      }
      const [completed, failed] = increase;
      const sum = increases.get(totals.group) ?? [0, 0];
      increases.set(totals.group, [sum[0] + completed, sum[1] + failed]);
    }
    const active = [...increases]
      .filter(([, [completed, failed]]) => completed + failed > 0)
      .sort(([, left], [, right]) => right[0] + right[1] - left[0] - left[1]);
    this.remember(queues, isComplete);
    let characters = 0;
    const recorded = active.filter((entry) =>
      (characters += JSON.stringify(entry).length) <= MAX_CHARACTERS
    );
    const moreJobs = active.length - recorded.length + unknown;
    return {
      ...(recorded.length > 0 ? { jobs: Object.fromEntries(recorded) } : {}),
      ...(moreJobs > 0 ? { moreJobs } : {}),
    };
  }

  private remember(queues: readonly JobTotals[], isComplete: boolean): void {
    if (isComplete) this.completeMeasurements += 1;
    const seenAt = this.completeMeasurements;
    for (const totals of queues) this.totals.set(keyOf(totals), { ...totals, seenAt });
    for (const [key, totals] of this.totals) {
      if (seenAt - totals.seenAt > MAX_ABSENCES) this.totals.delete(key);
    }
  }

  /** A deposed coordinator, or one that still replays its log, reports lower totals of the same group. */
  private isOutdated(totals: JobTotals): boolean {
    const before = this.totals.get(keyOf(totals));
    return before !== undefined && hasFallen(totals, before) && !mayBeRecreated(totals, before);
  }

  private increaseOf(totals: JobTotals, observedMs: number): readonly [number, number] | null {
    const { completed, failedAttempts, groupAgeMs } = totals;
    const before = this.totals.get(keyOf(totals));
    if (before !== undefined && !hasFallen(totals, before)) {
      return [completed - before.completed, failedAttempts - before.failedAttempts];
    }
    // After a restart, a coordinator responds before it has loaded its groups, so an unseen one may be old.
    const isNew = before !== undefined ||
      groupAgeMs < Math.min(observedMs, MAX_NEW_AGE_MS);
    return isNew ? [completed, failedAttempts] : null;
  }
}

function hasFallen(totals: JobTotals, before: JobTotals): boolean {
  return totals.completed < before.completed || totals.failedAttempts < before.failedAttempts;
}

function mayBeRecreated({ groupAgeMs }: JobTotals, before: JobTotals): boolean {
  return groupAgeMs < before.groupAgeMs;
}

function keyOf({ group, topic }: JobTotals): string {
  return `${group} ${topic}`;
}
