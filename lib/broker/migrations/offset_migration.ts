/**
 * This module migrates the committed offsets that a message partition stored at feature level 1 to
 * the coordinator partitions. When a coordinator receives its first request about a message
 * partition, it fetches the offsets of its own groups and consumers from that partition. The
 * message partition deletes the offsets after all coordinators have fetched theirs.
 */

import { coordinatorPartitionOfOwner, type Owner } from "../links/offset_owners.ts";
import type { CommittedOffsets } from "../links/committed_offsets.ts";
import type { CoordinatorLink } from "../links/coordinator_link.ts";
import type { ServedPartition } from "../served_partition.ts";
import {
  coordinatorPartitionOf,
  coordinatorPartitionOfConsumer,
} from "../../client/connection/coordinators.ts";
import type { UnmigratedOffsets } from "../../coordinator/consumer_groups/offset_cleaning.ts";
import { encodeCommand } from "../../partition/commands.ts";
import {
  coordinatorOffsetMethod,
  type exportOffsetsMethod,
  type PartitionProgress,
  type RequestOf,
  type ResponseOf,
} from "../../protocol/mod.ts";
import { partitionRefOf } from "../../partition/replica/served_replica.ts";

/** Returns the offsets that belong to the coordinator partition in the request. */
export async function offsetsForMigration(
  partition: ServedPartition,
  { coordinatorPartition }: RequestOf<typeof exportOffsetsMethod>,
): Promise<ResponseOf<typeof exportOffsetsMethod>> {
  const { replica, machine } = partition;
  partition.requireLeader("migrate the committed offsets of");
  // The barrier follows the raise of the level, after which the partition commits no offset.
  await replica.readBarrier();
  const { unmigratedOffsetTables } = machine;
  const isRequested = (owner: Owner) => coordinatorPartitionOfOwner(owner) === coordinatorPartition;
  return {
    groups: unmigratedOffsetTables?.groups.store(isRequested) ?? [],
    consumers: unmigratedOffsetTables?.consumers.store(isRequested) ?? [],
  };
}

/**
 * Makes the coordinators fetch the offsets that the partition stores, and then deletes them from
 * the partition with the `drop_positions` command. This also migrates offsets that no client ever
 * requests.
 */
export async function migrateOffsets(
  partition: ServedPartition,
  coordinators: CoordinatorLink,
): Promise<void> {
  const { replica, machine } = partition;
  // A new leader may not have applied the last offsets yet, which the command would delete too.
  await replica.readBarrier();
  const { unmigratedOffsetTables } = machine;
  if (unmigratedOffsetTables === null) return;
  const coordinatorPartitions = new Set([
    ...[...unmigratedOffsetTables.groups.generations()].map(([group]) =>
      coordinatorPartitionOf(group)
    ),
    ...[...unmigratedOffsetTables.consumers.ids()].map(coordinatorPartitionOfConsumer),
  ]);
  const request = { partitionRef: partitionRefOf(partition), group: null, consumer: null };
  await Promise.all(
    [...coordinatorPartitions].map((coordinatorPartition) =>
      coordinators.call(coordinatorPartition, coordinatorOffsetMethod, request)
    ),
  );
  await replica.propose(encodeCommand({ kind: "drop_positions" }));
}

/**
 * Returns the committed offsets that are still stored in the partitions that this broker leads. The
 * periodic task that removes the offsets of deleted groups uses the result.
 */
export function unmigratedOffsets(
  ledPartitions: readonly ServedPartition[],
  committedOffsets: CommittedOffsets,
): UnmigratedOffsets {
  const { coordinators } = committedOffsets;
  const unmigrated = ledPartitions.filter(({ machine }) => machine.unmigratedOffsetTables !== null);
  return {
    prepare: () => ledPartitions.length === 0 ? Promise.resolve() : coordinators.prepare(),
    migrate: () =>
      Promise.all(unmigrated.map((partition) => migrateOffsets(partition, coordinators))),
    *storedOffsets() {
      for (const partition of unmigrated) {
        const { unmigratedOffsetTables } = partition.machine;
        if (unmigratedOffsetTables === null) continue;
        yield {
          groups: unmigratedOffsetTables.groups.generations(),
          consumers: unmigratedOffsetTables.consumers.ids(),
          change: (commands) =>
            Promise.all(commands.map((command) => committedOffsets.change(partition, command))),
        };
      }
    },
  };
}

/**
 * Removes the groups for which a coordinator reports no offset only because the partition itself
 * still stores it.
 */
export function withoutUnmigratedGroups(
  { machine }: ServedPartition,
  groups: PartitionProgress["groups"],
): PartitionProgress["groups"] {
  const unmigrated = new Set(
    machine.unmigratedOffsetTables?.groups.list().map(({ group }) => group),
  );
  return groups.filter(({ group, offset }) => offset !== null || !unmigrated.has(group));
}
