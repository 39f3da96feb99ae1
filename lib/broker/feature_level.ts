/**
 * This module raises the feature level of a partition on demand. Before the partition's leader
 * appends a command, it raises the partition's feature level, at most to that of the cluster. A
 * partition can leave feature level 1 only after all coordinator partitions exist, because the
 * coordinator partitions then store its committed offsets.
 */

import { TrilogError } from "../base/errors.ts";
import type { Replica } from "../consensus/multiraft/replica.ts";
import { encodeCommand } from "../partition/commands.ts";

export interface CoordinatorPreparation {
  /** Creates the coordinator partitions if necessary, and resolves when all of them respond. */
  prepare(): Promise<void>;
}

/**
 * Tries to raise the feature level of a partition to at least `level`. To trigger the change, it
 * appends a `stamp` command, which changes no message.
 */
export async function raiseLevel(
  { replica }: { readonly replica: Replica },
  level: number,
  coordinators: CoordinatorPreparation,
): Promise<void> {
  if (replica.level >= level) return;
  await coordinators.prepare();
  if (replica.level < level) await replica.propose(encodeCommand({ kind: "stamp" }));
}

/** Calls {@link raiseLevel}, and throws `unavailable` if the feature level is still too low. */
export async function requireLevel(
  partition: { readonly replica: Replica; readonly label: string },
  level: number,
  coordinators: CoordinatorPreparation,
  action: string,
): Promise<void> {
  await raiseLevel(partition, level, coordinators);
  if (partition.replica.level >= level) return;
  const reason = "the partition has not reached the cluster's feature level yet";
  throw new TrilogError("unavailable", `Cannot ${action} ${partition.label}: ${reason}`);
}
