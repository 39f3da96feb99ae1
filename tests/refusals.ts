/** Refusals as values, so that a test compares them like answers. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type ErrorCode, TrilogError } from "../lib/base/errors.ts";

/** What `act` returns, or the code that it is refused with. Any other error passes. */
export function orCode<T>(act: () => T): T | string {
  try {
    return act();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return thrown.code;
    throw thrown;
  }
}

/** That code, or "none". */
export function codeOf(act: () => unknown): string {
  return orCode(() => (act(), "none"));
}

/** Demands a refusal with this code, whose message includes `words`. */
export function throwsWith(code: ErrorCode, act: () => unknown, words = ""): TrilogError {
  const error = assertThrows(act, TrilogError, words);
  assertEquals(error.code, code, error.message);
  return error;
}

export async function rejectsWith(
  code: ErrorCode,
  act: () => PromiseLike<unknown>,
  words = "",
): Promise<TrilogError> {
  const error = await assertRejects(act, TrilogError, words);
  assertEquals(error.code, code, error.message);
  return error;
}
