/** This module converts refusals into values, so that tests can compare them like results. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";

/** Returns the result of `action`, or the error code if it is refused. Other errors are rethrown. */
export function resultOrCode<T>(action: () => T): T | string {
  try {
    return action();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return thrown.code;
    throw thrown;
  }
}

/** Returns the error code with which `action` is refused, or "none". */
export function codeOf(action: () => unknown): string {
  return resultOrCode(() => (action(), "none"));
}

/** Asserts that `action` is refused with this code and with a message that includes `messagePart`. */
export function throwsWith(code: ErrorCode, action: () => unknown, messagePart = ""): TrilogError {
  const error = assertThrows(action, TrilogError, messagePart);
  assertEquals(error.code, code, error.message);
  return error;
}

export async function rejectsWith(
  code: ErrorCode,
  action: () => PromiseLike<unknown>,
  messagePart = "",
): Promise<TrilogError> {
  const error = await assertRejects(action, TrilogError, messagePart);
  assertEquals(error.code, code, error.message);
  return error;
}
