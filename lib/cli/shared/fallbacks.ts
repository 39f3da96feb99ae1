/** This module turns particular errors into a fallback value, and throws all others again. */

import { type ErrorCode, toTrilogError } from "../../base/errors.ts";

export function fallbackOn<T>(codes: readonly ErrorCode[], fallback: T): (thrown: unknown) => T {
  return (thrown) => {
    if (codes.includes(toTrilogError(thrown).code)) return fallback;
    throw thrown;
  };
}

/** Returns a fallback for requests that the servers of earlier releases do not support. */
export function ifUnsupported<T>(fallback: T): (thrown: unknown) => T {
  return fallbackOn(["unsupported_version"], fallback);
}
