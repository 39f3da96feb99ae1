/** PURE. A prefetched job may expire while it waits in its worker. */

import { displayText } from "../../base/encoding/bytes.ts";
import { timeOfHeader } from "../../protocol/jobs/delays.ts";
import { EXPIRES_HEADER, type WorkJob } from "../../protocol/jobs/work.ts";
import type { Clock } from "../../base/time/clock.ts";

/**
 * Returns whether a job's expiry has passed since the monotonic time `sinceMs`. A job that arrived
 * after its expiry is one that the coordinator lets run, as after a retry of a dead job.
 */
export function hasExpiredSince({ headers }: WorkJob, sinceMs: number, clock: Clock): boolean {
  if (headers.length === 0) return false;
  const header = headers.find(({ key }) => key === EXPIRES_HEADER)?.value;
  if (!header) return false;
  const overdueMs = clock.wallMs() - timeOfHeader(displayText(header));
  return overdueMs >= 0 && overdueMs < clock.monotonicMs() - sinceMs;
}
