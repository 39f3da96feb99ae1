/**
 * This module lets a fetch wait for new messages in any of its partitions. On a busy broker most
 * waits end within milliseconds, and a timer and an abort listener would cost more than the rest of
 * such a fetch. A long wait therefore gets both only if it is still pending at the next periodic
 * check. Its timeout is exact, but its cancellation may be noticed only at that check.
 */

import type { ChangeNotifier, Waiter } from "../../base/async/change_notifier.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";

/** The interval of the check. Aligning it with other periodic tasks may add half as much again. */
export const CHECK_INTERVAL_MS = 100;

/** One partition of a fetch. */
export interface WatchedPartition {
  readonly partition: { readonly changes: Pick<ChangeNotifier, "add" | "remove"> };
  readonly hasMore: boolean;
}

/** `cancelled` means that the caller has left. A timeout counts as `woken`. */
export type WaitOutcome = "woken" | "cancelled";

export class FetchWaits {
  /** The waits that have no timer yet. */
  private readonly recent = new Set<Wait>();
  private isCheckScheduled = false;

  constructor(private readonly clock: Clock) {}

  /**
   * Resolves when one of the partitions has new messages or a new leader, when the signal aborts,
   * or after `timeoutMs`. `endMs` is the monotonic time at which that timeout ends.
   */
  wait(
    watched: readonly WatchedPartition[],
    timeoutMs: number,
    endMs: number,
    signal: () => AbortSignal,
  ): Promise<WaitOutcome> {
    return new Promise((resolve) => {
      const wait = new Wait(watched, endMs, signal, this.recent, resolve);
      if (timeoutMs <= 2 * CHECK_INTERVAL_MS) return wait.startTimer(this.clock);
      this.recent.add(wait);
      if (!this.isCheckScheduled) this.scheduleCheck();
    });
  }

  private scheduleCheck(): void {
    const { clock, recent } = this;
    this.isCheckScheduled = true;
    clock.after(clock.sharedDelay?.(CHECK_INTERVAL_MS) ?? CHECK_INTERVAL_MS, () => {
      this.isCheckScheduled = false;
      for (const wait of recent) wait.startTimer(clock);
      recent.clear();
    });
  }
}

class Wait {
  private readonly waiters: readonly Waiter[];
  private timer: Timer | null = null;
  private stopListening: (() => void) | null = null;

  constructor(
    private readonly watched: readonly WatchedPartition[],
    private readonly endMs: number,
    private readonly signal: () => AbortSignal,
    private readonly recent: Set<Wait>,
    private readonly resolve: (outcome: WaitOutcome) => void,
  ) {
    const end = () => this.end("woken");
    this.waiters = watched.map((one) => {
      const waiter = { isDone: () => one.hasMore, end };
      one.partition.changes.add(waiter);
      return waiter;
    });
  }

  /** Starts the timer of the timeout, and begins to listen to the signal. */
  startTimer(clock: Clock): void {
    const signal = this.signal();
    const cancel = () => this.end("cancelled");
    if (signal.aborted) return cancel();
    signal.addEventListener("abort", cancel);
    this.stopListening = () => signal.removeEventListener("abort", cancel);
    const remainingMs = Math.max(0, this.endMs - clock.monotonicMs());
    this.timer = clock.after(remainingMs, () => this.end("woken"));
  }

  private end(outcome: WaitOutcome): void {
    const { watched, waiters } = this;
    for (let at = 0; at < watched.length; at += 1) {
      watched[at].partition.changes.remove(waiters[at]);
    }
    this.recent.delete(this);
    this.timer?.cancel();
    this.stopListening?.();
    this.resolve(outcome);
  }
}
