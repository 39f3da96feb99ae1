/**
 * This module serves offset requests that clients send to the leader of a message partition.
 * Clients of earlier releases always do so, and current clients do so at feature level 1. From
 * feature level 2 on, the leader forwards the requests to the coordinators.
 */

import type { CommittedOffsets } from "../links/committed_offsets.ts";
import type { ServedPartition } from "../served_partition.ts";
import type { GroupOffsets } from "../../coordinator/consumer_groups/offset_service.ts";

/** Returns the committed offsets of all groups in a partition that this broker leads. */
export function forwardedOffsets(
  committedOffsets: CommittedOffsets,
  partition: ServedPartition,
): GroupOffsets {
  return {
    label: partition.label,
    change: async (command) => {
      partition.requireLeader("commit offsets of");
      return await committedOffsets.change(partition, command);
    },
    committedBy: async (group, createdGeneration) => {
      partition.requireLeader("read offsets of");
      const { kept: committed } = await committedOffsets.lookUp(partition, group);
      return committed === null || committed.generation < createdGeneration ? null : committed;
    },
  };
}
