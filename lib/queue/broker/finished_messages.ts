/**
 * This module deletes finished messages from topics that were created with `--until-done`. A
 * consumer group has finished a message when it has committed a later offset, and a work group has
 * finished a message when its job is no longer open. A segment is deleted when at least one group
 * consumes the partition and every such group has finished all messages in the segment. Nothing is
 * deleted while any coordinator is unreachable.
 */

import { BackgroundTasks } from "../../base/background_tasks.ts";
import type { Logger } from "../../base/logger.ts";
import { encodeCommand } from "../partition/commands.ts";
import { isPinned } from "./backup_pins.ts";
import type { CommittedOffsets } from "./committed_offsets.ts";
import { isTrimWorthwhile, segmentsOf } from "./retention.ts";
import type { ServedPartition } from "./served_partition.ts";

/**
 * The size limit that is assumed for a topic without one when the size of its segments is chosen.
 * Small segments allow finished messages to be deleted in small steps.
 */
const RETAINED_BYTES = 32 * 1024 * 1024;

export class FinishedMessages {
  private readonly tasks: BackgroundTasks;

  constructor(
    private readonly committedOffsets: Pick<CommittedOffsets, "finishedIn">,
    private readonly logger: Logger,
  ) {
    this.tasks = new BackgroundTasks(logger, "cannot delete finished messages");
  }

  /**
   * Starts deleting the finished messages of a partition. Call it after retention has been applied.
   */
  maintain(partition: ServedPartition): void {
    const { replica, machine } = partition;
    replica.store.segmentSize.retainedBytes ||= RETAINED_BYTES;
    // Compacted messages represent the current state of a table, so they never count as finished.
    const mayDrop = replica.isLeader && machine.compactedBatches.isEmpty &&
      trimCandidates(partition).length > 0;
    if (mayDrop) this.tasks.start(() => this.drop(partition), partition);
  }

  private async drop(partition: ServedPartition): Promise<void> {
    const finished = await this.committedOffsets.finishedIn(partition) ?? 0;
    const index = trimCandidates(partition).findLast((first) =>
      partition.machine.offsetFrom(first) <= finished
    );
    if (index === undefined || isPinned(partition)) return;
    const before = partition.machine.offsetFrom(index);
    this.logger.info("deleting finished messages", { partition: partition.label, before });
    await partition.replica.propose(encodeCommand({ kind: "trim", index }));
  }
}

/**
 * Returns the log indexes at which the log could start after a `trim` command. Indexes at which too
 * little would be deleted are omitted.
 */
function trimCandidates(partition: ServedPartition): number[] {
  return segmentsOf(partition).slice(1)
    .filter(({ first, previousAppendMs }) =>
      previousAppendMs !== null && isTrimWorthwhile(partition, first)
    )
    .map(({ first }) => first);
}
