/**
 * This module keeps the jobs of one share partition ready for delivery. It combines the scan of the
 * partition, a queue of due jobs for each kind and priority, the cache of their messages, and the
 * key locks of an ordered group or the lines of a fair one. None of this is replicated, and all of it
 * can be rebuilt from the replicated table of job states.
 */

import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { sqsGroupOf } from "../../../protocol/sqs/sqs.ts";
import { type JobPriority, PRIORITIES } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import { FifoDueTimes } from "../../sqs_queues/fifo_due_times.ts";
import type { GroupKeys } from "../keys/group_keys.ts";
import { PartitionLines } from "../keys/partition_lines.ts";
import { hasBegun, type JobRecord } from "../../workflows/job_record.ts";
import type { RecordTable } from "../../workflows/record_table.ts";
import type { Change } from "../table/changes.ts";
import { ChildKeys } from "./child_keys.ts";
import { ChildPromotion } from "./child_promotion.ts";
import { Debouncer, type DebouncerOptions } from "./debouncer.ts";
import { DueJobs } from "./due_jobs.ts";
import { expiryOf, postpone } from "./expiry.ts";
import {
  classesOfQueues,
  QUEUE_KINDS,
  type QueueKind,
  queueKindOf,
  queueNumber,
} from "../table/job_states.ts";
import { MessageCache } from "./message_cache.ts";
import { OrderedJobs, type OrderedJobsOptions } from "./ordered_jobs.ts";
import { PartitionScan, type PartitionScanOptions } from "./partition_scan.ts";
import { ReadAhead } from "./read_ahead.ts";
import type { Round } from "./round.ts";
import { MIN_CHECK_INTERVAL_MS } from "../check_timer.ts";

export interface PartitionJobsOptions
  extends
    Omit<PartitionScanOptions, "isInUse" | "cache" | "onChild" | "onAdmitted">,
    OrderedJobsOptions {
  readonly ordered: boolean;
  /** The keys of the group if it has the setting `perKey`. */
  readonly keys: GroupKeys | null;
  readonly recordTable: () => RecordTable;
  readonly latestQuietEndMs: DebouncerOptions["latestQuietEndMs"];
}

/** The due jobs of one kind and priority in one share partition. */
export interface JobQueue {
  /** The number of the queue within its share partition (see `job_states.ts`). */
  readonly number: number;
  readonly owner: PartitionJobs;
  readonly due: DueJobs;
  /** A counter value that shows when the queue last supplied a job. */
  servedAt: number;
  /** The time since which the message of the next job has been missing from the cache, or null. */
  uncachedSinceMs: number | null;
}

/** A partition counts as having workers for this long after a request for its jobs. */
const IN_USE_MS = 30_000;
/** Other queues wait this long for the messages of the queue whose turn it is. */
const MAX_TURN_WAIT_MS = 100;
/**
 * The order in which queues are checked. Fresh jobs come last, so that a failed job that a
 * user has requeued precedes the fresh jobs with its key.
 */
const KINDS_BY_URGENCY = [...QUEUE_KINDS].reverse();

export class PartitionJobs {
  readonly sharePartition: SharePartition;
  readonly scan: PartitionScan;
  readonly queues: readonly JobQueue[];
  private readonly readAhead: ReadAhead;
  private readonly cache: MessageCache;
  readonly order: OrderedJobs | null;
  /** Every ordered group has one, because it may become debounced at any time. */
  readonly debouncer: Debouncer | null;
  readonly lines: PartitionLines | null;
  /** Whether the fresh queue holds only children and the jobs that they wait for in this round. */
  listsOnlyChildren = false;
  /** The number of rounds that have listed the due jobs of this partition. */
  listingCount = 0;
  private readonly childKeys: ChildKeys;
  private readonly promotion: ChildPromotion;
  private preparedIn: Round | null = null;
  private requestedIn: Round | null = null;
  private requestedMs = -Infinity;

