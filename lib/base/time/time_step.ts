/**
 * PURE. This module defines a time step, by which the timestamps of a log catch up with a forward
 * jump of the clocks. The entries between the jump and the step are "backdated": their timestamps
 * are too early by the length of the step. `consensus/multiraft/DESIGN.md` explains why.
 */

import * as t from "../encoding/codec.ts";

export const timeStep = t.record({
  /** The earliest timestamp that may be backdated. */
  fromMs: t.whole,
  /** The time directly after the step. */
  toMs: t.whole,
  stepMs: t.whole,
});
export type TimeStep = t.Decoded<typeof timeStep>;

/**
 * Returns whether a timestamp was given before a step. Servers see a step at slightly different
 * moments, so the boundary is the middle of the skipped interval, in which no timestamp lies.
 */
export function precedesStep(timeMs: number, { toMs, stepMs }: TimeStep): boolean {
  return timeMs < toMs - stepMs / 2;
}

/** Returns the timestamp that an entry would have got if its log had followed the jump at once. */
export function correctedFor(timeMs: number, step: TimeStep): number {
  const isBackdated = timeMs >= step.fromMs && precedesStep(timeMs, step);
  return isBackdated ? Math.min(timeMs + step.stepMs, step.toMs) : timeMs;
}
