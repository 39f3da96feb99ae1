/** This module turns particular errors into a fallback value, and throws all others again. */

import { type ErrorCode, toTrilogError } from "../../base/errors.ts";

export function fallbackOn<T>(codes: readonly ErrorCode[], fallback: T): (thrown: unknown) => T {
  return (thrown) => {
    if (codes.includes(toTrilogError(thrown).code)) return fallback;
    throw thrown;
  };
}
