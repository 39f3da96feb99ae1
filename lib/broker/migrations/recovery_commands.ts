/** An unclean recovery appends its commands to a log that may still be at an old feature level. */

import { levelOf } from "../../base/levels.ts";
import { COMPACTION_LEVEL, FIRST_LEVEL, STORE_LEVEL } from "../../base/stored_levels.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import type { PartitionCommand } from "../../partition/commands.ts";
import { isStorePartition, type PartitionRef } from "../../protocol/mod.ts";

/** Returns the lowest feature level at which a partition applies the commands of a recovery. */
export function recoveryCommandLevel(partition: PartitionRef): number {
  return isStorePartition(partition) ? STORE_LEVEL : FIRST_LEVEL;
}

/**
 * Compaction copies old messages to the end of the log. If this replica was still catching up when
 * the other replicas were lost, it may have neither the originals nor the copies. The `lose` command
 * turns their offsets into gaps.
 */
export function commandsForDeletedEntries(from: LogStore): PartitionCommand[] {
  const { memberships, baseMembership, snapshot } = from.recovered;
  const { membership } = memberships.at(-1) ?? { membership: baseMembership };
  const index = Math.max(from.firstIndex(), (snapshot?.last.index ?? 0) + 1);
  return levelOf(membership) >= COMPACTION_LEVEL ? [{ kind: "lose", index }] : [];
}
