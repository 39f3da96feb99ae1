/**
 * This module assigns the sequence numbers of one session's commands. The state machine remembers
 * `limits.responsesPerSession` responses per session and refuses commands beyond that. Such a refusal of
 * a retried command would make its outcome unknown. The limit is therefore enforced here, before a
 * command gets a number, and excess commands wait in order.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

export class SessionWindow {
  private last = 0;
  /** The sequence numbers in use. A set keeps insertion order, so the first is the lowest. */
  private readonly used = new Set<number>();
  /**
   * The waiting commands with their timers, in order of arrival. A map allows removal in constant
   * time after a timeout.
   */
  private readonly waiting = new Map<(sequence: number) => void, Timer>();

  /** `size` is the maximum span from the lowest number in use to the newest, inclusive. */
  constructor(
    private readonly clock: Clock,
    private readonly size: number = limits.responsesPerSession,
  ) {}

  /** The lowest number in use. All commands below it are finished. */
  get lowest(): number {
    const [lowest] = this.used;
    return lowest ?? this.last + 1;
  }

  /**
   * Resolves with the next number once it fits into the window. Rejects with `overloaded`, which
   * guarantees that the command has no effect, if that does not happen by the monotonic time
   * `endMs`.
   */
  async acquire(endMs: number): Promise<number> {
    if (this.waiting.size === 0 && this.hasCapacity()) return this.next();
    return await new Promise((resolve, reject) => {
      const timer = this.clock.after(Math.max(0, endMs - this.clock.monotonicMs()), () => {
        this.waiting.delete(resolve);
        const reason = "too many other commands are pending on this node";
        reject(new TrilogError("overloaded", `Cannot run command: ${reason}`));
      });
      this.waiting.set(resolve, timer);
    });
  }

  /** Releases the number of a command that has finished or was abandoned. */
  release(sequence: number): void {
    this.used.delete(sequence);
    for (const [resolve, timer] of this.waiting) {
      if (!this.hasCapacity()) return;
      this.waiting.delete(resolve);
      timer.cancel();
      resolve(this.next());
    }
  }

  private hasCapacity(): boolean {
    return this.last + 1 - this.lowest < this.size;
  }

  private next(): number {
    this.last += 1;
    this.used.add(this.last);
    return this.last;
  }
}
