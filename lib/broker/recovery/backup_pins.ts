/**
 * This module checks whether a backup has pinned a partition. A pin prevents compaction and the
 * topic option `--until-done` from deleting messages that the backup still needs. It also keeps held
 * job ids from being released.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { encodeCommand } from "../../partition/commands.ts";
import type { ServedPartition } from "../served_partition.ts";

/**
 * Returns whether a backup has pinned the partition. If a pin has expired, the leader also proposes
 * a log entry that removes it.
 */
export function isPinned({ machine: { backups }, replica }: ServedPartition): boolean {
  if (backups.isPinned && replica.isLeader && backups.hasExpiredPins(replica.logTimeMs())) {
    // The `stamp` command only records the log append time, which removes expired pins. If the
    // proposal fails, the next check retries it.
    replica.propose(encodeCommand({ kind: "stamp" })).catch(
      ignoreBecause("the next check repeats it"),
    );
  }
  return backups.isPinned;
}
