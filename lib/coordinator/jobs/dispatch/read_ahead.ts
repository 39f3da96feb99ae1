/**
 * This module fills the message cache of one share partition. It reads the messages of the jobs
 * that will be delivered next and of those whose keys must be checked, and evicts all others.
 */

import type { Release } from "../../../base/load/byte_reservations.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { FetchedRanges } from "../message_source.ts";
import type { DueJobs } from "./due_jobs.ts";
import { LargeMessages } from "./large_messages.ts";
import { memoryOfAll, type MessageCache } from "./message_cache.ts";
import type { OrderedJobs } from "./ordered_jobs.ts";
import { type PartitionScanOptions, READ_RETRY_DELAY_MS } from "./partition_scan.ts";
import { ReadWindow } from "./read_window.ts";

export interface ReadAheadOptions
  extends Omit<PartitionScanOptions, "cache" | "onChild" | "onAdmitted"> {
  readonly cache: MessageCache;
  readonly queues: readonly DueJobs[];
  readonly order: OrderedJobs | null;
}

/** A read includes the jobs that become due within this time. */
const HORIZON_MS = 10_000;
/** The scan runs this many pages ahead of the workers. */
const SCANNED_PAGES = 2;

export class ReadAhead {
  /** Each queue has its own window and its own reads, so that none can starve another. */
  private readonly windows: ReadonlyMap<DueJobs, ReadWindow>;
  /** The window of the jobs whose keys must be checked. */
  private readonly keys: ReadWindow;
  /** The window of the blocked jobs that get their locks next. */
  private readonly waiters: ReadWindow;
  /**
   * Holders are delivered in offset order, so a waiter from this offset on is delivered only after
   * their whole window. Its message would be evicted before then.
   */
  private waitersEnd = Infinity;
  private readonly large: LargeMessages;
  private readonly reading = new Set<ReadWindow>();
  /** The offsets of the scan's last pages. */
  private scanned: (readonly number[])[] = [];
  private failedAtMs = -Infinity;

  constructor(private readonly options: ReadAheadOptions) {
    const { cache, queues, limits } = options;
    this.windows = new Map(
      queues.map((due) => [due, new ReadWindow(cache, limits, due.isScattered)]),
    );
    this.large = new LargeMessages(options);
    this.keys = new ReadWindow(cache, limits);
    this.waiters = new ReadWindow(cache, limits);
  }

  addScanned(records: readonly BatchRecord[]): void {
    if (this.large.note(records).length > 0) return;
    // A page has whole batches, so it may be far larger than a window. The window then reads its part.
    const { maxWindowBytes = Infinity } = this.options.limits;
    if (records.length > 1 && memoryOfAll(records) > maxWindowBytes) return;
    this.options.cache.add(records);
    this.scanned = [records.map(({ offset }) => offset), ...this.scanned].slice(0, SCANNED_PAGES);
  }

  /** Starts a read for each queue that is about to run out of messages. */
  readForQueues(): void {
    const { order, clock, queues } = this.options;
    for (let at = 0; at < queues.length; at += 1) {
      const due = queues[at];
      if (!due.mayHaveJobs) continue;
      const window = this.windows.get(due)!;
      if (!this.mayRead(window) || !window.isLow(due.remaining())) continue;
      if (this.large.expectedBytes > 0) {
        this.readNextJob(due, window);
        continue;
      }
      const nowMs = clock.monotonicMs();
      const missing = window.plan(this.upcoming(due.remaining(), due, window), nowMs);
      if (due.order === "offset") this.waitersEnd = window.endOffset;
      if (missing.length === 0) continue;
      const waiters = order === null
        ? []
        : this.waiters.plan(order.nextWaiters(this.waitersEnd), nowMs);
      const waiterBytes = waiters.length > 0 ? this.waiters.maxBytes : 0;
      this.read(window, missing.concat(waiters), window.maxBytes + waiterBytes);
    }
  }

  /**
   * Reads only the next job of a queue of large messages. After a delivery it waits for another
   * request, because a message for a busy worker would take the memory of one for an idle worker.
   */
  private readNextJob(due: DueJobs, window: ReadWindow): void {
    const [next] = due.remaining();
    if (next === undefined || this.options.cache.has(next.from) || this.large.evict(window)) return;
    this.read(window, [next.from], window.maxBytes);
  }

  /** Starts a read if an ordered group needs a message to check its key. */
  readForKeys(): void {
    const { keys, options: { order, cache, clock } } = this;
    const wanted = order?.wanted ?? null;
    if (wanted === null || !this.mayRead(keys) || cache.has(wanted.offset)) return;
    if (this.large.expectedBytes > 0) {
      this.large.evict(keys);
      return this.read(keys, [wanted.offset], keys.maxBytes);
    }
    const upcoming = order!.unchecked(this.upcoming(wanted.jobs(), wanted.queue, keys));
    this.read(keys, keys.plan(upcoming, clock.monotonicMs()), keys.maxBytes);
  }

