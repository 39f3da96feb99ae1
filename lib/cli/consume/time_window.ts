/**
 * This module selects the messages of one partition for `trilog consume --until`. Timestamps come
 * from producers and need not ascend. Stopping at the first later message would let one wrong clock
 * hide everything behind it, and reading to the end would cost a week of a log for one hour.
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";

/** The number of consecutive later messages that end a partition. */
export const LOOK_AHEAD_MESSAGES = 10_000;

export class TimeWindow {
  private laterMessages = 0;

  constructor(private readonly fromMs: number, private readonly untilMs: number) {}

  get isOver(): boolean {
    return this.laterMessages >= LOOK_AHEAD_MESSAGES;
  }

  /** Takes the partition's next records, and returns those within the window. */
  select(records: readonly BatchRecord[]): BatchRecord[] {
    return records.filter(({ timestampMs }) => {
      if (this.isOver) return false;
      this.laterMessages = timestampMs < this.untilMs ? 0 : this.laterMessages + 1;
      return timestampMs >= this.fromMs && timestampMs < this.untilMs;
    });
  }
}
