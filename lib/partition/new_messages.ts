/**
 * A message is new to a replica if the replica applies it about when it was written. The messages
 * of a replay, a rebuild, a move or a catch-up are older, so they are not growth of their topic.
 */

import type { Clock } from "../base/time/clock.ts";

/** It allows for a slow commit, and for the difference between log time and the cluster's clock. */
const MAX_AGE_MS = 10_000;
/** The clocks are read again only for an entry that is this much later. */
const JUDGED_SPAN_MS = 100;
/** An estimate of what the log stores beside a batch. */
const ENTRY_OVERHEAD_BYTES = 64;

export class NewMessages {
  /** The size of the new messages since the replica was opened. */
  bytes = 0;
  /** The part of `bytes` that compaction has written, which repeats messages of the same log. */
  rewrittenBytes = 0;
  private readonly openedAtMs: number;
  private judgedUntilMs = -Infinity;
  private isNew = false;

  constructor(private readonly clock: Pick<Clock, "wallMs" | "monotonicMs">) {
    this.openedAtMs = clock.monotonicMs();
  }

  /** Notes an applied batch, whose entry has the timestamp `timeMs`. */
  note(timeMs: number, batchBytes: number): void {
    if (timeMs >= this.judgedUntilMs) {
      const ageMs = this.clock.wallMs() - timeMs;
      const openMs = this.clock.monotonicMs() - this.openedAtMs;
      // The timestamps of a log that is far ahead of the clocks say nothing about its entries' ages.
      this.isNew = ageMs > -MAX_AGE_MS && ageMs <= Math.min(MAX_AGE_MS, openMs);
      this.judgedUntilMs = timeMs + JUDGED_SPAN_MS;
    }
    if (this.isNew) this.bytes += batchBytes + ENTRY_OVERHEAD_BYTES;
  }

  /** Notes an applied batch of compaction. */
  noteRewrite(timeMs: number, batchBytes: number): void {
    const before = this.bytes;
    this.note(timeMs, batchBytes);
    this.rewrittenBytes += this.bytes - before;
  }
}
