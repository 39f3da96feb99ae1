/** Since when messages wait for consumer groups, for people. */

import type { Clock } from "../../base/clock.ts";
import { readBatchHeader } from "../batch/batch_header.ts";
import { batchAt } from "./fetching.ts";
import type { ServedPartition } from "./served_partition.ts";

/** Batches that are read for one answer: groups may be many. */
const MOST_READS = 32;

export class WaitingTimes {
  private readonly read = new WeakMap<ServedPartition, { offset: number; sinceMs: number }>();
  private readsLeft = MOST_READS;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {}

  /** Another answer begins. */
  begin(): void {
    this.readsLeft = MOST_READS;
  }

  /**
   * How long the message at `offset` has been there, in milliseconds; null where that is not known.
   * Of messages from before the broker's start only their batches say it.
   */
  of(partition: ServedPartition, offset: number): number | null {
    const sinceMs = partition.trace.committedMs(offset) ?? this.stamped(partition, offset);
    return sinceMs === null ? null : Math.max(0, this.clock.wallMs() - sinceMs);
  }

  private stamped(partition: ServedPartition, offset: number): number | null {
    const known = this.read.get(partition);
    if (known?.offset === offset) return known.sinceMs;
    if (this.readsLeft === 0) return null;
    this.readsLeft -= 1;
    try {
      const batch = batchAt(partition, offset);
      if (batch === undefined) return null;
      const sinceMs = readBatchHeader(batch).maxTimestampMs;
      this.read.set(partition, { offset, sinceMs });
      return sinceMs;
    } catch {
      // The entry has rotted; its repair is under way.
      return null;
    }
  }
}
