/** This module words the limit of a job's record, for a coordinator and for `runJob`. */

import { groupedNumber } from "../../base/text/units.ts";

/** Each step, cursor, wait and signal counts as this many bytes, in addition to its texts. */
export const STEP_BYTES = 150;

/** `countsValues` is false if the values of steps can move to the disk. */
export function recordLimitText(limitBytes: number, countsValues: boolean): string {
  const steps = countsValues ? "steps" : "step names";
  return `the received signals, children's results, cursors and ${steps} of a job have at most ` +
    `${groupedNumber(limitBytes)} bytes together`;
}

export function roomAdvice(hasVersion: boolean): string {
  return hasVersion
    ? "Call job.restart (continue-as-new) more often, or divide the work among child jobs"
    : "Divide the work among child jobs, or call job.restart (continue-as-new) in a workflow " +
      "with a version";
}
