/** The assertions of the course's scenarios where they ship with trilog. */

import { isDeepStrictEqual } from "node:util";

/** As it is before a submission is loaded, which could put another one in its place. */
const isEqual = isDeepStrictEqual;

export function assert(condition: unknown, message = "an assertion failed"): asserts condition {
  if (!condition) throw new Error(message);
}

export function assertEquals(actual: unknown, expected: unknown, message?: string): void {
  if (isEqual(actual, expected)) return;
  const found = `${shown(actual)} instead of ${shown(expected)}`;
  throw new Error(message === undefined ? found : `${message}: ${found}`);
}

export function fail(message = "it failed"): never {
  throw new Error(message);
}

function shown(value: unknown): string {
  return (JSON.stringify(value) ?? String(value)).slice(0, 200);
}
