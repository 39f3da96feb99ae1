/**
 * PURE. This module logs the failures of background work that is repeated anyway. Most of them pass
 * by themselves, and are logged at debug level. Corruption, a failed disk and a bug do not pass, so
 * they are logged at a level that operators see, but only the first time.
 */

import { type ErrorCode, sentenceOf, toTrilogError } from "../errors.ts";
import type { LogFields, Logger, LogLevel } from "./logger.ts";

/** The number of remembered failures after which they may be logged again. */
const MAX_REMEMBERED = 1_000;

const LASTING: Partial<Record<ErrorCode, LogLevel>> = {
  corrupt: "error",
  disk_failed: "warn",
  internal: "warn",
};

/** The failures that each logger has already shown above debug level. */
const shownByLogger = new WeakMap<Logger, Set<string>>();

/**
 * Returns a handler that logs a rejection. `severity` is the level of a failure that may pass. A
 * failure with the same message, fields and reason as an earlier one is logged at debug level.
 */
export function logFailure(
  logger: Logger,
  message: string,
  fields: LogFields = {},
  severity: "debug" | "warn" = "debug",
): (thrown: unknown) => void {
  return (thrown) => {
    const error = toTrilogError(thrown);
    const level = LASTING[error.code] ?? severity;
    const line = { ...fields, reason: sentenceOf(error) };
    const isShown = level !== "debug" && isFirst(logger, JSON.stringify([message, line]));
    logger[isShown ? level : "debug"](message, line);
  };
}

function isFirst(logger: Logger, failure: string): boolean {
  const shown = shownByLogger.get(logger) ?? new Set();
  if (shown.has(failure)) return false;
  if (shown.size >= MAX_REMEMBERED) shown.clear();
  shownByLogger.set(logger, shown.add(failure));
  return true;
}
