/**
 * PURE. Bounds the memory and the time for what is made in one turn of the event loop. Thousands of short
 * requests may arrive together, each for megabytes, and no answer leaves before all are taken in.
 */

import { type Clock, giveWay, STRETCH_MS } from "./clock.ts";

/** What one turn may make, unless a user of it says otherwise. */
export const TURN_BYTES = 32 * 1024 * 1024;
/** Thousands of answers that are shorter do no harm. */
const SHORT_BYTES = 4 * 1024;

export class TurnBudget {
  private usedBytes = 0;
  private usedMs = 0;
  /** Of those that wait for room, until the first of them has it. */
  private pause: Promise<void> | null = null;

  /** `mostBytes`: what may be begun below this goes beyond it. */
  constructor(
    private readonly clock: Pick<Clock, "nextTurn">,
    private readonly mostBytes: number = TURN_BYTES,
  ) {}

  /** Whether there is room for more; if not, {@link room} waits for it. */
  get isSpent(): boolean {
    return this.usedBytes > this.mostBytes || this.usedMs >= STRETCH_MS;
  }

  /** Resolves in a turn that has room, in the order of the calls. */
  async room(): Promise<void> {
    while (this.isSpent) {
      const pause = this.pause ??= giveWay(this.clock);
      await pause;
      // One after the other: the next one is to see what those before it have taken.
      await new Promise<void>((resolve) => this.clock.nextTurn(resolve));
      if (this.pause !== pause) continue;
      this.pause = null;
      this.renew();
    }
  }

  /** Something was made that takes so many bytes; `spentMs`: where its time counts, too. */
  take(bytes: number, spentMs = 0): void {
    const isShort = bytes < SHORT_BYTES;
    if (isShort && spentMs === 0) return;
    if (this.usedBytes === 0 && this.usedMs === 0) this.clock.nextTurn(() => this.renew());
    if (!isShort) this.usedBytes += bytes;
    this.usedMs += spentMs;
  }

  /** Those that wait for room come before others that would take it now. */
  private renew(): void {
    if (this.pause === null) this.usedBytes = this.usedMs = 0;
  }
}
