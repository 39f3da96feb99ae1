/** What the leader of a partition does for backups and restores; see `../protocol/backups.ts`. */

import { TrilogError } from "../../base/errors.ts";
import { THIRD_LEVEL } from "../../base/levels.ts";
import { emptyBatch, readBatchHeader } from "../batch/batch_header.ts";
import { endOffsetOf, validateStored } from "../batch/batch_reader.ts";
import type { CommandOf } from "../partition/commands.ts";
import {
  type AnswerOf,
  type backupFetchMethod,
  type cutPartitionMethod,
  HOMES_SINCE,
  MAX_PIN_MS,
  type PartitionCut,
  type renewPinMethod,
  type RequestOf,
  type restoreBatchesMethod,
} from "../protocol/mod.ts";
import { Gathering, isAborted, unwritten } from "./fetching.ts";
import type { LatestAssignments } from "./latest_assignments.ts";
import type { Positions } from "./positions.ts";
import { changeBounds, raiseLevel, type ServedPartition } from "./served_partition.ts";

export class PartitionBackups {
  constructor(
    private readonly positions: Positions,
    private readonly assignments: LatestAssignments,
  ) {}

  async cut(
    partition: ServedPartition,
    { backupId, pinMs }: RequestOf<typeof cutPartitionMethod>,
  ): Promise<PartitionCut> {
    partition.requireLeader("back up");
    const { machine, replica } = partition;
    const isPinned = this.needsPin(partition);
    if (isPinned && !machine.backups.hasPin(backupId)) {
      await this.pin(partition, { backupId, pinMs, isRenewal: false });
    }
    await replica.readBarrier();
    // A backup reads committed offsets from the coordinators only.
    if (machine.positionsLeft !== null) {
      await this.requireLevel(partition, HOMES_SINCE);
      await this.positions.handOver(partition);
    }
    const open = [...machine.transactions.open];
    return { startOffset: partition.startOffset, endOffset: machine.endOffset, open, isPinned };
  }

  async renewPin(
    partition: ServedPartition,
    { backupId, pinMs }: RequestOf<typeof renewPinMethod>,
  ): Promise<AnswerOf<typeof renewPinMethod>> {
    partition.requireLeader("pin");
    await this.pin(partition, { backupId, pinMs, isRenewal: true });
    return {};
  }

  async fetch(
    partition: ServedPartition,
    { backupId, offset, maxBytes }: RequestOf<typeof backupFetchMethod>,
  ): Promise<AnswerOf<typeof backupFetchMethod>> {
    const { machine, replica, label } = partition;
    partition.requireLeader("back up");
    await replica.readBarrier();
    if (this.needsPin(partition) && !machine.backups.hasPin(backupId)) {
      const reason = "its pin has expired or its cleanup policy has changed, so messages of the " +
        "backup may have been deleted. Run the backup again";
      throw new TrilogError("offset_out_of_range", `Cannot back up ${label}: ${reason}`);
    }
    const { startOffset } = partition;
    const from = Math.max(offset, startOffset);
    const gathering = new Gathering(partition, from, maxBytes, "all");
    gathering.readOn();
    if (gathering.bytes === 0 && machine.locate(from) !== null) {
      throw unwritten(partition, "back up", from);
    }
    const batches = gathering.batches.map((batch) =>
      isAborted(machine, batch)
        ? emptyBatch(readBatchHeader(batch).baseOffset, endOffsetOf(batch), 0)
        : batch
    );
    return { batches, startOffset };
  }

  async restore(
    partition: ServedPartition,
    { after, batches, endOffset }: RequestOf<typeof restoreBatchesMethod>,
  ): Promise<AnswerOf<typeof restoreBatchesMethod>> {
    partition.requireLeader("restore");
    if (!partition.isRestoring()) {
      const reason = "its topic is open, and a restore writes only to closed topics";
      throw new TrilogError("invalid_argument", `Cannot restore ${partition.label}: ${reason}`);
    }
    const commands: CommandOf<"restore_at">[] = [];
    let end = after;
    for (const batch of batches) {
      const { baseOffset, offsets } = validateStored(batch);
      const isStored = baseOffset < partition.machine.backups.restoredTo;
      if (!isStored) commands.push({ kind: "restore_at", after: end, offset: baseOffset, batch });
      end = baseOffset + offsets;
    }
    if (endOffset > end) {
      commands.push({ kind: "restore_at", after: end, offset: endOffset, batch: null });
    }
    if (commands.length === 0) await partition.replica.readBarrier();
    else await this.requireLevel(partition, THIRD_LEVEL);
    await Promise.all(commands.map((command) => changeBounds(partition, command)));
    return { endOffset: partition.machine.restoredEnd() };
  }

  /** Raises a partition's feature level, which first needs the coordinator partitions. */
  async requireLevel(partition: ServedPartition, level: number): Promise<void> {
    const { replica, label } = partition;
    if (replica.level >= level) return;
    await this.positions.prepare();
    await raiseLevel(partition, level);
    if (replica.level >= level) return;
    const reason = "it has not reached the cluster's feature level yet";
    throw new TrilogError("unavailable", `Cannot use ${label}: ${reason}`);
  }

  private async pin(
    partition: ServedPartition,
    { pinMs, ...pin }: Omit<CommandOf<"pin">, "kind">,
  ): Promise<void> {
    await this.requireLevel(partition, THIRD_LEVEL);
    await changeBounds(partition, { kind: "pin", ...pin, pinMs: Math.min(pinMs, MAX_PIN_MS) });
  }

  private needsPin({ groupId, label }: ServedPartition): boolean {
    const assigned = this.assignments.replica(groupId);
    if (assigned !== undefined) return assigned.compaction !== null || assigned.untilDone;
    const reason = "its broker has not received the topic's settings yet";
    throw new TrilogError("unavailable", `Cannot back up ${label}: ${reason}`);
  }
}
