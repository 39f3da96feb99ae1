/**
 * This module decides when a partition needs a round of compaction. A message is "dirty" if no
 * round has compacted it yet. A round is due in any of these cases, none of which requires a new
 * write:
 *
 * - The dirty part of the log has reached `min.cleanable.dirty.ratio`. The active segment counts
 *   towards that ratio only once it is older than `segment.ms`.
 * - A dirty message is older than `max.compaction.lag.ms`.
 * - A dirty tombstone is older than {@link tombstoneLagMs}.
 * - A compacted tombstone has been kept for `delete.retention.ms`.
 * - The last round was interrupted.
 * - The disk is full, and a message before the active segment is dirty.
 *
 * The replicated state does not record the offsets of tombstones, so the leader searches the log
 * for the first one. A new tombstone never appears before an offset that was already searched, so a
 * process searches each batch only once.
 */

import { recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import type { CompactionRound } from "../../partition/compacted_batches.ts";
import type { CompactionSettings } from "../../protocol/mod.ts";
import type { CompactionReader } from "./compaction_reader.ts";
import type { ServedPartition } from "../served_partition.ts";

export const DAY_MS = 86_400_000;
/**
 * The maximum average rate at which a partition is rewritten only to remove tombstones. Every round
 * rewrites all surviving messages, so without this limit a short `delete.retention.ms` would make a
 * large partition compact continuously.
 */
const TOMBSTONE_REWRITE_BYTES_PER_MS = 256;

export interface RoundPlan {
  /**
   * Whether the active segment must be rolled first, because the round is due for messages in it.
   */
  readonly rollsSegment: boolean;
  /** Whether the round has tombstones to remove, even if there is no dirty message. */
  readonly removesTombstones: boolean;
}

/** The age limits that can make a round due. */
type AgeLimit = "segment" | "lag" | "tombstone";

export class CompactionSchedule {
  /** The offset before which the partition has no tombstone. */
  private searchedTo = 0;
  /**
   * The offset of the tombstone that the last search found. `after` is the last round that had
   * completed at the time of the search. The result is valid only until the next round, which may
   * remove the tombstone.
   */
  private foundTombstone:
    | { readonly offset: number; readonly after: CompactionRound | null }
    | null = null;
  /** Cached log append times. Reading one requires reading a whole batch. */
  private readonly appendTimes = new Map<AgeLimit, { index: number; timeMs: number }>();

  constructor(private readonly partition: ServedPartition) {}

  /**
   * Returns the plan for a round, or null if no round is due. `nowMs` is null while the clock is
   * not trusted.
   */
  plan(settings: CompactionSettings, nowMs: number | null): RoundPlan | null {
    const { machine } = this.partition;
    const { firstDirtyOffset, end } = machine.compactedBatches;
    const active = activeSegment(this.partition);
    const firstActive = Math.max(firstDirtyOffset, machine.offsetFrom(active));
    const tombstone = this.hasFoundTombstone && this.isTombstoneDue(settings, nowMs)
      ? this.searchFrom
      : null;
    const overdue = [
      this.isOlder("lag", firstDirtyOffset, settings.longestLagMs, nowMs) ? firstDirtyOffset : null,
      this.isDirty(settings, Infinity) &&
        this.isOlder("segment", firstActive, settings.segmentMs, nowMs)
        ? firstActive
        : null,
      tombstone,
    ].filter((offset) => offset !== null);
    if (overdue.length === 0 && end <= firstDirtyOffset && !this.isDirty(settings, active)) {
      return null;
    }
    const isActive = (offset: number) =>
      offset >= firstDirtyOffset && (machine.locate(offset)?.index ?? -1) >= active;
    return {
      rollsSegment: overdue.some(isActive),
      removesTombstones: tombstone !== null && tombstone < firstDirtyOffset,
    };
  }

  /**
   * Returns whether the log must be searched for a tombstone. A search is needed if a tombstone at
   * the first unsearched offset would make a round due.
   */
  needsSearch(settings: CompactionSettings, nowMs: number | null): boolean {
    return !this.hasFoundTombstone && this.isTombstoneDue(settings, nowMs);
  }

  /** Finds the first committed tombstone. */
  async search(reader: CompactionReader): Promise<void> {
    const { stableOffset, compactedBatches: { last } } = this.partition.machine;
    const from = this.searchFrom;
    for await (const { batch, wasAborted } of reader.sources(from, stableOffset)) {
      if (wasAborted) continue;
      for (const { key, value, offset } of recordsAsStored(batch)) {
        if (offset < from) continue;
        this.searchedTo = offset;
        if (key === null || value !== null) continue;
        this.foundTombstone = { offset, after: last };
        return;
      }
    }
    this.searchedTo = stableOffset;
  }

  private get searchFrom(): number {
    return Math.max(this.searchedTo, this.partition.machine.startOffset);
  }

  private get hasFoundTombstone(): boolean {
    const { foundTombstone, partition: { machine } } = this;
    return foundTombstone?.offset === this.searchFrom &&
      foundTombstone.after === machine.compactedBatches.last;
  }

  private isTombstoneDue(settings: CompactionSettings, nowMs: number | null): boolean {
    const { searchFrom, partition: { machine } } = this;
    const { last, sizeBytes, firstDirtyOffset } = machine.compactedBatches;
    const earliestMs = (last?.timeMs ?? 0) + sizeBytes / TOMBSTONE_REWRITE_BYTES_PER_MS;
    if (nowMs === null || nowMs < Math.floor(earliestMs)) return false;
    return searchFrom < firstDirtyOffset
      ? searchFrom < deleteHorizon(this.partition, settings, nowMs)
      : this.isOlder("tombstone", searchFrom, tombstoneLagMs(settings), nowMs);
  }

  /**
   * Returns whether the dirty messages before the log entry `index` have reached the dirty ratio.
   */
  private isDirty({ dirtyPermille }: CompactionSettings, index: number): boolean {
    const { machine } = this.partition;
    const { firstDirtyOffset, sizeBytes } = machine.compactedBatches;
    if (machine.offsetFrom(index) <= Math.max(firstDirtyOffset, machine.startOffset)) return false;
    if (index !== Infinity && this.partition.space.isShort()) return true;
    const dirtyBytes = machine.sizeBefore(index);
    return dirtyBytes * 1_000 >= dirtyPermille * (dirtyBytes + sizeBytes);
  }

  /**
   * Returns whether the first batch at or after `offset` is below the last stable offset and was
   * appended at least `ageMs` ago.
   */
  private isOlder(reason: AgeLimit, offset: number, ageMs: number, nowMs: number | null): boolean {
    const { machine, replica } = this.partition;
    const latestMs = replica.time.settledSteps.cutoffMs(nowMs ?? 0, ageMs);
    const location = latestMs > 0 ? machine.locate(offset) : null;
    if (location === null || location.baseOffset >= machine.stableOffset) return false;
    const { index } = location;
    if (this.appendTimes.get(reason)?.index !== index) {
      const [entry] = replica.readCommitted(index, 1);
      if (entry?.index !== index) return false;
      this.appendTimes.set(reason, { index, timeMs: entry.timeMs });
    }
    return this.appendTimes.get(reason)!.timeMs <= latestMs;
  }
}

/** Returns how long a dirty tombstone may wait before it makes a round due by itself. */
export function tombstoneLagMs({ tombstoneMs, lagMs, segmentMs }: CompactionSettings): number {
  return Math.max(tombstoneMs, lagMs, Math.min(segmentMs, DAY_MS));
}

/**
 * Returns the offset before which tombstones may be removed, because a round compacted them at
 * least `delete.retention.ms` ago.
 */
export function deleteHorizon(
  { machine: { compactedBatches: { last, deleteHorizonRound } }, replica }: ServedPartition,
  { tombstoneMs }: CompactionSettings,
  nowMs: number | null,
): number {
  const isOldEnough = (round: CompactionRound | null) =>
    round !== null && nowMs !== null &&
    nowMs - replica.time.settledSteps.corrected(round.timeMs) >= tombstoneMs;
  return [last, deleteHorizonRound].find(isOldEnough)?.to ?? 0;
}

/** Returns the index of the first log entry in the active segment. */
export function activeSegment({ replica }: ServedPartition): number {
  return replica.store.segmentStarts().at(-1)?.first ?? 0;
}
