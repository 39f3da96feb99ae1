/**
 * MACHINE. New partitions begin in the range of offsets of the cluster's latest restore or jump. The
 * lost cluster may have had the same topic or partition although the backup lacks it, and applications
 * may have stored its offsets or the addresses of its jobs.
 */

import { movedToRange } from "../../protocol/topics/epoch_offsets.ts";
import { isUntilDone } from "../../protocol/topics/topic_options.ts";
import { kindOf, type MetadataState } from "./state.ts";

/** The partitions from `firstPartition` on must have been created by the current command. */
export function setFirstOffsets(state: MetadataState, name: string, firstPartition: number): void {
  if (state.offsetRange === 0 || kindOf({ name }) !== "messages") return;
  if (!state.hasReplacedCluster && !isUntilDone(state.topicOptions.get(name) ?? [])) return;
  const offset = movedToRange(0, state.offsetRange);
  for (const partition of state.topics.get(name)!.partitions.slice(firstPartition)) {
    state.firstOffsets.set(partition.raftGroupId, offset);
    // An unclean recovery continues above the stored end, even if no leader has reported one.
    state.setPartition({ ...partition, startOffset: offset, endOffset: offset });
  }
}
