/**
 * This module reads a partition's batches in offset order for compaction, and appends the compacted
 * batches. It yields to the event loop between reads.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { compressLarge } from "../../protocol/batch/large_compression.ts";
import type { CommandOf } from "../../partition/commands.ts";
import type { MergedBatch, SourceBatch } from "../../partition/live_batches.ts";
import { largeHeaderIn } from "../../partition/pieces.ts";
import { batchWithOffset, isAborted, notOnDiskError } from "../fetch/fetching.ts";
import { roomForCopies } from "./round_boundaries.ts";
import { proposeBatchCommand, type ServedPartition } from "../served_partition.ts";
import { yieldFromBulkWork } from "../../base/load/bulk_turns.ts";

/** The number of log bytes to read in one event-loop turn. */
const READ_BYTES = 256 * 1024;

/** A reader is valid only during the Raft term in which it was created. */
export class CompactionReader {
  private readonly term: number;

  constructor(private readonly partition: ServedPartition, private readonly clock: Clock) {
    this.term = partition.replica.raft.term;
  }

  /** Yields the batches that contain the offsets from `from` (inclusive) to `to` (exclusive). */
  async *sources(from: number, to: number): AsyncGenerator<SourceBatch, void, undefined> {
    const { partition } = this;
    for (let next = from; next < to;) {
      await yieldFromBulkWork(this.clock);
      this.requireTerm();
      const location = partition.machine.locate(next);
      if (location === null || location.baseOffset >= to) return;
      const entries = partition.replica.readCommitted(location.index, READ_BYTES);
      if (entries[0]?.index !== location.index) throw notOnDiskError(partition, "compact", next);
      for (const entry of entries) {
        // Each batch is located only now, because retention may run between two of them.
        const current = partition.machine.locate(next);
        if (current?.index !== entry.index) continue;
        const { baseOffset, count } = current;
        if (baseOffset >= to) return;
        next = baseOffset + count;
        // The batch is copied, because a view would keep the whole read buffer in memory.
        const isLarge = largeHeaderIn(entry.data) !== null;
        const stored = batchWithOffset(partition, entry, baseOffset);
        const batch = isLarge ? stored : stored.slice();
        const wasAborted = isAborted(partition.machine, batch);
        const newestMs = newestAppendTimeMs(partition, entry, baseOffset);
        if (isLarge) await yieldFromBulkWork(this.clock);
        yield { batch, newestMs, wasAborted };
        // Decoding a large batch uses up a turn of the event loop.
        if (isLarge) break;
      }
    }
  }

  /** Replaces the source batches of a compacted batch with it. */
  async place(
    { batch, newestMs, largeCompression }: MergedBatch,
    ended: CommandOf<"place">["ended"],
  ): Promise<void> {
    const isLarge = largeCompression !== undefined;
    const yieldNow = () => yieldFromBulkWork(this.clock);
    if (isLarge) batch = await compressLarge(batch, largeCompression, yieldNow);
    const propose = () => {
      this.requireTerm();
      this.requireRoom(batch.length, isLarge);
      return proposeBatchCommand(
        this.partition,
        { kind: "place", batch, newestMs, ended },
        isLarge,
      );
    };
    await (isLarge ? this.partition.largeBatches.inTurn(propose) : propose());
  }

  /**
   * Throws `disk_full` instead of proposing a copy that would block the log. A follower cannot tell
   * the pieces of a large copy from new messages, so those need the same space.
   */
  private requireRoom(bytes: number, isLarge: boolean): void {
    const { partition } = this;
    if (isLarge) return partition.requireSpace("compact", bytes, "transit");
    if (bytes <= roomForCopies(partition)) return;
    throw new TrilogError("disk_full", `Cannot compact ${partition.label}: the disk is full`);
  }

  /**
   * Throws `not_leader` if the term has changed, because another leader may have compacted the
   * partition meanwhile.
   */
  requireTerm(): void {
    const { label } = this.partition;
    if (this.partition.leadsIn(this.term)) return;
    throw new TrilogError(
      "not_leader",
      `Cannot compact ${label}: the partition's leader has changed`,
    );
  }
}

/**
 * Returns the original log append time of the newest message in an entry. The messages of a
 * compacted batch are older than its entry.
 */
function newestAppendTimeMs(
  { machine }: ServedPartition,
  entry: Entry,
  baseOffset: number,
): number {
  const compacted = machine.compactedBatches.at(baseOffset);
  return compacted?.index === entry.index ? compacted.newestMs : entry.timeMs;
}
