/** This module waits for a promise until an abort signal fires. */

import type { Clock } from "../time/clock.ts";
import { ignoreBecause } from "./ignored_failures.ts";

/**
 * Returns the result of `work`, or null if the signal is aborted first. The listener is removed
 * afterwards, because racing against one long-lived promise would keep every result in memory until
 * that promise settles.
 */
export async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  if (signal.aborted) {
    work.catch(ignoreBecause("the caller no longer waits"));
    return null;
  }
  const { promise, resolve, reject } = Promise.withResolvers<T | null>();
  const stop = () => resolve(null);
  signal.addEventListener("abort", stop, { once: true });
  work.then(resolve, reject);
  try {
    return await promise;
  } finally {
    signal.removeEventListener("abort", stop);
  }
}

/** Returns a signal that aborts `delayMs` after `signal` does. */
export function delayedSignal(clock: Clock, signal: AbortSignal, delayMs: number): AbortSignal {
  const controller = new AbortController();
  const start = () => void clock.after(delayMs, () => controller.abort());
  if (signal.aborted) start();
  else signal.addEventListener("abort", start, { once: true });
  return controller.signal;
}
