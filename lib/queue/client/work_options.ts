/** Options of a worker. */

import type { PartitionRequests } from "./access.ts";
import type { Managers } from "./managers.ts";

/** Options of a worker. Its start sets them for the whole group; what is left out stays as it is. */
export interface WorkOptions {
  /** Name of the group: its workers share the jobs. */
  readonly group: string;
  /** A job that failed is tried so many times more; a new group has 12. */
  readonly retries?: number;
  /** Pause before the first retry, in milliseconds; it doubles each time. A new group has 1,000. */
  readonly backoffMs?: number;
  /** The longest pause; a new group has 600,000. */
  readonly longestBackoffMs?: number;
  /** A worker that is silent for so long has lost its jobs, in milliseconds. A new group has 30,000. */
  readonly leaseMs?: number;
  /** Topic that gets copies of jobs that are given up; empty: none, they stay listed. */
  readonly deadLetters?: string;
  /** Later jobs of a key wait while an earlier one is not finished. */
  readonly ordered?: boolean;
  /** Jobs that are fetched ahead at most; default 1,000. They are in no other worker's hands. */
  readonly prefetch?: number;
  /** For people, in `group describe`: which program it is. */
  readonly name?: string;
}

/** What a worker needs of its client. */
export interface WorkAccess extends PartitionRequests {
  readonly managers: Managers;
  readonly newRequestId: () => string;
}
