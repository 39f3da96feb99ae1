/**
 * This module picks the messages of one SQS queue for the receive requests of one dispatch round.
 * It also discards the messages that have expired, and gives up on those that have reached their
 * maximum receive count, which become dead jobs.
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { WorkSettings } from "../../protocol/jobs/work.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { expiryOf, postpone } from "../jobs/dispatch/expiry.ts";
import type { JobQueue, PartitionJobs } from "../jobs/dispatch/partition_jobs.ts";
import type { Rotation } from "../jobs/dispatch/rotation.ts";
import { isFull, type Round } from "../jobs/dispatch/round.ts";
import { contentBytes, needsOwnResponse } from "../jobs/dispatch/message_cache.ts";

/**
 * A message that a round has picked for a poll. It may be delivered only if the table shows it as
 * invisible after the round has been committed.
 */
export interface PickedMessage {
  readonly sharePartition: SharePartition;
  readonly record: BatchRecord;
  /** The number of this receive, starting at 1. */
  readonly attempt: number;
  readonly untilMs: number;
}

export type HiddenMessage = Omit<PickedMessage, "untilMs">;

export interface PickOptions {
  readonly maxMessages: number;
  readonly visibilityMs: number;
  readonly retentionMs: number;
  /** Whether a message that has used up its receives moves to the dead-letter queue instead. */
  readonly appliesRedrive: boolean;
}

/** A response takes no further message once it has this size, so that it fits into a frame. */
const ENOUGH_BYTES = 4 * 1024 * 1024;

export class MessagePicker {
  /** Whether a message has been sent on its way to the dead-letter queue. */
  hasGivenUp = false;
  private hasDiscarded = false;
  /**
   * The internal job queues that may have messages. Each partition of the SQS queue has several,
   * which are numbered. Job queues of different partitions with the same number take turns.
   */
  private queues: JobQueue[];
  private bytes = 0;

  constructor(
    private readonly partitions: readonly PartitionJobs[],
    private readonly settings: WorkSettings,
    private readonly rotation: Rotation,
    private readonly round: Round,
  ) {
    this.queues = partitions.flatMap(({ queues }) => queues)
      .filter(({ due }) => due.peek(round) !== null)
      .sort((left, right) => left.servedAt - right.servedAt);
  }

  /** Returns whether at least `count` messages are listed as due. */
  has(count: number): boolean {
    return this.queues.reduce((sum, { due }) => sum + due.size(count), 0) >= count;
  }

  /** Whether no message is left, and no read or later round would reveal one. */
  get isExhausted(): boolean {
    // In a FIFO queue, the message after a discarded one becomes available only when the round is
    // committed.
    if (this.hasDiscarded || this.queues.some(({ due }) => due.peek(this.round) !== null)) {
      return false;
    }
    return this.partitions.every(({ areKeysChecked }) => areKeysChecked);
  }

  pick(options: PickOptions): PickedMessage[] {
    const runs: PickedMessage[][] = [];
    let left = options.maxMessages;
    this.bytes = 0;
    while (left > 0 && this.bytes < ENOUGH_BYTES && !isFull(this.round)) {
      const next = this.takeNext();
      if (next === null) break;
      const { owner, record } = next;
      if (this.discard(owner.sharePartition, record, options)) continue;
      const run = [this.hide(owner.sharePartition, record, options)];
      if (owner.order !== null) this.pickFollowers(owner, run, left, options);
      runs.push(run);
      left -= run.length;
    }
    // Amazon lists the message groups that are redelivered after those that are delivered for the
    // first time.
    const rank = ([{ attempt }]: PickedMessage[]) => attempt > 1 ? 1 : 0;
    if (this.settings.ordered) {
      runs.sort((one, other) =>
        rank(one) - rank(other) || one[0].record.offset - other[0].record.offset
      );
    }
    return runs.flat();
  }

