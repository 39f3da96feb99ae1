/** Code that outlasts an outage repeats its idempotent requests after these errors. */

import type { TrilogError } from "../../base/errors.ts";

export function isOutage({ retryable, code }: TrilogError): boolean {
  return retryable || code === "unavailable" || code === "outcome_unknown";
}
