/**
 * PURE. A job whose result JSON would change is still done, because its work is. It stores the reason
 * in place of the result, in a form that servers of every feature level pass on.
 */

import { TrilogError } from "../../base/errors.ts";

const FIELD = "trilog-refused-result";
const PREFIX = `{"${FIELD}":"`;
/** A reason holds a path, whose keys may be of any length. */
const MAX_REASON_CHARACTERS = 2_000;

export function refusedResultText(reason: string): string {
  return JSON.stringify({ [FIELD]: reason.slice(0, MAX_REASON_CHARACTERS) });
}

/** Returns the error for a job whose result was refused, or null if the text is a result. */
export function refusalOfResult(text: string | null, address: string): TrilogError | null {
  if (text === null || !text.startsWith(PREFIX)) return null;
  const reason = `the job is done, but its result was not stored. ${JSON.parse(text)[FIELD]}`;
  return new TrilogError("invalid_argument", `Cannot get the result of job ${address}: ${reason}`);
}
