/** Refusals as values, so that a test compares them like answers. */

import { TrilogError } from "../lib/base/errors.ts";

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
