/**
 * This module replaces `@std/assert` in the course's scenarios when they are bundled for the
 * grader.
 */

import { isDeepStrictEqual } from "node:util";

/**
 * The comparison is captured before a submission is loaded, because a submission could replace it.
 */
const isEqual = isDeepStrictEqual;

/** A failed check of a scenario, as opposed to an exception of the submission. */
export class AssertionError extends Error {}

export function assert(condition: unknown, message = "an assertion failed"): asserts condition {
  if (!condition) throw new AssertionError(message);
}

export function assertEquals(actual: unknown, expected: unknown, message?: string): void {
  if (isEqual(actual, expected)) return;
  const mismatch = `expected ${formatValue(expected)}, but got ${formatValue(actual)}`;
  throw new AssertionError(message === undefined ? mismatch : `${message}: ${mismatch}`);
}

export function fail(message = "the scenario failed"): never {
  throw new AssertionError(message);
}

function formatValue(value: unknown): string {
  return (JSON.stringify(value) ?? String(value)).slice(0, 200);
}
