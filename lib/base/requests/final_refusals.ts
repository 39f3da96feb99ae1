/** PURE. This module decides which refusals of a request its copies must get too. */

import { isTemporary, type TrilogError } from "../errors.ts";

/** These refusals concern the caller or the server, and say nothing about the state. */
const CIRCUMSTANTIAL_CODES = [
  "not_authorized",
  "unauthorized",
  "unsupported_version",
  "unavailable",
  "overloaded",
  "disk_full",
  "internal",
  "malformed",
];

export function isFinalRefusal(error: TrilogError): boolean {
  return !isTemporary(error) && !error.outcomeUnknown && !CIRCUMSTANTIAL_CODES.includes(error.code);
}
