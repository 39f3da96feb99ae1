/**
 * This module reads the keys that the lines of a share partition lack. Those are the keys of all
 * jobs after a failover, and otherwise of jobs that were delayed or have found no room. The keys of
 * running jobs come first, because until then they count against every key.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { contentBytes, type MessageCache } from "../dispatch/message_cache.ts";
import type { OffsetMap } from "../dispatch/offset_map.ts";
import { type PartitionScanOptions, READ_RETRY_DELAY_MS } from "../dispatch/partition_scan.ts";
import { rangesOf } from "../dispatch/read_ahead.ts";
import type { FetchedRanges } from "../message_source.ts";
import { DELIVERABLE } from "../table/job_states.ts";
import type { JobFilter } from "../table/work_table.ts";
import type { FairJobs } from "./fair_jobs.ts";
import { type KeyName, keyNameOf } from "./key_names.ts";
import type { Line, Place } from "./line.ts";

export interface KeyReaderOptions extends
  Pick<
    PartitionScanOptions,
    | "clock"
    | "messages"
    | "budget"
    | "limits"
    | "sharePartition"
    | "isInUse"
    | "onRead"
    | "onFailed"
  > {
  readonly cache: MessageCache;
}

/**
 * The reason for a read. The jobs of a `first` read need room, and those of an `overflow` read have
 * waited for it. A `search` looks among the jobs without room for those that may start now.
 */
export type ReadKind = "first" | "overflow" | "search";

/** The lines for which keys are read. */
export interface ReadLines {
  readonly queues: readonly FairJobs[];
  readonly places: OffsetMap<Place>;
  readonly nowMs: number;
  readonly horizonMs: number;
  readonly maxBytes: number;
  hasRoom(queue: FairJobs, line: Line | null): boolean;
  /** `name` is undefined if the message no longer exists. */
  addRead(offset: number, name: KeyName | undefined, kind: ReadKind): void;
}

interface KeyRead {
  /** They are sorted, and there is at least one. */
  readonly offsets: readonly number[];
  readonly kind: ReadKind;
  /** Puts back a job that the read has not reached. */
  readonly putBack: (offset: number) => void;
}

const MAX_READ_JOBS = 4_096;
/** A read of jobs that had no room adds one job for this many bytes that the lines may take. */
const LINE_BYTES_PER_READ_JOB = 2_048;
/** More ranges than this are replaced with one that covers them all. */
const MAX_UNREAD_RANGES = 10_000;

export class KeyReader {
  private readonly running = new Set<number>();
  /** The ranges that may have waiting jobs without a place, in the order in which they are read. */
  private unread: { from: number; to: number }[] = [];
  private current: KeyRead | null = null;
  private failedAtMs = -Infinity;
  private isStopped = false;

  constructor(private readonly options: KeyReaderOptions, private readonly lines: ReadLines) {}

  /** Whether it has read all keys, apart from those of jobs that have found no room. */
  get isComplete(): boolean {
    return this.unread.length === 0 && this.running.size === 0 &&
      this.current?.kind !== "first";
  }

  /** Returns the jobs that it will read without being told again, apart from those without room. */
  pending(): OffsetRange[] {
    return [...this.unread, ...rangesOf([...this.current?.offsets ?? []])];
  }

  addRunning(offset: number): void {
    this.running.add(offset);
  }

  addWaiting(from: number, to: number): void {
    const { unread } = this;
    const last = unread.at(-1);
    if (last !== undefined && from >= last.from && from <= last.to) last.to = Math.max(last.to, to);
    else if (from < to) unread.push({ from, to });
    if (unread.length <= MAX_UNREAD_RANGES) return;
    this.unread = [unread.reduce((all, one) => (
      { from: Math.min(all.from, one.from), to: Math.max(all.to, one.to) }
    ))];
  }

  /** Starts the next read, if one is needed and none is in progress. */
  read(): void {
    if (this.current !== null || this.isStopped) return;
    const { clock, budget, isInUse, messages, sharePartition, limits } = this.options;
    if (this.isComplete && !this.lines.queues.some(hasOverflow)) return;
    if (clock.monotonicMs() < this.failedAtMs + READ_RETRY_DELAY_MS) return;
    const mayReadBacklog = isInUse() || !budget.isExhausted;
    const read = this.current = this.nextRunning() ??
      (mayReadBacklog ? this.nextWaiting() ?? this.nextOverflow() ?? this.nextSearch() : null);
    if (read === null) return;
    messages.readRanges(sharePartition, rangesOf([...read.offsets]), limits.scanBytes).then(
      (fetched) => this.onFetched(read, fetched),
      (thrown) => this.onFailed(read, thrown),
    );
  }

  stop(): void {
    this.isStopped = true;
  }

