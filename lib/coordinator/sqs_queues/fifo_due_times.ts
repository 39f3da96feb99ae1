/**
 * This module keeps the delay of a FIFO queue from reordering its messages. A delayed job takes the
 * lock of its key only when it is due, so a later job with an earlier due time would overtake it.
 * Due times can decrease because they are rounded, because the clocks of servers differ, and
 * because the queue's delay can be shortened.
 *
 * A job that another protocol has delayed holds back no other job, because its delay is its own and
 * may be very long.
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import { QUEUE_DELAY_HEADER } from "../../protocol/sqs/sqs.ts";
import { NOT_BEFORE_HEADER } from "../../protocol/jobs/work.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import type { MessageSource } from "../jobs/message_source.ts";

/**
 * The longest delay of a queue, with a minute for clocks and rounding. Any producer can forge the
 * header, so a longer delay holds back no other job.
 */
const MAX_QUEUE_DELAY_MS = 16 * 60_000;

export class FifoDueTimes {
  /** The last job that later jobs must not overtake, or null if there is none. */
  private last: { readonly offset: number; readonly dueMs: number } | null = null;
  /** Whether jobs may be admitted, which requires {@link recover}. */
  isRecovered = false;

  constructor(private readonly sharePartition: SharePartition) {}

  /** Continues from the last job that an earlier coordinator has admitted. */
  async recover(messages: MessageSource, nowMs: number): Promise<void> {
    const { table } = this.sharePartition;
    const offset = table.next - 1;
    const job = table.at(offset);
    if (job?.state === "waiting" && !job.wasDelivered && job.dueAtMs > nowMs) {
      const { records } = await messages.read(this.sharePartition, offset);
      const record = records.find((one) => one.offset === offset);
      if (record !== undefined) this.dueTimeOf(record, job.dueAtMs, nowMs);
    }
    this.isRecovered = true;
  }

  /** Returns the due time of the next job, which would be `ownDueMs` in a standard queue. */
  dueTimeOf(record: BatchRecord, ownDueMs: number, nowMs: number): number {
    const { last, sharePartition: { table } } = this;
    // After a purge, no job is left to wait for.
    const isWaiting = last !== null && last.dueMs > nowMs &&
      (last.offset >= table.next || table.count("waiting") > 0);
    const dueMs = isWaiting ? Math.max(ownDueMs, last.dueMs) : ownDueMs;
    if (dueMs > nowMs && dueMs <= nowMs + MAX_QUEUE_DELAY_MS && !hasOwnDelay(record)) {
      this.last = { offset: record.offset, dueMs };
    } else if (!isWaiting) this.last = null;
    return dueMs;
  }
}

function hasOwnDelay({ headers }: BatchRecord): boolean {
  const has = (name: string) => headers.some(({ key }) => key === name);
  return has(NOT_BEFORE_HEADER) && !has(QUEUE_DELAY_HEADER);
}
