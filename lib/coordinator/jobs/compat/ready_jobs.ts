/**
 * This module buffers the jobs of one share partition that are ready for delivery at feature level
 * 2. These are retries that are due, and prefetched messages that were never delivered. The buffer
 * is not replicated, so a new leader rebuilds it from the replicated table of job states
 * (`work_table.ts`).
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { Change, ChangeKind } from "../table/changes.ts";
import { endOf, type FetchedRecords } from "../message_source.ts";
import { notBeforeOf, timeIn } from "../dispatch/job_headers.ts";
import { KeyOrder } from "./key_order.ts";
import { wasReleased } from "./released_jobs.ts";
import { roundedDueTime } from "../work_rules.ts";
import type { WorkTable } from "../table/work_table.ts";
import type { Dates } from "../../../base/time/dates.ts";
import { EXPIRY_RECHECK_MS, expiryOf } from "../dispatch/expiry.ts";

export interface ReadyJobsOptions {
  readonly table: WorkTable;
  readonly ordered: boolean;
  readonly time: Dates;
  /** Reads from an offset. If there are no messages yet, it may wait for some. */
  readonly read: (offset: number) => Promise<FetchedRecords>;
  /** Called when more jobs may be ready. */
  readonly onReady: () => void;
  readonly onFailed: (thrown: unknown) => void;
  /** Called the first time that the table is full under this leader. */
  readonly onFull: () => void;
}

/** Records a state change of jobs in the current dispatch round. */
export type RecordChange = (kind: ChangeKind, from: number, to: number, untilMs?: number) => void;

interface DueRange {
  readonly untilMs: number;
  readonly from: number;
  readonly to: number;
}

/** The result of a read for the offsets [from, to). */
interface LoadedRange {
  readonly from: number;
  readonly to: number;
  readonly startOffset: number;
  readonly records: ReadonlyMap<number, BatchRecord>;
}

/** More messages are prefetched while fewer than this are buffered. */
const REFILL_THRESHOLD = 256;
/** Prefetching stops while this many jobs are waiting for their keys. */
const MAX_BLOCKED_JOBS = 10_000;

type JobFilter = (record: BatchRecord) => boolean;

export class ReadyJobs {
  private readonly due = new BinaryHeap<DueRange>((left, right) =>
    left.untilMs - right.untilMs || left.from - right.from
  );
  /** The messages of waiting jobs that are due. */
  private dueRecords: BatchRecord[] = [];
  private newRecords: BatchRecord[] = [];
  /** The due jobs whose messages no longer exist. */
  private readonly missing: { readonly offset: number; readonly kind: "lose" | "pass" }[] = [];
  private nextRead: number;
  /** The first retained offset of the partition. */
  private startOffset = 0;
  /** The value that the table's `next` will have once the recorded changes are committed. */
  private next: number;
  /**
   * The jobs that the current round has changed. The table does not reflect that until the entry is
   * committed.
   */
  private readonly changedInRound = new Set<number>();
  /** The last read for due jobs. It is cached because adjacent jobs are often due next. */
  private loaded: LoadedRange | null = null;
  private wasFull = false;
  private isReading = false;
  private isLoading = false;
  private readonly keys: KeyOrder | null;
  /**
   * The offset up to which keys have been recovered. A new leader reads the messages of the
   * unfinished jobs to find out which keys are in use.
   */
  private keysRecoveredTo: number;
  /** The offset up to which keys must be recovered before any job is delivered. */
  private readonly keyRecoveryEnd: number;
  /**
   * The running jobs of an ordered group whose keys have not been read. If compaction or retention
   * has removed the message of such a job, its key cannot be determined. No job is then delivered
   * until that job stops running.
   */
  private readonly unknownKeys = new Set<number>();

  constructor(private readonly options: ReadyJobsOptions) {
    const { table, ordered } = options;
    this.nextRead = this.next = table.next;
    this.keys = ordered ? new KeyOrder() : null;
    this.keyRecoveryEnd = table.next;
    this.keysRecoveredTo = ordered ? table.first : this.keyRecoveryEnd;
    for (const { state, from, to, dueAtMs } of table.list()) {
      if (state === "waiting") this.due.push({ untilMs: dueAtMs, from, to });
      if (state !== "leased" || !ordered) continue;
      for (let offset = from; offset < to; offset += 1) this.unknownKeys.add(offset);
    }
  }

