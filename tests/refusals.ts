/** Refusals as values, so that a test compares them like answers. */

import { TrilogError } from "../lib/base/errors.ts";

/** The code that `act` is refused with, or "none". Any other error passes. */
export function codeOf(act: () => unknown): string {
  try {
    act();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return thrown.code;
    throw thrown;
  }
  return "none";
}
