/**
 * Topics that keep messages until they are done: a segment goes once every group has finished it, and
 * at least one has. A home of groups that does not answer keeps it.
 */

import { Chores } from "../../base/chores.ts";
import type { Logger } from "../../base/logger.ts";
import { encodeCommand } from "../partition/commands.ts";
import { isPinned } from "./backup_pins.ts";
import type { Positions } from "./positions.ts";
import { drops, segmentsOf } from "./retention.ts";
import type { ServedPartition } from "./served_partition.ts";

/** Segments are as small as if the log were limited to this. */
const RETAINED_BYTES = 32 * 1024 * 1024;

export class FinishedMessages {
  private readonly asking: Chores;

  constructor(
    private readonly positions: Pick<Positions, "finishedIn">,
    private readonly logger: Logger,
  ) {
    this.asking = new Chores(logger, "could not drop finished messages");
  }

  /** Looks after one partition of such a topic, after its retention. */
  lookAfter(partition: ServedPartition): void {
    const { replica, machine } = partition;
    replica.store.segmentSize.retainedBytes ||= RETAINED_BYTES;
    // What a compaction has appended again is the state of a table: nobody is done with it.
    const mayDrop = replica.isLeader && machine.places.isEmpty && endsOf(partition).length > 0;
    if (mayDrop) this.asking.begin(() => this.drop(partition), partition);
  }

  private async drop(partition: ServedPartition): Promise<void> {
    const finished = await this.positions.finishedIn(partition) ?? 0;
    const index = endsOf(partition).findLast((first) =>
      partition.machine.offsetFrom(first) <= finished
    );
    if (index === undefined || isPinned(partition)) return;
    const before = partition.machine.offsetFrom(index);
    this.logger.info("dropping finished messages", { partition: partition.label, before });
    await partition.replica.propose(encodeCommand({ kind: "trim", index }));
  }
}

/** Entries that the log could begin at, with fewer messages than now. */
function endsOf(partition: ServedPartition): number[] {
  return segmentsOf(partition).slice(1)
    .filter(({ first, stampBeforeMs }) => stampBeforeMs !== null && drops(partition, first))
    .map(({ first }) => first);
}
