/** PURE. This module declares the replicated state of a work group. */

import type { WorkSettings } from "../../../protocol/jobs/work.ts";
import type { WorkTable } from "./work_table.ts";

/** A share partition, which is the state of one work group in one topic partition. */
export interface SharePartition {
  readonly number: number;
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  /** The Raft group id of the topic partition. */
  readonly raftGroupId: string;
  readonly table: WorkTable;
}

export interface WorkGroup {
  readonly name: string;
  readonly createdAtMs: number;
  readonly settings: WorkSettings;
  /**
   * The lease length that the group had before the setting was shortened, or 0 if no running job
   * can still have that length. The value is stored because a new coordinator does not know which
   * length each worker received.
   */
  readonly formerLeaseMs: number;
  /**
   * The log time at which the quiet times end that began before the setting was last shortened or
   * removed, or 0. A new coordinator cannot tell those jobs from delayed ones in any other way.
   */
  readonly formerQuietEndMs: number;
  /** The topics that were deleted while the group consumed them, or null if there are none. */
  readonly deletedTopics: readonly string[] | null;
  /** The share partitions, keyed by the Raft group id of the topic partition. */
  readonly sharePartitions: ReadonlyMap<string, SharePartition>;
}

/** Returns the longest lease that a running job of the group may have. */
export function longestLeaseMs({ settings, formerLeaseMs }: WorkGroup): number {
  return Math.max(settings.leaseMs, formerLeaseMs);
}
