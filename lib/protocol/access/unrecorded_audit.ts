/** This module keeps the records that the audit log could not take, for example during an outage. */

import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { AuditEntry } from "../users.ts";

/**
 * Writes a record to the server's log instead. No `--log-level` hides an error, and the field `audit`
 * gives the line priority if the log's reader stalls.
 */
export function logUnrecorded(
  logger: Logger,
  { who, from, act, outcome }: Omit<AuditEntry, "timeMs">,
  thrown: unknown,
): void {
  const fields = { audit: true, who, from, act, outcome, reason: toTrilogError(thrown).message };
  logger.error("cannot record an operation in the audit log", fields);
}
