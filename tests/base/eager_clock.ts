/** This helper provides a clock whose timers fire immediately. */

import type { Clock, Timer } from "../../lib/base/time/clock.ts";

/** A clock that advances only when code waits for a timer, or when a test changes `nowMs`. */
export class EagerClock implements Clock {
  nowMs = 500;
  readonly monotonicMs = () => this.nowMs;
  readonly wallMs = this.monotonicMs;
  readonly nextTurn = (run: () => void) => queueMicrotask(run);

  after(delayMs: number, run: () => void): Timer {
    this.nowMs += delayMs;
    // Let already resolved promises run first.
    queueMicrotask(() => queueMicrotask(run));
    return { cancel: () => {} };
  }
}
