/**
 * This module paces a continuous load. A fault should find requests in flight, but a load at full
 * speed would use a whole core while the test waits for restarts and timeouts. Tests inject their
 * faults right after they have waited for progress, so the load is fast only around such a wait.
 */

import { eventually, nowMs, sleep } from "../../tools/harness/waiting.ts";

/** The time for which the load stays fast after a wait has ended. */
const FAST_MS = 250;

export class Pace {
  private fastUntilMs = 0;

  constructor(private readonly slowPauseMs = 50) {}

  /** Runs the load at full speed until a condition holds. */
  async until(what: string, condition: () => boolean, timeoutMs?: number): Promise<void> {
    await eventually(what, () => {
      this.fastUntilMs = nowMs() + FAST_MS;
      return condition();
    }, timeoutMs);
  }

  /** Waits between two requests. At full speed, the pause is `fastMs`. */
  async pause(fastMs = 0): Promise<void> {
    const pauseMs = nowMs() < this.fastUntilMs ? fastMs : this.slowPauseMs;
    if (pauseMs > 0) await sleep(pauseMs);
  }
}