  /** Removes the message whose turn it is from its queue. Returns null if there is none yet. */
  private takeNext(): { owner: PartitionJobs; record: BatchRecord } | null {
    const { round, rotation } = this;
    const heads = this.queues.map((queue) => queue.owner.peek(queue, round));
    const available = this.queues.reduce(
      (mask, { number }, at) => heads[at] === null ? mask : mask | 1 << number,
      0,
    );
    if (available === 0) return null;
    const turn = rotation.next(available);
    const at = this.queues.findIndex(({ number }, at) => number === turn && heads[at] !== null);
    const record = heads[at];
    if (record === null || record === "loading") return null;
    if (this.bytes > 0 && needsOwnResponse(record)) return null;
    rotation.advance(available, turn);
    const queue = this.queues[at];
    queue.due.shift();
    queue.servedAt = round.nowMs;
    return { owner: queue.owner, record };
  }

  /** Adds the next messages of the same message group, up to the first that is not visible. */
  private pickFollowers(
    owner: PartitionJobs,
    run: PickedMessage[],
    max: number,
    options: PickOptions,
  ) {
    const { sharePartition, order } = owner;
    const { changes, nowMs } = this.round;
    for (const offset of order!.followersOf(run[0].record.offset, max - 1)) {
      const record = owner.cachedMessage(offset);
      // A message is not in the table yet if this round has only just found it and put it behind an
      // earlier message of its group. Such a message counts as visible.
      const isVisible = (sharePartition.table.at(offset)?.dueAtMs ?? 0) <= nowMs;
      if (record === null || !isVisible || this.bytes >= ENOUGH_BYTES) return;
      if (needsOwnResponse(record)) return;
      if (this.reasonToDiscard(sharePartition, record, options) !== null) return;
      changes.add(sharePartition.number, "unblock", offset, offset + 1);
      run.push(this.hide(sharePartition, record, options));
      order!.recordInvisibleFollower(offset);
    }
  }

  private hide(
    sharePartition: SharePartition,
    record: BatchRecord,
    options: PickOptions,
  ): PickedMessage {
    const { offset } = record;
    const delivery = attemptsAt(sharePartition, offset);
    const untilMs = this.round.nowMs + options.visibilityMs;
    const details = { delivery, untilMs };
    this.round.changes.add(sharePartition.number, "hide", offset, offset + 1, details);
    this.bytes += contentBytes([record]);
    return { sharePartition, record, attempt: delivery + 1, untilMs };
  }

  private discard(sharePartition: SharePartition, record: BatchRecord, options: PickOptions) {
    const kind = this.reasonToDiscard(sharePartition, record, options);
    if (kind === null) return false;
    const { offset } = record;
    const delivery = kind === "give_up" ? attemptsAt(sharePartition, offset) : 0;
    if (kind === "postpone") postpone(sharePartition, offset, this.round);
    else this.round.changes.add(sharePartition.number, kind, offset, offset + 1, { delivery });
    this.hasDiscarded = true;
    this.hasGivenUp ||= kind === "give_up";
    return true;
  }

  private reasonToDiscard(
    sharePartition: SharePartition,
    record: BatchRecord,
    { retentionMs, appliesRedrive }: PickOptions,
  ): "expire" | "postpone" | "give_up" | null {
    const { round, settings: { deadLetters, retries } } = this;
    const { timestampMs, offset } = record;
    // A Kafka producer may send a message without a timestamp.
    const retainedUntilMs = retentionMs > 0 && timestampMs > 0
      ? timestampMs + retentionMs
      : Infinity;
    const expiry = expiryOf(record, round, retainedUntilMs);
    if (expiry !== "future") return expiry === "past" ? "expire" : "postpone";
    if (!appliesRedrive || deadLetters === null) return null;
    return attemptsAt(sharePartition, offset) > retries ? "give_up" : null;
  }
}

function attemptsAt({ table }: SharePartition, offset: number): number {
  return table.at(offset)?.attempts ?? 0;
}
