/**
 * A client that cannot reach a coordinator in time sends its offset requests to the leader of the
 * message partition, which forwards them.
 */

import type { CommittedOffsets } from "./committed_offsets.ts";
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
