/**
 * PURE. This module limits the memory and time spent on building responses in one turn of the event
 * loop. Thousands of small requests, each asking for megabytes, may arrive together, and no
 * response is sent until all of them have been read.
 */

import { type Clock, TIME_SLICE_MS, yieldToEventLoop } from "../time/clock.ts";

/** The default number of bytes that one turn may produce. */
export const TURN_BYTES = 32 * 1024 * 1024;
/** Smaller responses are not counted, because even thousands of them are harmless. */
const SHORT_BYTES = 4 * 1024;

export class TurnBudget {
  private usedBytes = 0;
  private usedMs = 0;
  /** The wait for the event loop that all waiting callers share, until the first caller resumes. */
  private pendingYield: Promise<void> | null = null;

  /** `maxBytes` is a soft limit. A response that is started below it may exceed it. */
  constructor(
    private readonly clock: Pick<Clock, "nextTurn">,
    private readonly maxBytes: number = TURN_BYTES,
  ) {}

  /** Whether the budget is used up. If it is, {@link waitForCapacity} waits for a new one. */
  get isExhausted(): boolean {
    return this.usedBytes > this.maxBytes || this.usedMs >= TIME_SLICE_MS;
  }

  /** Resolves in a turn that has budget left. Callers resume in the order of their calls. */
  async waitForCapacity(): Promise<void> {
    while (this.isExhausted) {
      const pendingYield = this.pendingYield ??= yieldToEventLoop(this.clock);
      await pendingYield;
      // Callers resume one at a time, so that each sees how much the earlier ones have used.
      await new Promise<void>((resolve) => this.clock.nextTurn(resolve));
      if (this.pendingYield !== pendingYield) continue;
      this.pendingYield = null;
      this.renew();
    }
  }

  /** Charges `bytes` to the budget, and also `spentMs` if the time should count. */
  charge(bytes: number, spentMs = 0): void {
    const isShort = bytes < SHORT_BYTES;
    if (isShort && spentMs === 0) return;
    if (this.usedBytes === 0 && this.usedMs === 0) this.clock.nextTurn(() => this.renew());
    if (!isShort) this.usedBytes += bytes;
    this.usedMs += spentMs;
  }

  /**
   * Resets the budget, unless callers are waiting. The waiting callers reset it themselves when
   * they resume, so that new callers cannot use it up first.
   */
  private renew(): void {
    if (this.pendingYield === null) this.usedBytes = this.usedMs = 0;
  }
}