  evict(): void {
    const { cache, sharePartition: { table } } = this.options;
    if (cache.isEmpty) return;
    if (cache.endOffset <= table.first) this.clear();
    else if (cache.needsEviction && !cache.evictBelow(table.first)) cache.retain(this.needed());
  }

  evictLarge(): void {
    this.large.check((offset) => this.options.cache.has(offset) && this.isUndelivered(offset));
  }

  /** Whether it holds memory for which other partitions may be waiting. */
  get holdsLarge(): boolean {
    return !this.large.isEmpty;
  }

  clear(): void {
    if (this.options.cache.isEmpty) return;
    this.options.cache.clear();
    this.scanned = [];
    for (const window of [...this.windows.values(), this.keys, this.waiters]) {
      if (!this.reading.has(window)) window.planned = [];
    }
  }

  /** Yields the offsets whose messages must stay in the cache. */
  private *needed(): Generator<number, void, void> {
    const { order } = this.options;
    const planned = [this.keys.planned, ...this.scanned];
    for (const [due, window] of this.windows) {
      yield* window.select(due.remaining()).offsets;
      planned.push(window.planned);
    }
    if (order !== null) yield* this.waiters.select(order.nextWaiters(this.waitersEnd)).offsets;
    for (const offsets of planned) {
      for (const offset of offsets) if (this.isUndelivered(offset)) yield offset;
    }
  }

  private isUndelivered(offset: number): boolean {
    const { table } = this.options.sharePartition;
    const state = offset >= table.next ? "waiting" : table.at(offset)?.state;
    return state === "waiting" || state === "invisible";
  }

  /** Yields some jobs, and then those that a queue will supply soon. */
  private *upcoming(
    first: Iterable<OffsetRange>,
    queue: DueJobs | null,
    window: ReadWindow,
  ): Generator<OffsetRange, void, void> {
    const { logTimeMs, isInUse } = this.options;
    yield* first;
    // Without workers the cache is cleared as soon as the keys of the due jobs are checked.
    const dueByMs = logTimeMs() + (isInUse() ? HORIZON_MS : 0);
    if (queue !== null) yield* queue.dueBy(dueByMs, window.maxRanges + 1);
  }

  private mayRead(window: ReadWindow): boolean {
    return !this.reading.has(window) &&
      this.options.clock.monotonicMs() >= this.failedAtMs + READ_RETRY_DELAY_MS;
  }

  private read(window: ReadWindow, offsets: number[], maxBytes: number): void {
    const { clock, messages, sharePartition, cache, order, onRead, onFailed } = this.options;
    const ranges = rangesOf(offsets);
    this.reading.add(window);
    let reserved: Release | null = null;
    let lostRanges: readonly OffsetRange[] = [];
    const fetch = async (): Promise<FetchedRanges> => {
      const fetched = await messages.readRanges(sharePartition, ranges, maxBytes);
      // A job whose message a recovery has lost must be reported, unlike one that was compacted.
      if (hasGaps(offsets, fetched)) lostRanges = await messages.lostRanges(sharePartition);
      return fetched;
    };
    const fetching = this.large.expectedBytes === 0
      ? fetch()
      : this.large.reserve().then((release) => {
        reserved = release;
        return fetch();
      });
    fetching.then((fetched) => {
      this.reading.delete(window);
      if (this.large.keep(window, fetched.records, reserved)) {
        cache.addRanges(ranges, fetched, lostRanges);
      }
      if (order !== null) order.hasUncheckedKeys = true;
      onRead();
    }, (thrown) => {
      reserved?.();
      this.reading.delete(window);
      this.failedAtMs = clock.monotonicMs();
      for (const failed of [window, this.waiters]) failed.recordFailure();
      onFailed(thrown);
    });
  }
}

/** Returns whether a read has found no message at one of the offsets that retention still keeps. */
function hasGaps(offsets: number[], { records, startOffset, readTo }: FetchedRanges): boolean {
  const found = new Set(records.map(({ offset }) => offset));
  return offsets.some((offset) => offset >= startOffset && offset < readTo && !found.has(offset));
}

/** Sorts some offsets, and merges them into ranges. */
export function rangesOf(offsets: number[]): OffsetRange[] {
  const ranges: { from: number; to: number }[] = [];
  for (const offset of offsets.sort((left, right) => left - right)) {
    const last = ranges.at(-1);
    if (last !== undefined && offset <= last.to) last.to = offset + 1;
    else ranges.push({ from: offset, to: offset + 1 });
  }
  return ranges;
}
