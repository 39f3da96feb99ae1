/** This module parses the values of the flags of `trilog group set`. */

import { TrilogError } from "../../base/errors.ts";
import { parseDuration, withoutSeparators } from "../../base/text/units.ts";
import type { JobRate } from "../../client/jobs/job_types.ts";

export function rateOf(flag: string, text: string): JobRate | null {
  if (text === "unlimited") return null;
  const [count, period = "", ...extraParts] = text.split("/");
  const limit = wholeNumberOf(count);
  // A unit without a number, as in 100/s, means one of that unit.
  const periodMs = parseDuration(/^\d/.test(period) ? period : `1${period}`);
  if (limit && periodMs && extraParts.length === 0) return { limit, periodMs };
  throw unusable(flag, text, 'a number of jobs and a time, such as 100/1s, or "unlimited"');
}

export function concurrencyOf(flag: string, text: string): number | null {
  const limit = wholeNumberOf(text);
  if (limit !== null || text === "unlimited") return limit;
  throw unusable(flag, text, 'a whole number or "unlimited"');
}

function wholeNumberOf(text: string): number | null {
  const digits = withoutSeparators(text);
  return /^\d{1,15}$/.test(digits) ? Number(digits) : null;
}

function unusable(flag: string, text: string, expected: string): TrilogError {
  const message = `Cannot use ${flag} ${JSON.stringify(text)}: expected ${expected}`;
  return new TrilogError("usage", message);
}

export function conflict(flag: string, other: string): TrilogError {
  return new TrilogError("usage", `Cannot configure group: give either ${flag} or ${other}`);
}
