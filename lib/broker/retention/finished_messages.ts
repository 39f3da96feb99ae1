/**
 * This module deletes finished messages from topics that were created with `--until-done`. A
 * consumer group has finished a message when it has committed a later offset, and a work group has
 * finished a message when it no longer needs the job. Until then the job is "open". A segment is
 * deleted when at least one group consumes the partition and every such group has finished all
 * messages in the segment. Nothing is deleted while any coordinator is unreachable.
 * `open_job_compaction.ts` frees the segments that a few open jobs would keep.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { encodeCommand, type PartitionCommand } from "../../partition/commands.ts";
import { MAX_BATCH_ENTRIES } from "../../partition/pieces.ts";
import { isPinned } from "../recovery/backup_pins.ts";
import type { FinishedOffsets } from "./finished_offsets.ts";
import { type FinishedRangeSource, OpenJobCompaction } from "./open_job_compaction.ts";
import { dropBefore, hasEmptySegments, trimCandidates } from "./retention.ts";
import type { ServedPartition } from "../served_partition.ts";
import { binarySearch } from "../../base/collections/binary_search.ts";

/**
 * The size of a topic's segments is derived from its size limit. If the topic has no size limit,
 * this value is used instead. Small segments allow finished messages to be deleted in small steps.
 */
const RETAINED_BYTES = 32 * 1024 * 1024;

/** After an answer has stayed the same, the next request waits for this share of that time. */
const PAUSE_SHARE = 1 / 4;
const MAX_PAUSE_MS = 60_000;

/** The coordinators' last answer about a partition that ended at `endOffset`. */
interface LastAnswer {
  readonly finished: number | null;
  readonly endOffset: number;
  /** The monotonic times at which this answer was first given, and at which it is asked for again. */
  readonly sinceMs: number;
  readonly dueAtMs: number;
}

export class FinishedMessages {
  private readonly lastAnswers = new WeakMap<ServedPartition, LastAnswer>();
  private readonly deletions: BackgroundTasks;
  /**
   * The runs of `OpenJobCompaction`, which are called rounds. A round may have to wait for the
   * rounds of other partitions, so it runs separately from the partition's deletions.
   */
  private readonly rounds: BackgroundTasks;
  private readonly compaction: OpenJobCompaction;

  constructor(
    private readonly finishedOffsets: Pick<FinishedOffsets, "finishedIn"> & FinishedRangeSource,
    private readonly clock: Clock,
    private readonly logger: Logger,
  ) {
    this.deletions = new BackgroundTasks(logger, "cannot delete finished messages");
    this.rounds = new BackgroundTasks(logger, "cannot remove finished messages between open jobs");
    this.compaction = new OpenJobCompaction(finishedOffsets, clock, logger);
  }

  /**
   * Starts deleting the finished messages of a partition. Call it after retention has been applied.
   */
  maintain(partition: ServedPartition): void {
    const { replica, machine } = partition;
    const { rollAfterMs, retainedBytes } = replica.store.segmentLimits;
    replica.store.limitSegments({ rollAfterMs, retainedBytes: retainedBytes || RETAINED_BYTES });
    // Messages that were compacted by key represent the current state of a table, so they never
    // count as finished.
    const isTable = partition.compaction() !== null && !machine.compactedBatches.isEmpty;
    // The trim that is in flight may be waiting for the space that it would free.
    if (replica.diskFull) dropBefore(replica, partition.finishedIndex);
    if (!replica.isLeader || isTable || trimCandidates(partition).length === 0) return;
    if (this.isDue(partition)) this.deletions.start(() => this.drop(partition), partition);
  }

  /** Each request goes to all coordinators, so thousands of idle backlogs would keep them busy. */
  private isDue(partition: ServedPartition): boolean {
    const last = this.lastAnswers.get(partition);
    return last === undefined || last.endOffset !== partition.machine.endOffset ||
      this.clock.monotonicMs() >= last.dueAtMs || partition.space.isShort();
  }

  private recordAnswer(partition: ServedPartition, finished: number | null): void {
    const [last, nowMs] = [this.lastAnswers.get(partition), this.clock.monotonicMs()];
    const { endOffset } = partition.machine;
    const sinceMs = last?.finished === finished && last.endOffset === endOffset
      ? last.sinceMs
      : nowMs;
    const dueAtMs = nowMs + Math.min(MAX_PAUSE_MS, PAUSE_SHARE * (nowMs - sinceMs));
    this.lastAnswers.set(partition, { finished, endOffset, sinceMs, dueAtMs });
  }

  private async drop(partition: ServedPartition): Promise<void> {
    const { replica } = partition;
    const finished = await this.finishedOffsets.finishedIn(partition);
    // An answer that cannot be used begins no pause, or backups every minute could meet each request.
    if (isPinned(partition) || this.compaction.current === partition) return;
    this.recordAnswer(partition, finished);
    if (finished === null) return;
    const deletion = partition.machine.compactedBatches.isEmpty
      ? segmentDeletion(partition, finished)
      : compactedDeletion(partition, finished);
    if (deletion !== null) {
      const { before, command } = deletion;
      this.logger.info("deleting finished messages", { partition: partition.label, before });
      const index = command.kind === "trim" ? command.index : 0;
      if (replica.diskFull) return void dropBefore(replica, index);
      partition.finishedIndex = index;
      try {
        await replica.propose(encodeCommand(command));
      } finally {
        partition.finishedIndex = 0;
      }
    }
    this.rounds.start(() => this.compaction.compactIfWorthwhile(partition), partition);
  }
}

/** A command that deletes the messages before an offset. */
interface Deletion {
  readonly before: number;
  readonly command: PartitionCommand;
}

/** Returns the deletion of the segments that end at or before the offset `finished`, or null. */
function segmentDeletion(partition: ServedPartition, finished: number): Deletion | null {
  const { machine, replica } = partition;
  // A segment may start within a large batch, which has no offsets until its last entry is applied.
  const isApplied = (first: number) =>
    replica.appliedIndex >= Math.min(first + MAX_BATCH_ENTRIES, replica.raft.lastIndex);
  const starts = trimCandidates(partition);
  const isNeeded = (at: number) =>
    !isApplied(starts[at]) || machine.offsetFrom(starts[at]) > finished;
  if (starts.length === 0 || isNeeded(0)) return null;
  const index = starts[binarySearch(1, starts.length, isNeeded) - 1];
  return { before: machine.offsetFrom(index), command: { kind: "trim", index } };
}

/**
 * Does the same as {@link segmentDeletion} for a partition whose first messages are in compacted
 * batches. Compaction has copied those messages to the end of the log, behind newer ones, so they
 * are deleted by offset and not by log index.
 */
function compactedDeletion(partition: ServedPartition, finished: number): Deletion | null {
  const { compactedBatches, startOffset } = partition.machine;
  const before = Math.max(
    startOffset,
    [...compactedBatches].findLast(({ to }) => to <= finished)?.to ?? 0,
    segmentDeletion(partition, finished)?.before ?? 0,
  );
  // An interrupted compaction leaves segments whose messages have all been copied or dropped. Any
  // deletion command removes those segments.
  if (before === startOffset && !hasEmptySegments(partition)) return null;
  return { before, command: { kind: "delete_before", offset: before } };
}
