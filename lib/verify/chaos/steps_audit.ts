/** PURE. This module finds the violations in what the clients of the steps workload have observed. */

import { counted } from "../../base/text/units.ts";

/** A call of `job.step` that has returned. A step's function returns a new value in each run. */
export interface StepReturn {
  /** The job and the name of the step. */
  readonly step: string;
  readonly returned: string;
  /** The value of the function in this call, or null if the call did not run it. */
  readonly computed: string | null;
}

export interface JobEnding {
  readonly job: string;
  /** The job's state and result. For a parent, the result lists how its children have ended. */
  readonly actual: string;
  readonly expected: string;
}

/**
 * Reports the steps that ran after they were stored, or whose value has changed. A worker that has
 * lost its job may still run a function that another has stored. It is then fenced and its call does
 * not return, so only calls that have returned count.
 */
export function auditSteps(returns: readonly StepReturn[]): string[] {
  return [...Map.groupBy(returns, ({ step }) => step)].flatMap(([step, calls]) => {
    const runs = calls.filter(({ computed }) => computed !== null);
    // A run that gets another value follows a stored run whose response was lost.
    if (runs.length > 1 || runs.some(({ computed, returned }) => computed !== returned)) {
      return `step ${step} ran again after it was stored`;
    }
    const values = new Set(calls.map(({ returned }) => returned));
    return values.size > 1 ? `step ${step} returned ${[...values].join(" and ")}` : [];
  });
}

/** Reports the jobs that are still waiting, or that have ended differently than their input says. */
export function auditEndings(endings: readonly JobEnding[]): string[] {
  return endings.filter(({ actual, expected }) => actual !== expected)
    .map(({ job, actual, expected }) => `${job} is "${actual}" instead of "${expected}"`);
}

/** Reports the sent messages that the topic does not hold exactly once, and any other message in it. */
export function auditMessages(sent: readonly string[], topic: readonly string[]): string[] {
  const copies = Map.groupBy(topic, (message) => message);
  const wrongCounts = sent.flatMap((message) => {
    const count = copies.get(message)?.length ?? 0;
    return count === 1 ? [] : `message "${message}" is in its topic ${counted(count, "time")}`;
  });
  const unsent = [...new Set(topic).difference(new Set(sent))]
    .map((message) => `message "${message}" is in its topic, but no stored step or ending sent it`);
  return [...wrongCounts, ...unsent];
}