  /**
   * Returns the next ready job, or null if there is none. Records the change for that job and for
   * any skipped jobs. It also returns null if `fits` refuses the next job, which stays the next.
   */
  take(
    nowMs: number,
    recordChange: RecordChange,
    fits: JobFilter = () => true,
  ): BatchRecord | null {
    for (const { offset, kind } of this.missing.splice(0)) recordChange(kind, offset, offset + 1);
    if (this.keysRecoveredTo < this.keyRecoveryEnd || this.isUnknownKeyRunning()) return null;
    while (this.dueRecords.length > 0) {
      if (!fits(this.dueRecords[0])) return null;
      const record = this.dueRecords.shift()!;
      if (this.isWaiting(record.offset, nowMs) && this.tryDeliver(record, nowMs, recordChange)) {
        return record;
      }
    }
    if (this.options.table.isFull) {
      if (!this.wasFull) this.options.onFull();
      this.wasFull = true;
      return null;
    }
    return this.takeNew(nowMs, recordChange, fits);
  }

  private isUnknownKeyRunning(): boolean {
    for (const offset of this.unknownKeys) {
      if (this.options.table.at(offset)?.state === "leased") return true;
      this.unknownKeys.delete(offset);
    }
    return false;
  }

  private takeNew(nowMs: number, recordChange: RecordChange, fits: JobFilter): BatchRecord | null {
    while (this.newRecords.length > 0) {
      if (!fits(this.newRecords[0])) return null;
      const record = this.newRecords.shift()!;
      const { offset } = record;
      this.skipGap(offset, recordChange);
      this.next = offset + 1;
      const delayMs = notBeforeOf(record, this.options.time, nowMs) - nowMs;
      if (delayMs > 0) recordChange("defer", offset, offset + 1, roundedDueTime(nowMs, delayMs));
      else if (this.tryDeliver(record, nowMs, recordChange)) return record;
    }
    // Skip deleted messages even if retention has left no message after them.
    this.skipGap(this.startOffset, recordChange);
    this.next = Math.max(this.next, this.startOffset);
    return null;
  }

  /**
   * Records the gap before the next message. Offsets that retention has deleted are recorded as
   * `lose`, and offsets without a message as `pass`.
   */
  private skipGap(offset: number, recordChange: RecordChange): void {
    const firstRetained = Math.min(offset, Math.max(this.next, this.startOffset));
    if (firstRetained > this.next) recordChange("lose", this.next, firstRetained);
    if (offset > firstRetained) recordChange("pass", firstRetained, offset);
  }

  private tryDeliver(record: BatchRecord, nowMs: number, recordChange: RecordChange): boolean {
    const { offset, key } = record;
    this.changedInRound.add(offset);
    const expiry = expiryOf(record, this.options);
    if (expiry === "past") recordChange("finish", offset, offset + 1);
    if (expiry === "skipped") recordChange("defer", offset, offset + 1, nowMs + EXPIRY_RECHECK_MS);
    if (expiry !== "future") return false;
    const isFirst = this.keys?.enter(offset, key) ?? true;
    recordChange(isFirst ? "lease" : "defer", offset, offset + 1);
    return isFirst;
  }

  private isWaiting(offset: number, nowMs: number): boolean {
    if (this.changedInRound.has(offset)) return false;
    const jobs = this.options.table.at(offset);
    return jobs?.state === "waiting" && jobs.dueAtMs <= nowMs;
  }

  onCommitted({ kind, from, to, untilMs }: Change): void {
    this.changedInRound.clear();
    if (this.unknownKeys.size > 0 && !this.isUnknownKeyRunning()) this.options.onReady();
    if (this.options.table.count("waiting") === 0) this.loaded = null;
    const becomesWaiting = kind === "retry" || kind === "release" || kind === "revive" ||
      // A `defer` without a time means that the job waits for its key.
      (kind === "defer" && untilMs > 0);
    if (becomesWaiting) this.due.push({ untilMs, from, to });
    if (becomesWaiting || kind === "lease" || kind === "defer" || this.keys === null) return;
    for (const unblockedOffset of this.keys.leave(from, to)) {
      this.due.push({ untilMs: 0, from: unblockedOffset, to: unblockedOffset + 1 });
    }
  }

  /** The time at which the next waiting job is due, or null if no job is waiting. */
  get dueMs(): number | null {
    return this.due.peek()?.untilMs ?? null;
  }

