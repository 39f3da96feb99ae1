import type { Clock, Timer } from "../../lib/base/clock.ts";

/** Time passes only where code waits for it, and at once; or where a test adds to it. */
export class EagerClock implements Clock {
  nowMs = 500;
  readonly monotonicMs = () => this.nowMs;
  readonly wallMs = this.monotonicMs;
  readonly nextTurn = (run: () => void) => queueMicrotask(run);

  after(delayMs: number, run: () => void): Timer {
    this.nowMs += delayMs;
    // Work that is done already comes first.
    queueMicrotask(() => queueMicrotask(run));
    return { cancel: () => {} };
  }
}
