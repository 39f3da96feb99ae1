/**
 * This module decides what a worker does with a job whose input its validator refuses. During a
 * rolling deployment, a worker of another release may accept that input.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import type { Clock } from "../../base/time/clock.ts";
import { formatDuration } from "../../base/text/units.ts";
import { timeOfHeader } from "../../protocol/jobs/delays.ts";
import { NOT_BEFORE_HEADER } from "../../protocol/jobs/work.ts";
import type { Job } from "../workers/job.ts";

const MIN_DELAY_MS = 1_000;
/** The delay grows with the job's age, so that an invalid job is delivered only a few dozen times. */
const DELAY_SHARE = 0.05;
/** Its multiples spread the delays of adjacent jobs evenly. */
const GOLDEN_RATIO = 1.618034;
const WARNING_INTERVAL_MS = 60_000;

export class InvalidInputGrace {
  private warnedAtMs = -Infinity;

  constructor(
    private readonly graceMs: number,
    private readonly clock: Clock,
    private readonly warn: (line: string) => void,
  ) {}

  /** Returns the delay with which to release a refused job, or null if it must become dead. */
  releaseDelayMs(job: Job, refusal: Error): number | null {
    const ageMs = this.clock.wallMs() - dueTimeOf(job);
    // A timestamp in the distant future would otherwise keep the job alive until then.
    if (Math.abs(ageMs) >= this.graceMs) return null;
    const remainingMs = this.graceMs - ageMs;
    if (this.clock.monotonicMs() - this.warnedAtMs >= WARNING_INTERVAL_MS) {
      this.warnedAtMs = this.clock.monotonicMs();
      const remaining = formatDuration(Math.ceil(remainingMs / 1_000) * 1_000);
      const limit = `will be dead unless a worker accepts it within ${remaining}`;
      this.warn(
        `Job ${job.address} was released back to the queue because its input is invalid, and ` +
          `${limit}: ${refusal.message}`,
      );
    }
    // A log that is not stored is printed, and would defeat the limit on warnings.
    if (job.isLogStored) {
      job.log(`[Released back to the queue because its input is invalid: ${refusal.message}]`);
    }
    // Jobs that became due together would all go to the worker that is idle because it refuses them.
    const jitter = 1 + job.offset * GOLDEN_RATIO % 1;
    return Math.min(remainingMs, Math.max(MIN_DELAY_MS, ageMs * DELAY_SHARE) * jitter);
  }
}

function dueTimeOf({ headers, timestampMs }: Job): number {
  const notBefore = headers.findLast(({ key }) => key === NOT_BEFORE_HEADER)?.value;
  return Math.max(timestampMs, notBefore ? timeOfHeader(displayText(notBefore)) : 0);
}