  private onFetched(read: KeyRead, { records, readTo }: FetchedRanges): void {
    if (this.isStopped) return;
    const { cache, budget, isInUse, onRead } = this.options;
    this.current = null;
    const unreached: number[] = [];
    let at = 0;
    for (const offset of read.offsets) {
      while (at < records.length && records[at].offset < offset) at += 1;
      // A cached message is still delivered after retention has deleted it.
      const message = records.at(at)?.offset === offset ? records[at] : cache.find(offset);
      if (message !== null && typeof message !== "string") {
        this.lines.addRead(offset, keyNameOf(message.key), read.kind);
      } else if (offset < readTo) this.lines.addRead(offset, undefined, read.kind);
      else unreached.push(offset);
    }
    for (const offset of unreached.reverse()) read.putBack(offset);
    if (!isInUse()) budget.charge(contentBytes(records));
    this.read();
    onRead();
  }

  private onFailed(read: KeyRead, thrown: unknown): void {
    if (this.isStopped) return;
    this.current = null;
    this.failedAtMs = this.options.clock.monotonicMs();
    for (const offset of read.offsets.toReversed()) read.putBack(offset);
    this.options.onFailed(thrown);
  }

  private nextRunning(): KeyRead | null {
    const offsets = this.running.values().take(MAX_READ_JOBS).toArray().sort(ascending);
    if (offsets.length === 0) return null;
    for (const offset of offsets) this.running.delete(offset);
    return { offsets, kind: "first", putBack: (offset) => this.running.add(offset) };
  }

  private nextWaiting(): KeyRead | null {
    const filter = { classes: DELIVERABLE, dueByMs: this.lines.horizonMs };
    const found: number[] = [];
    let finished = 0;
    for (const range of this.unread) {
      range.from = this.collect(filter, range, MAX_READ_JOBS, found);
      if (range.from < range.to) break;
      finished += 1;
    }
    this.unread.splice(0, finished);
    if (found.length === 0) return null;
    const offsets = [...new Set(found)].sort(ascending);
    return { offsets, kind: "first", putBack: (offset) => this.putFirst(offset) };
  }

  /** Keeps the jobs of a key in offset order, although a read may reach only some of them. */
  private putFirst(offset: number): void {
    const first = this.unread.at(0);
    if (first?.from === offset + 1) first.from = offset;
    else this.unread.unshift({ from: offset, to: offset + 1 });
  }

  private nextOverflow(): KeyRead | null {
    const { lines } = this;
    for (const queue of lines.queues) {
      if (!hasOverflow(queue) || !lines.hasRoom(queue, queue.overflowLine)) continue;
      const offsets = this.jobsWithoutRoom(queue, queue.overflowFrom);
      if (offsets.length === 0) {
        queue.endOverflow();
        continue;
      }
      queue.overflowFrom = offsets.at(-1)! + 1;
      queue.overflowLine = null;
      const putBack = (offset: number) => queue.overflowFrom = Math.min(queue.overflowFrom, offset);
      return { offsets, kind: "overflow", putBack };
    }
    return null;
  }

  /** A queue is searched only while it can start none of its jobs, which bounds what is added. */
  private nextSearch(): KeyRead | null {
    const { clock, isInUse } = this.options;
    if (!isInUse()) return null;
    for (const queue of this.lines.queues) {
      if (!hasOverflow(queue) || queue.nextLine !== null) continue;
      const { overflowSearch: search, overflowFrom } = queue;
      const from = search.nextOffset(clock.monotonicMs());
      if (from === Infinity) continue;
      const offsets = this.jobsWithoutRoom(queue, Math.max(from, overflowFrom));
      search.recordRead(offsets, clock.monotonicMs());
      if (offsets.length === 0) continue;
      return { offsets, kind: "search", putBack: (offset) => search.include(offset) };
    }
    return null;
  }

  /** Returns as many of the due jobs of a queue that have no place as one read may add. */
  private jobsWithoutRoom({ classes }: FairJobs, from: number): number[] {
    const { maxBytes, nowMs } = this.lines;
    const limit = Math.min(MAX_READ_JOBS, Math.ceil(maxBytes / LINE_BYTES_PER_READ_JOB));
    const offsets: number[] = [];
    this.collect({ classes, dueByMs: nowMs }, { from, to: Infinity }, limit, offsets);
    return offsets;
  }

  /** Adds jobs without a place to `found` until it has `limit`. Returns the offset at which it stopped. */
  private collect(filter: JobFilter, { from, to }: OffsetRange, limit: number, found: number[]) {
    const { table } = this.options.sharePartition;
    for (let jobs = table.find(filter, from, to); jobs; jobs = table.find(filter, jobs.to, to)) {
      for (let offset = jobs.from; offset < jobs.to; offset += 1) {
        if (found.length === limit) return offset;
        if (this.lines.places.get(offset) === undefined) found.push(offset);
      }
    }
    return to;
  }
}

function hasOverflow({ overflowFrom }: FairJobs): boolean {
  return overflowFrom < Infinity;
}

function ascending(left: number, right: number): number {
  return left - right;
}
