/**
 * This module lets children overtake the fresh jobs of their share partition, so that their parents
 * can finish and free their records. It promotes them, which moves them to the queue of jobs that have
 * run before. That queue is served in the order of due times, so only a few are promoted at a time.
 * Retries and woken jobs would otherwise wait for the whole backlog of children.
 *
 * In an ordered group, a child with a key is never promoted, because that would be a claim to its key.
 */

import { type JobPriority, PRIORITIES } from "../../../protocol/jobs/work.ts";
import type { RecordTable } from "../../workflows/record_table.ts";
import { classesOfQueues } from "../table/job_states.ts";
import { type ChildKeysOptions, messagesAt } from "./child_keys.ts";
import { isFull, type Round } from "./round.ts";

export interface ChildPromotionOptions extends Omit<ChildKeysOptions, "holderOf"> {
  readonly ordered: boolean;
  readonly recordTable: () => RecordTable;
  readonly startsOnlyChildren: () => boolean;
}

/** The children of one priority that may still be fresh, oldest first. */
interface Candidates {
  readonly priority: JobPriority;
  readonly offsets: Set<number>;
  /** The log time of the last promotion. */
  promotedAtMs: number;
}

/** A promotion takes this many children more than there are running jobs, which keeps all workers busy. */
export const EXTRA_PROMOTIONS = 2;
/** The records are searched this often for children that were delayed, restored or scanned earlier. */
const REVIEW_INTERVAL_MS = 1_000;

export class ChildPromotion {
  private readonly candidates: readonly Candidates[] = PRIORITIES
    .map((priority) => ({ priority, offsets: new Set(), promotedAtMs: -Infinity }));
  /** The children of an ordered group that are known to have keys. */
  private readonly keyed = new Set<number>();
  private reviewedMs = -Infinity;
  private isReading = false;

  constructor(private readonly options: ChildPromotionOptions) {}

  add(offset: number, priority: JobPriority, hasKey: boolean): void {
    if (hasKey && this.options.ordered) this.keyed.add(offset);
    else this.candidates[PRIORITIES.indexOf(priority)].offsets.add(offset);
  }

  /** It must be called after the round has chosen its deliveries. */
  promote(round: Round): void {
    if (this.candidates.every(({ offsets }) => offsets.size === 0)) this.review(round);
    for (const candidates of this.candidates) {
      if (candidates.offsets.size > 0) this.promoteSome(candidates, round);
    }
  }

  private get children(): ReadonlySet<number> | undefined {
    return this.options.recordTable().of(this.options.sharePartition.number)?.newChildren;
  }

  private promoteSome(candidates: Candidates, round: Round): void {
    const { number, table } = this.options.sharePartition;
    let room = this.isPromotionDue(candidates, round)
      ? table.count("leased") + EXTRA_PROMOTIONS
      : 0;
    for (const offset of candidates.offsets) {
      if (offset >= table.next) return;
      if (this.isFreshAndDue(offset, round)) {
        if (room === 0 || isFull(round)) return;
        room -= 1;
        candidates.promotedAtMs = round.nowMs;
        round.marks?.reach("child_promoted");
        round.changes.add(number, "mark_delivered", offset, offset + 1);
      }
      candidates.offsets.delete(offset);
    }
  }

  /**
   * A promotion waits until all jobs that were due at the previous one have left the queue. Children
   * that are the next fresh jobs anyway need none, and so start in their order.
   */
  private isPromotionDue({ priority, promotedAtMs }: Candidates, { nowMs }: Round): boolean {
    const { startsOnlyChildren, sharePartition: { table } } = this.options;
    if (table.earliestMs(classesOfQueues("retry", [priority])) <= promotedAtMs) return false;
    const [next] = table.oldest(
      { classes: classesOfQueues("fresh", [priority]), dueByMs: nowMs },
      1,
    );
    if (next === undefined) return false;
    return !this.children?.has(next.from) || table.count("blocked") > 0 || startsOnlyChildren();
  }

  private isFreshAndDue(offset: number, { nowMs }: Round): boolean {
    const job = this.options.sharePartition.table.at(offset);
    return job?.state === "waiting" && !job.wasDelivered && job.dueAtMs <= nowMs;
  }

  private review(round: Round): void {
    const { children, keyed, options: { clock, ordered, sharePartition: { table } } } = this;
    if (!children?.size && keyed.size === 0) return;
    if (this.isReading || clock.monotonicMs() < this.reviewedMs + REVIEW_INTERVAL_MS) return;
    this.reviewedMs = clock.monotonicMs();
    for (const offset of keyed) {
      if (offset < table.next && !children?.has(offset)) keyed.delete(offset);
    }
    const found = [...children ?? []]
      .filter((offset) => !keyed.has(offset) && this.isFreshAndDue(offset, round))
      .sort((left, right) => left - right);
    if (!ordered) this.addAll(found);
    else if (found.length > 0) void this.readKeys(found);
  }

  private addAll(offsets: readonly number[], keyed?: ReadonlySet<number>): void {
    for (const offset of offsets) {
      const job = this.options.sharePartition.table.at(offset);
      if (job !== null) this.add(offset, job.priority, keyed?.has(offset) ?? false);
    }
  }

  private async readKeys(offsets: readonly number[]): Promise<void> {
    const keyed = new Set<number>();
    this.isReading = true;
    try {
      for await (const { offset, key } of messagesAt(this.options, offsets)) {
        if (key !== null) keyed.add(offset);
      }
    } catch (thrown) {
      return this.options.onFailed(thrown);
    } finally {
      this.isReading = false;
    }
    this.addAll(offsets, keyed);
    this.options.onRead();
  }
}
