/**
 * PURE. This module turns the totals of work groups into the part of a history record from which
 * the Jobs page draws its chart: the jobs completed and the attempts failed since the last record.
 */

import type { Moment } from "../explain/recent_history.ts";

/** The totals of one work group in one topic. */
export interface JobTotals {
  readonly group: string;
  readonly topic: string;
  readonly completed: number;
  readonly failedAttempts: number;
}

/**
 * The space that the groups may take in one record. A whole day of such records fills about half of
 * the history.
 */
const MAX_CHARACTERS = 400;

export class JobActivity {
  private totals = new Map<string, JobTotals>();
  /** Whether an unknown group must be new, because the last measurement included all groups. */
  private knowsAllGroups = false;

  /**
   * Returns the activity since the last call, busiest groups first. `isComplete` is false if some
   * coordinators did not report, whose groups are then accounted for when they report again.
   */
  measure(queues: readonly JobTotals[], isComplete: boolean): Pick<Moment, "jobs" | "moreJobs"> {
    const increases = new Map<string, readonly [number, number]>();
    for (const totals of queues) {
      const [completed, failed] = this.increaseOf(totals);
      const sum = increases.get(totals.group) ?? [0, 0];
      increases.set(totals.group, [sum[0] + completed, sum[1] + failed]);
    }
    const active = [...increases]
      .filter(([, [completed, failed]]) => completed + failed > 0)
      .sort(([, left], [, right]) => right[0] + right[1] - left[0] - left[1]);
    const current = queues.map((totals) => [keyOf(totals), totals] as const);
    this.totals = new Map([...isComplete ? [] : this.totals, ...current]);
    this.knowsAllGroups ||= isComplete;
    let characters = 0;
    const recorded = active.filter((entry) =>
      (characters += JSON.stringify(entry).length) <= MAX_CHARACTERS
    );
    return {
      ...(recorded.length > 0 ? { jobs: Object.fromEntries(recorded) } : {}),
      ...(recorded.length < active.length ? { moreJobs: active.length - recorded.length } : {}),
    };
  }

  private increaseOf(totals: JobTotals): readonly [number, number] {
    const { completed, failedAttempts } = totals;
    const before = this.totals.get(keyOf(totals));
    if (before === undefined) return this.knowsAllGroups ? [completed, failedAttempts] : [0, 0];
    // The totals fall only if the group or the topic was deleted and created again.
    const isRecreated = completed < before.completed || failedAttempts < before.failedAttempts;
    return isRecreated
      ? [completed, failedAttempts]
      : [completed - before.completed, failedAttempts - before.failedAttempts];
  }
}

function keyOf({ group, topic }: JobTotals): string {
  return `${group} ${topic}`;
}