  constructor(private readonly options: PartitionJobsOptions) {
    const { sharePartition, ordered } = options;
    this.sharePartition = sharePartition;
    this.cache = new MessageCache(options.limits);
    this.order = ordered ? new OrderedJobs(sharePartition, this.cache, options) : null;
    const { keys } = options;
    const lines = this.lines = keys &&
      new PartitionLines({ ...options, keys, cache: this.cache, isInUse: () => this.isInUse });
    this.childKeys = new ChildKeys({ ...options, holderOf: (key) => this.order!.holderOf(key) });
    this.debouncer = ordered
      ? new Debouncer({ ...options, holderOf: (key) => this.order!.holderOf(key) })
      : null;
    this.promotion = new ChildPromotion(options);
    const isFifoQueue = ordered && sharePartition.group === sqsGroupOf(sharePartition.topic);
    this.scan = new PartitionScan({
      ...options,
      fifo: isFifoQueue ? new FifoDueTimes(sharePartition) : undefined,
      debouncer: this.debouncer,
      isInUse: () => this.isInUse,
      cache: (records) => (ordered || this.isInUse) && this.readAhead.addScanned(records),
      onChild: (offset, priority, hasKey) => this.promotion.add(offset, priority, hasKey),
      onAdmitted: lines?.offer.bind(lines),
    });
    // An ordered group ignores priorities, so one queue of each kind holds all of them.
    this.queues = KINDS_BY_URGENCY.flatMap((kind) =>
      (ordered ? ["normal"] as const : PRIORITIES).map((priority) => {
        const classes = classesOfQueues(kind, ordered ? PRIORITIES : [priority]);
        const order = ordered && kind === "fresh" ? "offset" : "time";
        const number = queueNumber(kind, priority);
        const due = lines?.queues[number] ?? new DueJobs(sharePartition.table, classes, order);
        return { number, owner: this, due, servedAt: 0, uncachedSinceMs: null };
      })
    );
    this.readAhead = new ReadAhead({
      ...options,
      cache: this.cache,
      queues: this.queues.map(({ due }) => due),
      order: this.order,
      isInUse: () => this.isInUse,
    });
  }

  get isOrdered(): boolean {
    return this.order !== null;
  }

  private get isInUse(): boolean {
    return this.options.clock.monotonicMs() - this.requestedMs < IN_USE_MS;
  }

  /** Whether a round would change the table even if no worker asked for jobs. */
  get hasChanges(): boolean {
    const { order, scan, sharePartition: { table } } = this;
    return scan.hasChanges || (order?.hasChanges ?? table.count("blocked") > 0);
  }

  /** Whether all keys that can be checked now have been checked. */
  get areKeysChecked(): boolean {
    const { order } = this;
    return order === null || (!order.hasUncheckedKeys && order.wanted === null);
  }

  /** Returns the time until {@link check} has work, unless a read ends or the table changes. */
  dueInMs(nowMs: number): number {
    const { order, scan, readAhead } = this;
    const hasWork = this.hasChanges || (order?.wanted ?? null) !== null || readAhead.holdsLarge;
    return Math.max(MIN_CHECK_INTERVAL_MS, hasWork ? 0 : scan.nextReadMs - nowMs);
  }

  /** Whether the partition has no unfinished job, and needs no attention until its read ends. */
  get isIdle(): boolean {
    const { order, scan, sharePartition: { table } } = this;
    return scan.isFollowingEnd && table.oldestOpen === table.next && !this.hasChanges &&
      (order?.wanted ?? null) === null;
  }

  /** Records that a worker has asked for jobs. */
  recordRequest(): void {
    this.requestedMs = this.options.clock.monotonicMs();
  }

  /** Prepares the queues for the requests of a round. */
  open(round: Round): void {
    if (this.requestedIn === round) return;
    this.requestedIn = round;
    this.recordRequest();
    this.debouncer?.recordRequest(round);
    this.scan.wake();
    this.prepare(round);
  }

  /** Records the changes that need no request, and starts the reads for the next rounds. */
  close(round: Round): void {
    this.prepare(round);
    this.debouncer?.close(round);
    this.promotion.promote(round);
    const isRequested = this.requestedIn === round;
    this.readAhead.evict();
    if (isRequested) this.readAhead.readForQueues();
    this.readAhead.readForKeys();
    const enough = 2 * this.scan.pageLength;
    const listed = this.queues.reduce((sum, { due }) => sum + due.size(enough), 0);
    this.scan.read(isRequested && listed < enough);
  }

