/**
 * Decides when a partition needs a round of compaction. No reason depends on a further write:
 *
 * - The dirty part, which no round has compacted yet, has reached `min.cleanable.dirty.ratio`. The
 *   active segment counts once it is older than `segment.ms`.
 * - A dirty message is older than `max.compaction.lag.ms`.
 * - A dirty tombstone is older than {@link tombstoneLagMs}.
 * - A compacted tombstone has been kept for `delete.retention.ms`.
 * - The last round was interrupted.
 *
 * The replicated state does not say where tombstones are, so the leader searches for the first one.
 * A tombstone never appears at a lower offset, so a process searches each batch only once.
 */

import { recordsAsStored } from "../batch/batch_reader.ts";
import type { PartitionMachine } from "../partition/machine.ts";
import type { CompactionRound } from "../partition/places.ts";
import type { CompactionSettings } from "../protocol/mod.ts";
import type { CompactionReader } from "./compaction_reader.ts";
import type { ServedPartition } from "./served_partition.ts";

export const DAY_MS = 86_400_000;
/**
 * A round rewrites all live messages. Rounds that only tombstones ask for may rewrite a partition at
 * this average rate, so that a short `delete.retention.ms` does not keep a large one compacting.
 */
const TOMBSTONE_REWRITE_BYTES_PER_MS = 256;

export interface RoundPlan {
  /** The round is due for messages of the active segment, so that segment must be rolled first. */
  readonly rollsSegment: boolean;
  /** The round has tombstones to remove, even if there is no dirty message. */
  readonly removesTombstones: boolean;
}

/** The reasons for which the age of a message is read. */
type Deadline = "segment" | "lag" | "tombstone";

export class CompactionSchedule {
  /** No tombstone has a lower offset. */
  private searchedTo = 0;
  /** The tombstone that the last search found, and the last round then: the next may remove it. */
  private found: { readonly offset: number; readonly after: CompactionRound | null } | null = null;
  /** Append times are cached because reading one reads a whole batch. */
  private readonly appendTimes = new Map<Deadline, { index: number; timeMs: number }>();

  constructor(private readonly partition: ServedPartition) {}

  /** The round that is due, or null. `nowMs` is null while the clock is not trusted. */
  plan(settings: CompactionSettings, nowMs: number | null): RoundPlan | null {
    const { machine } = this.partition;
    const { judgedTo, end } = machine.places;
    const active = activeSegment(this.partition);
    const firstActive = Math.max(judgedTo, machine.offsetFrom(active));
    const tombstone = this.isTombstoneKnown && this.isTombstoneDue(settings, nowMs)
      ? this.searchFrom
      : null;
    const overdue = [
      this.isOlder("lag", judgedTo, settings.longestLagMs, nowMs) ? judgedTo : null,
      this.isDirty(settings, Infinity) &&
        this.isOlder("segment", firstActive, settings.segmentMs, nowMs)
        ? firstActive
        : null,
      tombstone,
    ].filter((offset) => offset !== null);
    if (overdue.length === 0 && end <= judgedTo && !this.isDirty(settings, active)) return null;
    const isActive = (offset: number) =>
      offset >= judgedTo && (machine.locate(offset)?.index ?? -1) >= active;
    return {
      rollsSegment: overdue.some(isActive),
      removesTombstones: tombstone !== null && tombstone < judgedTo,
    };
  }

  /** Whether a round would be due if the first offset that was not searched held a tombstone. */
  needsSearch(settings: CompactionSettings, nowMs: number | null): boolean {
    return !this.isTombstoneKnown && this.isTombstoneDue(settings, nowMs);
  }

  /** Finds the first committed tombstone. */
  async search(reader: CompactionReader): Promise<void> {
    const { stableOffset, places: { last } } = this.partition.machine;
    const from = this.searchFrom;
    for await (const { batch, isVoid } of reader.sources(from, stableOffset)) {
      if (isVoid) continue;
      for (const { key, value, offset } of recordsAsStored(batch)) {
        if (offset < from) continue;
        this.searchedTo = offset;
        if (key === null || value !== null) continue;
        this.found = { offset, after: last };
        return;
      }
    }
    this.searchedTo = stableOffset;
  }

  private get searchFrom(): number {
    return Math.max(this.searchedTo, this.partition.machine.startOffset);
  }

  private get isTombstoneKnown(): boolean {
    const { found, partition: { machine } } = this;
    return found?.offset === this.searchFrom && found.after === machine.places.last;
  }

  private isTombstoneDue(settings: CompactionSettings, nowMs: number | null): boolean {
    const { searchFrom, partition: { machine } } = this;
    const { last, sizeBytes, judgedTo } = machine.places;
    const earliestMs = (last?.timeMs ?? 0) + sizeBytes / TOMBSTONE_REWRITE_BYTES_PER_MS;
    if (nowMs === null || nowMs < Math.floor(earliestMs)) return false;
    return searchFrom < judgedTo
      ? searchFrom < deleteHorizon(machine, settings, nowMs)
      : this.isOlder("tombstone", searchFrom, tombstoneLagMs(settings), nowMs);
  }

  /** Whether the dirty messages before the log entry `index` have reached the dirty ratio. */
  private isDirty({ dirtyPermille }: CompactionSettings, index: number): boolean {
    const { machine } = this.partition;
    const { judgedTo, sizeBytes } = machine.places;
    if (machine.offsetFrom(index) <= Math.max(judgedTo, machine.startOffset)) return false;
    const dirtyBytes = machine.sizeBefore(index);
    return dirtyBytes * 1_000 >= dirtyPermille * (dirtyBytes + sizeBytes);
  }

  /** Whether the first batch from `offset` on is decided and was appended at least `ageMs` ago. */
  private isOlder(reason: Deadline, offset: number, ageMs: number, nowMs: number | null): boolean {
    const { machine, replica } = this.partition;
    const latestMs = (nowMs ?? 0) - ageMs;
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

/** How long a dirty tombstone waits for a round that is due for another reason. */
export function tombstoneLagMs({ tombstoneMs, lagMs, segmentMs }: CompactionSettings): number {
  return Math.max(tombstoneMs, lagMs, Math.min(segmentMs, DAY_MS));
}

/** Tombstones before this offset may be removed: a round compacted them long enough ago. */
export function deleteHorizon(
  { places: { last, ripening } }: PartitionMachine,
  { tombstoneMs }: CompactionSettings,
  nowMs: number | null,
): number {
  const isOldEnough = (round: CompactionRound | null) =>
    round !== null && nowMs !== null && nowMs - round.timeMs >= tombstoneMs;
  return [last, ripening].find(isOldEnough)?.to ?? 0;
}

/** The first entry of the segment that is being written. */
export function activeSegment({ replica }: ServedPartition): number {
  return replica.store.segmentStarts().at(-1)?.first ?? 0;
}