  /** Starts the reads that keep the buffer filled. */
  fill(nowMs: number): void {
    const isBlocked = (this.keys?.waiting ?? 0) >= MAX_BLOCKED_JOBS;
    if (!this.isReading && this.newRecords.length < REFILL_THRESHOLD && !isBlocked) {
      this.isReading = true;
      this.run(() => this.prefetch()).finally(() => this.isReading = false);
    }
    const isDue = (this.dueMs ?? Infinity) <= nowMs || this.keysRecoveredTo < this.keyRecoveryEnd;
    if (!this.isLoading && isDue && this.dueRecords.length < REFILL_THRESHOLD) {
      this.isLoading = true;
      this.run(() => this.load(nowMs)).finally(() => this.isLoading = false);
    }
  }

  private async run(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (thrown) {
      this.options.onFailed(thrown);
      return;
    }
    this.options.onReady();
  }

  private async prefetch(): Promise<void> {
    const fetched = await this.options.read(this.nextRead);
    this.startOffset = fetched.startOffset;
    for (const record of fetched.records) {
      if (record.offset >= this.nextRead) this.newRecords.push(record);
    }
    this.nextRead = Math.max(this.nextRead, endOf(fetched));
  }

  /** Fetches the messages of due jobs, with at most one read. */
  private async load(nowMs: number): Promise<void> {
    if (this.keysRecoveredTo < this.keyRecoveryEnd) return await this.recoverKeys(nowMs);
    while ((this.dueMs ?? Infinity) <= nowMs && this.dueRecords.length < REFILL_THRESHOLD) {
      const due = this.due.pop()!;
      const [first] = this.dueJobsIn(due, nowMs);
      if (first === undefined) continue;
      const { loaded } = this;
      if (loaded !== null && first.from >= loaded.from && first.from < loaded.to) {
        this.bufferDueJobs({ ...due, from: first.from }, loaded, nowMs);
        continue;
      }
      try {
        this.bufferDueJobs({ ...due, from: first.from }, await this.loadFrom(first.from), nowMs);
      } catch (thrown) {
        this.due.push(due);
        throw thrown;
      }
      return;
    }
  }

  private dueJobsIn({ from, to }: Pick<DueRange, "from" | "to">, nowMs: number) {
    return this.options.table.list(from, to).filter(({ state, dueAtMs }) =>
      state === "waiting" && dueAtMs <= nowMs
    );
  }

  private async loadFrom(from: number): Promise<LoadedRange> {
    const fetched = await this.options.read(from);
    const records = new Map(fetched.records.map((record) => [record.offset, record]));
    const to = Math.max(from + 1, endOf(fetched));
    return this.loaded = { from, to, startOffset: fetched.startOffset, records };
  }

  /** Moves the due jobs that a read covers into the buffer. The rest stay in the heap. */
  private bufferDueJobs(
    due: DueRange,
    { to, startOffset, records }: LoadedRange,
    nowMs: number,
  ): void {
    for (const jobs of this.dueJobsIn({ from: due.from, to: Math.min(due.to, to) }, nowMs)) {
      for (let offset = jobs.from; offset < jobs.to; offset += 1) {
        const record = records.get(offset);
        if (record !== undefined) this.dueRecords.push(record);
        // Compaction may have removed a message that a later one with the same key supersedes.
        else this.missing.push({ offset, kind: offset < startOffset ? "lose" : "pass" });
      }
    }
    if (to < due.to) this.due.push({ ...due, from: to });
  }

  private async recoverKeys(nowMs: number): Promise<void> {
    const { table, read, time } = this.options;
    const fetched = await read(this.keysRecoveredTo);
    for (const record of fetched.records) {
      const { offset, key } = record;
      const job = table.at(offset);
      if (job?.state === "leased") this.keys!.enterDelivered(offset, key, "running");
      else if (
        job?.state === "waiting" && (job.attempts > 0 || wasReleased(job, record, { time, nowMs }))
      ) {
        this.keys!.enterDelivered(offset, key, "waiting");
      } else if (job?.state === "waiting") {
        // If the producer delayed a message, the job does not lock its key until the first attempt.
        if (timeIn(record, NOT_BEFORE_HEADER) === 0) this.keys!.enter(offset, key);
      }
      this.unknownKeys.delete(offset);
    }
    this.keysRecoveredTo = Math.max(this.keysRecoveredTo + 1, endOf(fetched));
  }
}
