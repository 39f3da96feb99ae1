/** PURE. This module runs periodic tasks. */

import type { Clock, Timer } from "../time/clock.ts";

/** A task that repeats until it is cancelled. */
export interface PeriodicTask extends Timer {
  /** Restarts the timer if the interval has become shorter. */
  reschedule(): void;
}

/**
 * Calls `run` about every `intervalMs` until it is cancelled. If `intervalMs` is a function, it is
 * evaluated for each interval. An interval starts when the previous call returns, so calls never
 * overlap.
 */
export function every(
  clock: Pick<Clock, "after" | "sharedDelay">,
  intervalMs: number | (() => number),
  run: () => void,
): PeriodicTask {
  const nextMs = typeof intervalMs === "number" ? () => intervalMs : intervalMs;
  let cancelled = false;
  let timer: Timer | null = null;
  let currentIntervalMs = 0;
  function wait(): void {
    currentIntervalMs = nextMs();
    timer = clock.after(clock.sharedDelay?.(currentIntervalMs, true) ?? currentIntervalMs, tick);
  }
  function tick(): void {
    timer = null;
    run();
    if (!cancelled) wait();
  }
  wait();
  return {
    cancel() {
      cancelled = true;
      timer?.cancel();
    },
    reschedule() {
      if (cancelled || timer === null || nextMs() >= currentIntervalMs) return;
      timer.cancel();
      wait();
    },
  };
}

/**
 * The interval of an idle task. If the task is needed again but its owner does not call
 * {@link PeriodicTask.reschedule}, the task still runs within this time.
 */
const IDLE_INTERVAL_MS = 60_000;

/**
 * Returns an interval function that yields `intervalMs` while `isNeeded` is true, and a long idle
 * interval otherwise.
 */
export function whileNeeded(intervalMs: number, isNeeded: () => boolean): () => number {
  return () => isNeeded() ? intervalMs : IDLE_INTERVAL_MS;
}

/**
 * Returns a function that schedules `run` for the next turn of the event loop. Several calls before
 * that turn result in a single run.
 */
export function oncePerTurn(clock: Pick<Clock, "nextTurn">, run: () => void): () => void {
  let isScheduled = false;
  return () => {
    if (isScheduled) return;
    isScheduled = true;
    clock.nextTurn(() => {
      isScheduled = false;
      run();
    });
  };
}
