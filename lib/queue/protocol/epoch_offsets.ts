/**
 * PURE. Offsets over recoveries with loss. Nobody knows which offsets the lost replicas had given
 * out, to producers and to consumers. So each epoch goes on in a range of its own, at the place that
 * the survivor's log has come to: the difference of two offsets still counts messages.
 */

/** More messages than a partition takes between two recoveries. */
const EPOCH_OFFSETS = 1_000_000_000_000;

/**
 * Where the next epoch begins: `ownEnd` is the end of the log that goes on in it, `knownEnd` the
 * highest end that anyone is known to have seen.
 */
export function nextEpochOffset(ownEnd: number, knownEnd: number): number {
  const ranges = Math.ceil((knownEnd + EPOCH_OFFSETS / 2 - ownEnd) / EPOCH_OFFSETS);
  return ownEnd + ranges * EPOCH_OFFSETS;
}

/** Whether an epoch that begins at `offset` is in a range of its own. */
export function isNextRange(offset: number, knownEnd: number): boolean {
  return offset - knownEnd >= EPOCH_OFFSETS / 2;
}

/** About how many messages a partition has. */
export function messagesBetween(startOffset: number, endOffset: number, epoch: number): number {
  if (epoch === 1) return endOffset - startOffset;
  return Math.max(0, endOffset % EPOCH_OFFSETS - startOffset % EPOCH_OFFSETS);
}

/** Offsets that a recovery with loss has left out; no message has them any more. */
export interface LostRange {
  readonly from: number;
  /** The offset after the last. */
  readonly to: number;
}

/**
 * How far a position lies beyond the end: as many new messages are skipped. It was set by hand, or
 * by a client that takes any.
 */
export function beyondEnd(offset: number, endOffset: number): number {
  return Math.max(0, offset - endOffset);
}

/** Of these ranges those that a group at this position has yet to pass. */
export function lossesAhead(ranges: readonly LostRange[], offset: number): readonly LostRange[] {
  return ranges.filter(({ to }) => to > offset);
}
