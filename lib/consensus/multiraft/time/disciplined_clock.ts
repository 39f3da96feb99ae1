/**
 * This module removes the drift that a monotonic clock accumulates during a long pause of its
 * process. The times that were known before the pause are advanced with the monotonic clock, so
 * after some hours they would be seconds away from a wall clock that is right, and would overrule it.
 */

import type { Clock } from "../../../base/time/clock.ts";

/** The largest difference between the rates of the two clocks that counts as drift. */
const MAX_DRIFT = 0.002;
/** The clocks are compared at most this often. */
const COMPARISON_INTERVAL_MS = 1_000;
/** In a shorter time, drift cannot be told from the rounding of the wall clock. */
const MIN_PAUSE_MS = 60_000;

type Clocks = Pick<Clock, "wallMs" | "monotonicMs">;

/** Its monotonic time measures a pause with the wall clock, unless that has jumped meanwhile. */
export class DisciplinedClock implements Clocks {
  private comparedAtMs = -Infinity;
  /** The lead of the wall clock over the underlying monotonic clock at the last comparison. */
  private offsetMs: number | null = null;
  private correctionMs = 0;

  constructor(private readonly clock: Clocks) {}

  wallMs(): number {
    return this.clock.wallMs();
  }

  monotonicMs(): number {
    const monotonicMs = this.clock.monotonicMs();
    const elapsedMs = monotonicMs - this.comparedAtMs;
    if (elapsedMs >= COMPARISON_INTERVAL_MS) {
      const offsetMs = this.clock.wallMs() - monotonicMs;
      const driftMs = offsetMs - (this.offsetMs ?? offsetMs);
      const isDrift = elapsedMs >= MIN_PAUSE_MS && Math.abs(driftMs) <= elapsedMs * MAX_DRIFT;
      if (isDrift) this.correctionMs += driftMs;
      this.comparedAtMs = monotonicMs;
      this.offsetMs = offsetMs;
    }
    return monotonicMs + this.correctionMs;
  }
}
