/** This module decides whether a step may have been running when an earlier run was cut off. */

import type { StepClock } from "./step_order.ts";

export class Interruptions {
  private isReactingToLaterResult = false;

  /** `interruptedAfter` is the number of stored steps at the last interruption, or null without one. */
  constructor(
    private readonly clock: StepClock,
    private readonly interruptedAfter: number | null,
  ) {}

  /** Whether the interrupted run may also have made the call that the handler is making now. */
  get mayHaveReachedCall(): boolean {
    return this.interruptedAfter !== null && !this.isReactingToLaterResult;
  }

  /** Is called when the handler receives a result. A new one has no position yet. */
  noteResult(position = Infinity): void {
    if (this.interruptedAfter === null) return;
    this.isReactingToLaterResult = position >= this.interruptedAfter;
    this.clock.nextTurn(() => this.isReactingToLaterResult = false);
  }
}
