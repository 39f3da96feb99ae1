/** The check that keeps compaction and `--until-done` from deleting what a backup still needs. */

import { encodeCommand } from "../partition/commands.ts";
import type { ServedPartition } from "./served_partition.ts";

/** Whether a backup has pinned the partition. The leader also proposes to remove expired pins. */
export function isPinned({ machine: { backups }, replica }: ServedPartition): boolean {
  if (backups.isPinned && replica.isLeader && backups.hasExpiredPins(replica.stampMs())) {
    // The next check retries if this fails.
    replica.propose(encodeCommand({ kind: "stamp" })).catch(() => {});
  }
  return backups.isPinned;
}
