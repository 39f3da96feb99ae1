/**
 * This module keeps the end of an attempt from ending its worker's process. The library rejects the
 * calls of such an attempt, and with them promises that it cannot reach, such as that of an async
 * function that the handler has yet to await.
 */

import process from "node:process";

const EVENT = "unhandledRejection";
/** All copies of the library in a process share one listener, which has their errors under this key. */
const TOLERATED = Symbol.for("trilog.toleratedRejections");

const listener = Object.assign((reason: unknown): void => {
  if (process.listenerCount(EVENT) > 1) return;
  const chain = new Set([reason]);
  for (const error of chain) {
    if (listener[TOLERATED].has(error as object)) return;
    if (error instanceof Error) chain.add(error.cause);
  }
  // A listener switches off the runtime's own reaction, which every other rejection must still get.
  process.off(EVENT, listener);
  void Promise.reject(reason);
}, { [TOLERATED]: new WeakSet<object>() });

/** Lets promises reject with this error, or with one that it has caused, although nothing handles them. */
export function tolerateUnhandled(error: unknown): void {
  if (typeof error !== "object" || error === null) return;
  const installed = process.listeners(EVENT).find((one) => TOLERATED in one);
  // A later listener would not count those that were added with `once`.
  if (installed === undefined) process.prependListener(EVENT, listener);
  ((installed ?? listener) as typeof listener)[TOLERATED].add(error);
}
