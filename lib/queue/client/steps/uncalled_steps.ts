/**
 * This module knows which stored steps a run has not called yet. A job may have compensated for a
 * stored failure, so it must not go on under a handler that skips that step. "Skipped failures" in
 * DESIGN.md gives the reasons.
 */

import { TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/text/visible.ts";
import type { Timer } from "../../../base/time/clock.ts";
import type { DeliveredStep } from "./step_names.ts";
import type { StepClock } from "./step_order.ts";

/** How long a parallel branch may await other things before it calls its failed step. */
const PATIENCE_MS = 5_000;

export class UncalledSteps {
  /** The steps with stored failures that this run has not called. */
  private readonly failed: Set<string>;
  /** The job's newest stored step or wait, or null once this run has called it. */
  last: string | null;
  private readonly heldCalls: (() => void)[] = [];
  private timer: Timer | null = null;
  private hasWaited = false;
  private isRefused = false;

  constructor(private readonly clock: StepClock, steps: readonly DeliveredStep[]) {
    this.failed = new Set(steps.filter(({ error }) => error).map(({ name }) => name));
    this.last = steps.findLast(({ kind }) => kind !== "cursor")?.name ?? null;
  }

  get hasFailure(): boolean {
    return this.failed.size > 0;
  }

  /** Whether a call has been held back for as long as a branch may take. */
  get isOverdue(): boolean {
    return this.hasWaited && this.hasFailure;
  }

  /** Resolves once every failed step has been called, and never after a refusal. */
  hold(onOverdue: () => void): Promise<void> {
    this.timer ??= this.clock.after(PATIENCE_MS, () => {
      this.hasWaited = true;
      onOverdue();
    });
    return new Promise((resolve) => this.heldCalls.push(resolve));
  }

  noteCall(name: string): void {
    if (name === this.last) this.last = null;
    if (this.isRefused || !this.failed.delete(name) || this.hasFailure) return;
    this.stop();
    for (const resolve of this.heldCalls.splice(0)) resolve();
  }

  /** A stored cursor lets an unchanged handler resume behind any step. */
  noteCursorRead(): void {
    this.last = null;
    this.excuseFailures();
  }

  /** Such a handler has found that its job is not needed, or has done its work without steps. */
  noteReturnBeforeSteps(): void {
    if (this.hasFailure) this.excuseFailures();
    else this.last = null;
  }

  private excuseFailures(): void {
    for (const name of this.failed) this.noteCall(name);
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Returns the error of an attempt whose handler goes on without calling a failed step. */
  refuse(): TrilogError {
    this.isRefused = true;
    const [step] = this.failed;
    const message = "Cannot continue the job: it may have compensated for the failure of step " +
      `${visible(step)}, but this handler goes on without calling that step. Restore the call ` +
      "and the code that catches its error, ahead of any new step, and retry the job if it is " +
      "dead. The step's function may be empty. If the handler is unchanged, something that it " +
      "reads outside steps has changed its path";
    return new TrilogError("invalid_argument", message);
  }
}
