/** The managers tell the coordinators how long a consumer group without members is kept. */

import type { groupsImportedMethod, ResponseOf } from "../protocol/mod.ts";

/** Kafka's default of `offsets.retention.minutes`. */
const DEFAULT_RETENTION_MS = 7 * 24 * 3_600_000;

/** Returns the retention for the value of `--group-retention`, which is null if it was not given. */
export function groupRetentionOf(givenMs: number | null): ResponseOf<typeof groupsImportedMethod> {
  return { retentionMs: givenMs ?? DEFAULT_RETENTION_MS, isDefault: givenMs === null };
}
