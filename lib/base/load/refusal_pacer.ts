/**
 * PURE. This module delays refusals, so that they cannot take all of a server's time. Refusing an HTTP
 * request costs a third as much as serving it, and a connection sends nothing until it has its answer.
 */

import type { Clock, Timer } from "../time/clock.ts";
import { limits } from "../limits.ts";

const MAX_ALLOWANCE = 64;
const CHECK_MS = 50;
const REFUSALS_PER_APPEND = 0.5;

export class RefusalPacer {
  private readonly delayed = new Set<{ readonly untilMs: number; resolve(): void }>();
  private allowance = 0;
  private timer: Timer | null = null;

  constructor(
    private readonly clock: Pick<Clock, "monotonicMs" | "after">,
    private readonly isOverloaded: () => boolean,
  ) {}

  /** Resolves when the next refusal may be sent. */
  turn(): Promise<void> {
    const untilMs = this.clock.monotonicMs() + limits.refusalDelayMs;
    this.timer ??= this.clock.after(CHECK_MS, () => this.release());
    return new Promise((resolve) => this.delayed.add({ untilMs, resolve }));
  }

  recordFinishedAppend(): void {
    this.allowance = Math.min(MAX_ALLOWANCE, this.allowance + REFUSALS_PER_APPEND);
  }

  private release(): void {
    const nowMs = this.clock.monotonicMs();
    for (const refusal of this.delayed) {
      if (this.allowance < 1 && nowMs < refusal.untilMs && this.isOverloaded()) break;
      this.allowance = Math.max(0, this.allowance - 1);
      this.delayed.delete(refusal);
      refusal.resolve();
    }
    this.timer = this.delayed.size === 0 ? null : this.clock.after(CHECK_MS, () => this.release());
  }
}