  /**
   * Returns the message of the next job of a queue. Returns `loading` if it is worth waiting for
   * that job, and null if the queue cannot supply a job in this round.
   */
  peek(queue: JobQueue, round: Round): BatchRecord | "loading" | null {
    for (let offset = queue.due.peek(round); offset !== null; offset = queue.due.peek(round)) {
      const found = this.cache.find(offset);
      if (found === null) {
        const nowMs = this.options.clock.monotonicMs();
        return nowMs - (queue.uncachedSinceMs ??= nowMs) < MAX_TURN_WAIT_MS ? "loading" : null;
      }
      queue.uncachedSinceMs = null;
      const expiry = typeof found === "string" ? null : expiryOf(found, round);
      if (typeof found !== "string" && (expiry === "future" || !this.mayExpire(offset))) {
        return found;
      }
      const kind = typeof found === "string" ? found : "expire";
      round.marks?.reach("job_ended_before_delivery");
      if (expiry === "skipped") postpone(this.sharePartition, offset, round);
      else round.changes.add(this.sharePartition.number, kind, offset, offset + 1);
      queue.due.shift();
    }
    queue.uncachedSinceMs = null;
    // The next round lists more jobs of this queue. Until then the queue counts as loading, so that
    // other queues do not take its share of the deliveries.
    return this.order === null && !queue.due.isComplete ? "loading" : null;
  }

  /** A job that has begun must end its work, and a dead job is retried so that it runs. */
  private mayExpire(offset: number): boolean {
    return !hasBegun(this.recordOf(offset)) && !this.sharePartition.table.at(offset)?.wasRevived;
  }

  recordOf(offset: number): JobRecord | undefined {
    return this.options.recordTable().get(this.sharePartition.number, offset);
  }

  cachedMessage(offset: number): BatchRecord | null {
    const found = this.cache.find(offset);
    return typeof found === "string" ? null : found;
  }

  onCommitted(change: Change): void {
    this.order?.onCommitted(change);
    this.debouncer?.onCommitted(change);
  }

  /** Continues the work that waits for time to pass. */
  check(): void {
    this.lines?.advance(this.options.logTimeMs());
    this.scan.read(false);
    this.readAhead.evictLarge();
    this.readAhead.readForKeys();
    const isUnused = !this.isInUse && this.areKeysChecked && !this.hasChanges;
    if (isUnused || this.isIdle) this.readAhead.clear();
  }

  /** Makes the next round check the keys of the jobs that have become due. */
  recheckKeys(nowMs: number): void {
    const { order, sharePartition: { table } } = this;
    if (order !== null && table.earliestMs() <= nowMs) order.hasUncheckedKeys = true;
  }

  private prepare(round: Round): void {
    if (this.preparedIn === round) return;
    this.preparedIn = round;
    const { order, queues, scan, sharePartition: { number, table } } = this;
    if (order === null && table.count("blocked") > 0) {
      round.marks?.reach("order_ended_with_blocked_jobs");
      round.changes.add(number, "unblock", table.first, table.next);
    }
    this.lines?.advance(round.nowMs);
    scan.recordLosses(round);
    const isListing = order?.begin(round) ?? this.requestedIn === round;
    for (let at = 0; at < queues.length; at += 1) {
      const { due } = queues[at];
      due.isComplete = false;
      if (order === null && isListing) due.refill(round);
      else if (isListing) due.search(round);
      else if (order !== null) due.replace([], round);
    }
    const fresh = PRIORITIES.map((priority) => this.queueOf("fresh", priority).due);
    scan.admit(round, (offset, priority) => {
      fresh[PRIORITIES.indexOf(priority)].append(offset, round);
    });
    if (this.debouncer?.pendingChanges) {
      fresh[0].replace(this.debouncer.withoutSuperseded(fresh[0].remaining()), round);
    }
    this.listsOnlyChildren = false;
    if (!isListing) return;
    this.listingCount += 1;
    if (order === null) return;
    this.listChildren(round);
    for (const { due } of queues) order.checkKeys(due, fresh.includes(due), round);
    for (const [kind, jobs] of Map.groupBy(order.unblock(round), queueKindOf)) {
      if (kind === "fresh" && this.listsOnlyChildren) continue;
      this.queueOf(kind, "normal").due.prepend(jobs.map(({ from }) => from), round);
    }
  }

  /** Reduces the fresh queue of an ordered group that may start only children. */
  private listChildren(round: Round): void {
    const { recordTable, startsOnlyChildren, sharePartition: { number } } = this.options;
    const children = recordTable().of(number)?.newChildren;
    if (!children?.size) return this.childKeys.clear();
    this.listsOnlyChildren = startsOnlyChildren();
    if (!this.listsOnlyChildren) return;
    round.marks?.reach("only_children_listed");
    const needed = this.childKeys.neededFor(children, round.nowMs);
    this.queueOf("fresh", "normal").due.replace(needed, round);
  }

  private queueOf(kind: QueueKind, priority: JobPriority): JobQueue {
    const wanted = queueNumber(kind, this.isOrdered ? "normal" : priority);
    return this.queues.find(({ number }) => number === wanted)!;
  }
}
