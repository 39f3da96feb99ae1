/** This module defines what a served replica knows about the memory of its Raft group. */

import { MemoryBudget, type ShareName, type TableReport } from "../../base/load/memory_budget.ts";

export interface ReplicaMemory {
  /** Returns the smallest budget that a member of the group has reported, including this broker. */
  smallestBudget(): MemoryBudget;
  /** Returns what the other members have last reported about all their coordinator partitions. */
  reportedTables(): TableReport[];
  /** Returns whether any member of the group has used up a share. */
  isUsedUp(share: ShareName): boolean;
  /**
   * Throws `disk_full` if a leader must refuse new work for lack of memory. `share` names the table to
   * which the work would add. The code is that of a full disk, because released clients wait and retry
   * only for the codes that they know.
   */
  requireRoom(action: string, share?: ShareName): void;
}

export const UNLIMITED_MEMORY: ReplicaMemory = {
  smallestBudget: () => MemoryBudget.UNLIMITED,
  reportedTables: () => [],
  isUsedUp: () => false,
  requireRoom: () => {},
};
