/** This module holds two small tools for promises that settle while other work goes on. */

import { ignoreBecause } from "./ignored_failures.ts";

/**
 * Returns a promise together with its resolve and reject functions. This replaces
 * `Promise.withResolvers`, which Node.js lacks before version 22.
 */
export function deferred<T>(): PromiseWithResolvers<T> {
  let resolve!: PromiseWithResolvers<T>["resolve"];
  let reject!: PromiseWithResolvers<T>["reject"];
  const promise = new Promise<T>((onResolved, onRejected) => {
    resolve = onResolved;
    reject = onRejected;
  });
  return { promise, resolve, reject };
}

/**
 * Returns a promise that its caller will await only after something else. Until then it has no other
 * handler, so a rejection would end the process with a stack trace.
 */
export function awaitedLater<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignoreBecause("the caller awaits it later"));
  return promise;
}
