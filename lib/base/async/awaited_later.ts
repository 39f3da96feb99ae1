/** A promise may settle while its caller still awaits other work. */

import { ignoreBecause } from "./ignored_failures.ts";

/**
 * Returns a promise that its caller will await only after something else. Until then it has no other
 * handler, so a rejection would end the process with a stack trace.
 */
export function awaitedLater<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignoreBecause("the caller awaits it later"));
  return promise;
}
