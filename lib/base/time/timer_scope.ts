/** This module keeps track of the timers of a component, so that its owner can end them together. */

import { type Clock, type Timer, withWallTime } from "./clock.ts";

export class TimerScope {
  /** The timers that are set through this clock belong to the scope. */
  readonly clock: Clock;
  private readonly pending = new Map<Timer, () => void>();
  private isClosed = false;

  /**
   * `atClose` says what happens to the pending timers and to all later ones. With `expire` they run in
   * the next turn, which suits sleeps and timeouts that a caller awaits, but no periodic task.
   */
  constructor(private readonly parent: Clock, private readonly atClose: "cancel" | "expire") {
    this.clock = {
      ...withWallTime(parent, () => parent.wallMs()),
      after: (delayMs, run) => this.after(delayMs, run),
    };
  }

  close(): void {
    this.isClosed = true;
    for (const timer of this.pending.keys()) this.end(timer);
  }

  private after(delayMs: number, run: () => void): Timer {
    const timer: Timer = this.parent.after(delayMs, () => this.fire(timer));
    this.pending.set(timer, run);
    if (this.isClosed) this.end(timer);
    return {
      cancel: () => {
        if (this.pending.delete(timer)) timer.cancel();
      },
    };
  }

  private fire(timer: Timer): void {
    const run = this.pending.get(timer);
    this.pending.delete(timer);
    run?.();
  }

  private end(timer: Timer): void {
    timer.cancel();
    if (this.atClose === "cancel") this.pending.delete(timer);
    else this.parent.nextTurn(() => this.fire(timer));
  }
}
