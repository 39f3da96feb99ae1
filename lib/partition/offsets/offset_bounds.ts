/** MACHINE. A coordinator cannot read a partition, so it finds messages in a list of its offsets. */

import type { OffsetBounds } from "./consumer_offsets.ts";

interface PartitionOffsets extends Omit<OffsetBounds, "locate"> {
  /** The gaps that hold no messages, in ascending order. */
  readonly missing: readonly { readonly from: number; readonly to: number }[];
}

/** The bounds that apply if a command states none. They accept every offset. */
const UNBOUNDED: OffsetBounds = { startOffset: 0, endOffset: Infinity, locate: () => null };

export function boundsOf(offsets: PartitionOffsets | null): OffsetBounds {
  if (offsets === null) return UNBOUNDED;
  const { startOffset, endOffset, missing } = offsets;
  return {
    startOffset,
    endOffset,
    locate(offset) {
      let baseOffset = Math.max(offset, startOffset);
      for (const { from, to } of missing) {
        if (baseOffset >= from && baseOffset < to) baseOffset = to;
      }
      return baseOffset < endOffset ? { baseOffset } : null;
    },
  };
}
