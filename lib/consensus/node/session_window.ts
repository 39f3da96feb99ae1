/**
 * This module assigns the sequence numbers of one session's commands. The state machine remembers
 * `limits.responsesPerSession` responses per session and refuses commands beyond that. Such a refusal of
 * a retried command would make its outcome unknown. The limit is therefore enforced here, before a
 * command gets a number, and excess commands wait in order.
 *
 * The window also limits the bytes of the outstanding commands. A burst would otherwise queue up in
 * the connections, where its commands time out and are sent again, and where it delays heartbeats.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** A batch is admitted while less than this is outstanding, so one of any size can pass. */
export const WINDOW_BYTES = 2 * 1024 * 1024;

export class SessionWindow {
  private last = 0;
  /** The size of each batch by its number. A map keeps insertion order, so the first is the lowest. */
  private readonly used = new Map<number, number>();
  private outstandingBytes = 0;
  /**
   * The waiting commands with their timers, in order of arrival. A map allows removal in constant
   * time after a timeout.
   */
  private readonly waiting = new Map<() => void, Timer>();

  /** `size` is the maximum span from the lowest number in use to the newest, inclusive. */
  constructor(
    private readonly clock: Clock,
    private readonly size: number = limits.responsesPerSession,
  ) {}

  /** The lowest number in use. All commands below it are finished. */
  get lowest(): number {
    const [lowest] = this.used.keys();
    return lowest ?? this.last + 1;
  }

  /**
   * Resolves with the next number once a batch of `bytes` fits into the window. If that does not
   * happen by the monotonic time `endMs`, it rejects with `overloaded` for lack of numbers, and
   * otherwise with `unavailable`. Both guarantee that the batch has no effect.
   */
  async acquire(endMs: number, bytes: number): Promise<number> {
    if (this.waiting.size === 0 && this.hasCapacity()) return this.next(bytes);
    return await new Promise((resolve, reject) => {
      const admit = () => resolve(this.next(bytes));
      const timer = this.clock.after(Math.max(0, endMs - this.clock.monotonicMs()), () => {
        this.waiting.delete(admit);
        const [code, reason] = this.hasFreeNumber()
          ? ["unavailable", "earlier commands of this node are still being replicated"] as const
          : ["overloaded", "too many other commands are pending on this node"] as const;
        reject(new TrilogError(code, `Cannot run command: ${reason}`));
      });
      this.waiting.set(admit, timer);
    });
  }

  /** Releases the number of a command that has finished or was abandoned. */
  release(sequence: number): void {
    this.outstandingBytes -= this.used.get(sequence) ?? 0;
    this.used.delete(sequence);
    for (const [admit, timer] of this.waiting) {
      if (!this.hasCapacity()) return;
      this.waiting.delete(admit);
      timer.cancel();
      admit();
    }
  }

  private hasCapacity(): boolean {
    return this.hasFreeNumber() && this.outstandingBytes < WINDOW_BYTES;
  }

  private hasFreeNumber(): boolean {
    return this.last + 1 - this.lowest < this.size;
  }

  private next(bytes: number): number {
    assert(this.outstandingBytes < WINDOW_BYTES, "at most one batch exceeds the window");
    this.outstandingBytes += bytes;
    this.last += 1;
    this.used.set(this.last, bytes);
    return this.last;
  }
}
