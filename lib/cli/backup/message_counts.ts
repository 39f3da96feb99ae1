/**
 * PURE. A partition's start offset follows its batches in a backup, and may discard some of them. The
 * messages are therefore counted by runs of consecutive batches, because retention that overtakes a
 * backup leaves a gap before the new start.
 */

import { type BatchHeader, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { clipBatch } from "./backup_batches.ts";

/** `to` is exclusive. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export class MessageCounts {
  private readonly runs: { readonly from: number; to: number; messages: number }[] = [];

  /** The first offset that a batch covers. */
  get from(): number {
    return this.runs[0].from;
  }

  /** The offset after the last batch. */
  get to(): number {
    return this.runs.at(-1)?.to ?? 0;
  }

  add(batch: Uint8Array, { baseOffset, offsets, count }: BatchHeader): void {
    if (baseOffset < this.to) {
      // The files of the first releases hold some messages twice.
      const rest = clipBatch(batch, this.to);
      return rest === null ? undefined : this.add(rest, readBatchHeader(rest));
    }
    if (this.runs.at(-1)?.to !== baseOffset) {
      this.runs.push({ from: baseOffset, to: baseOffset, messages: 0 });
    }
    const run = this.runs.at(-1)!;
    run.to += offsets;
    run.messages += count;
  }

  /** Returns the ranges of offsets from `start` on that the batches cover. */
  rangesFrom(start: number): OffsetRange[] {
    return this.runs.filter(({ to }) => to > start)
      .map(({ from, to }) => ({ from: Math.max(from, start), to }));
  }

  /** The result is an upper bound if `start` lies within a run that has offsets without messages. */
  messagesFrom(start: number): number {
    return this.runs
      .reduce((sum, { to, messages }) => sum + Math.min(messages, Math.max(0, to - start)), 0);
  }
}
