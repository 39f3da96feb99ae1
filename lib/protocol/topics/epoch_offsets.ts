/**
 * PURE. This module computes offsets across unclean recoveries and restores.
 *
 * The lost replicas may have returned offsets to producers and consumers that the surviving replica
 * never saw, and those offsets must not be reused. Each partition epoch therefore uses a separate
 * range of offsets. For example, a log that survives with end offset 500 continues at
 * 1,000,000,000,500. Because the position within the range is preserved, the number of messages can
 * still be estimated from two offsets.
 */

/**
 * The size of an epoch's range, which is more messages than a partition receives between two
 * recoveries.
 */
const EPOCH_OFFSETS = 1_000_000_000_000;
/**
 * The last range that a restore may choose. Released commands, the HTTP API and SQS's receipt handles
 * allow offsets of 15 digits, and unclean recoveries need some ranges too.
 */
export const LAST_RANGE = 950;

/** A draw uses up at most this share of the remaining ranges, so that later ones find some too. */
const MAX_DRAWN_SHARE = 0.2;

/**
 * Draws one of at most `choices` ranges above `highest`, with a random `fraction` in [0, 1). From
 * {@link LAST_RANGE} on, the result is the next range.
 */
export function laterRange(highest: number, choices: number, fraction: number): number {
  const left = Math.max(0, LAST_RANGE - highest);
  return highest + 1 + Math.floor(fraction * Math.min(choices, left * MAX_DRAWN_SHARE));
}

export function rangeOf(offset: number): number {
  return Math.floor(offset / EPOCH_OFFSETS);
}

/** Returns the offset that has the same position in `range` as `offset` has in its own range. */
export function movedToRange(offset: number, range: number): number {
  return range * EPOCH_OFFSETS + offset % EPOCH_OFFSETS;
}

export function isStartOfLaterRange(offset: number): boolean {
  return offset > 0 && offset % EPOCH_OFFSETS === 0;
}

/**
 * Returns the first offset of the next epoch. `survivorEnd` is the end of the surviving log, and
 * `knownEnd` is the highest end offset that was ever reported.
 */
export function nextEpochOffset(survivorEnd: number, knownEnd: number): number {
  const ranges = Math.ceil((knownEnd + EPOCH_OFFSETS / 2 - survivorEnd) / EPOCH_OFFSETS);
  return survivorEnd + ranges * EPOCH_OFFSETS;
}

/** Returns whether an epoch that begins at `offset` is in a new range. */
export function isNextRange(offset: number, knownEnd: number): boolean {
  return offset - knownEnd >= EPOCH_OFFSETS / 2;
}

/** Returns the approximate number of messages in a partition. */
export function messagesBetween(startOffset: number, endOffset: number, epoch: number): number {
  // A restored partition is in its first epoch, but may have a jump.
  if (epoch === 1 && !isNextRange(endOffset, startOffset)) return endOffset - startOffset;
  return Math.max(0, endOffset % EPOCH_OFFSETS - startOffset % EPOCH_OFFSETS);
}

/**
 * Returns the number of offsets in [from, to), less the jumps between epochs. Across a jump it is an
 * estimate, which is too low if `from` is beyond the end of the log that survived.
 */
export function offsetsWithoutJumps(from: number, to: number): number {
  if (!isNextRange(to, from)) return Math.max(0, to - from);
  return Math.max(0, to % EPOCH_OFFSETS - from % EPOCH_OFFSETS);
}

/** A range of offsets that an unclean recovery skipped. It holds no messages. */
export interface LostRange {
  readonly from: number;
  /** The offset after the last lost one. */
  readonly to: number;
}

/**
 * Returns how far a committed offset is beyond the end, which is the number of new messages that
 * would be skipped. Such an offset was set manually, or by a client that does not validate offsets.
 */
export function beyondEnd(offset: number, endOffset: number): number {
  return Math.max(0, offset - endOffset);
}

/** Returns the lost ranges that a group at this offset has not passed yet. */
export function lossesAhead(ranges: readonly LostRange[], offset: number): readonly LostRange[] {
  return ranges.filter(({ to }) => to > offset);
}

/** The offsets that a partition has skipped. */
export interface Gaps {
  readonly ranges: readonly LostRange[];
  /** The offset at which the partition continued after its restore, or 0. */
  readonly restoredTo: number;
}

/**
 * Returns whether a reader that moves from `from` to `to` follows a restore from the end of its backup.
 * That is no loss, because a planned move has no later messages. A reader beyond that end has seen some.
 */
export function isRestoreJump({ from, to }: LostRange, restoredTo: number): boolean {
  return to <= restoredTo && movedToRange(from, rangeOf(to)) === to;
}

/** Returns the ranges that will be reported as lost to a group at this offset. */
export function reportedLosses({ ranges, restoredTo }: Gaps, offset: number): LostRange[] {
  return lossesAhead(ranges, offset)
    .filter(({ from, to }) => !isRestoreJump({ from: Math.max(from, offset), to }, restoredTo));
}

/** Returns the end of the gap that contains an offset before a partition's start, or null if none does. */
export function endOfGapAt({ ranges, restoredTo }: Gaps, offset: number): number | null {
  const range = ranges.find(({ from, to }) => from <= offset && offset < to);
  if (range !== undefined) return range.to;
  // A partition lists no gap before its first message, but a restore has kept the position of its end.
  const isJumped = offset < restoredTo && movedToRange(offset, rangeOf(restoredTo)) >= restoredTo;
  return isJumped ? restoredTo : null;
}

/**
 * Moves an offset forwards or backwards without counting the lost ranges, which must be in ascending
 * order. The result may lie outside the partition.
 */
export function offsetMovedBy(offset: number, by: number, ranges: readonly LostRange[]): number {
  let target = offset + by;
  for (const { from, to } of by < 0 ? ranges.toReversed() : ranges) {
    if (by < 0 && from < offset && target < to) target -= Math.min(to, offset) - from;
    if (by > 0 && to > offset && target > from) target += to - Math.max(from, offset);
  }
  return target;
}
