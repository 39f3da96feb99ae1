/**
 * PURE. This module provides a condition variable: callers wait for a change, each with its own
 * condition.
 */

import type { Clock } from "../time/clock.ts";

/** `end` is called when the condition is true or all are woken. It must remove the waiter. */
export interface Waiter {
  readonly isDone: () => boolean;
  readonly end: () => void;
}

export class ChangeNotifier {
  private readonly waiters = new Set<Waiter>();

  constructor(private readonly clock: Pick<Clock, "after">) {}

  /**
   * Resolves at the first {@link notify} for which `isDone` is true, at {@link release}, when
   * `signal` aborts, or after `timeoutMs`. The condition is not checked before the next
   * notification.
   */
  wait(isDone: () => boolean, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel();
        signal?.removeEventListener("abort", end);
        this.waiters.delete(waiter);
        resolve();
      };
      const waiter: Waiter = { isDone, end };
      const timer = this.clock.after(timeoutMs, end);
      signal?.addEventListener("abort", end, { once: true });
      this.waiters.add(waiter);
      // A signal that is already aborted does not call its listeners.
      if (signal?.aborted) end();
    });
  }

  /** Registers a waiter that has its own timeout, such as one that waits for several notifiers. */
  add(waiter: Waiter): void {
    this.waiters.add(waiter);
  }

  remove(waiter: Waiter): void {
    this.waiters.delete(waiter);
  }

  /** Wakes the callers whose conditions are now true. */
  notify(): void {
    if (this.waiters.size === 0) return;
    for (const { isDone, end } of this.waiters) if (isDone()) end();
  }

  /** Wakes all callers, regardless of their conditions. */
  release(): void {
    for (const { end } of [...this.waiters]) end();
  }
}
