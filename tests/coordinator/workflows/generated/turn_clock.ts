/** This module provides the virtual time on which generated handlers run. */

import type { Clock, Timer } from "../../../../lib/base/time/clock.ts";

/** Each event gets a real turn of the event loop, so that every chain of promises ends before the next. */
export class TurnClock implements Clock {
  private nowMs = 0;
  private readonly events: { atMs: number; run: () => void }[] = [];

  monotonicMs = () => this.nowMs;
  wallMs = () => this.nowMs;
  nextTurn = (run: () => void) => void this.after(0, run);

  after(delayMs: number, run: () => void): Timer {
    const event = { atMs: this.nowMs + delayMs, run };
    this.events.splice(this.events.findLastIndex(({ atMs }) => atMs <= event.atMs) + 1, 0, event);
    return { cancel: () => void (event.run = () => {}) };
  }

  /** Runs until no event is left. */
  run(): Promise<void> {
    return new Promise((resolve) => {
      const next = () => {
        const event = this.events.shift();
        if (event === undefined) return resolve();
        this.nowMs = event.atMs;
        event.run();
        setImmediate(next);
      };
      setImmediate(next);
    });
  }
}
