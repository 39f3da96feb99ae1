/**
 * This module decides which dead jobs of one share partition are copied next. It remembers the
 * letters that the dead-letter topic has refused, and tries them again only while no other letter
 * waits. Its state is in memory, so a new leader tries every letter once.
 */

import { toTrilogError, type TrilogError } from "../../../base/errors.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { UnsentLetters } from "../../../protocol/jobs/dead_letters.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import { contentBytes } from "../dispatch/message_cache.ts";
import { classesOf, type JobRange } from "../table/job_states.ts";
import type { WorkTable } from "../table/work_table.ts";

/** The delay before a failed or refused letter is tried again. */
export const RETRY_DELAY_MS = 5_000;
/**
 * The delay after a transfer of the leadership has refused an entry. A failed transfer is repeated
 * every five seconds, so each retry after the usual delay would meet the next one.
 */
const TRANSFER_DELAY_MS = 500;
/** Copying counts as stalled after this time without progress, which is longer than a failover. */
const STALLED_MS = 2_000;
/** The number of jobs that one copy may send if their order matters. */
const MAX_ORDERED_JOBS = 1_000;
const DEAD = classesOf("dead");

/** Returns whether an error is about one letter, so that other letters may still be accepted. */
export function isRefusal({ code }: TrilogError): boolean {
  return code === "message_too_large" || code === "invalid_batch";
}

export class LetterBacklog {
  /** The copy in progress, which never rejects. */
  copying: Promise<void> | null = null;
  /** The error that ended the last copy, unless a letter has been sent since. */
  private failure: TrilogError | null = null;
  private pausedUntilMs = 0;
  /** The time since which copying has made no progress, or null if the last copy succeeded. */
  private waitingSinceMs: number | null = null;
  /** The time of death of each job whose letter was refused, by offset. */
  private readonly refused = new Map<number, number>();
  private lastRefusal = { reason: "", tooLargeBytes: Infinity, retryAtMs: 0 };
  /** Whether a letter has been refused since the last sign that the topic may have changed. */
  private isRefusalCurrent = false;
  /** The offsets after the last jobs that were attempted for the first time, and again. */
  private readonly resumeOffsets = { first: 0, again: 0 };
  /** For each partition of the dead-letter topic, the offset of the first job that it has failed. */
  private readonly firstFailedOffsets = new Map<number, number>();
  /** The number of dead jobs when `refused` was last compared with the table. */
  private checkedCount = 0;

  constructor(private readonly table: WorkTable) {}

  /**
   * Returns the dead jobs at which the next copy starts, or null if none is due. A letter that has
   * failed goes last, so that one unavailable partition does not hold back the letters for the
   * others. With `keepsOrder`, it goes first.
   */
  next(nowMs: number, keepsOrder: boolean): JobRange | null {
    if (nowMs < this.pausedUntilMs) return null;
    const { table, refused, resumeOffsets } = this;
    const isRetryDue = nowMs >= this.lastRefusal.retryAtMs;
    if (isRetryDue || table.count("dead") !== this.checkedCount) this.forgetChangedJobs();
    if (table.count("dead") > refused.size) {
      const resumed = keepsOrder ? null : this.firstUnrefused(resumeOffsets.first);
      return resumed ?? this.firstUnrefused(0);
    }
    if (!isRetryDue) return null;
    return table.find({ classes: DEAD }, resumeOffsets.again) ?? table.find({ classes: DEAD });
  }

  /** Returns the offsets of the first jobs from `start` on that are dead now. */
  deadOffsets(start: number): Set<number> {
    const offsets = new Set<number>();
    for (const { from, to } of this.table.listIn(["dead"], start)) {
      for (let offset = from; offset < to; offset += 1) {
        if (offsets.add(offset).size === MAX_ORDERED_JOBS) return offsets;
      }
    }
    return offsets;
  }

  isRefused({ from, diedAtMs }: JobRange): boolean {
    return this.refused.get(from) === diedAtMs;
  }

  /**
   * Records that a job has its turn, and returns whether its letter is worth sending. A broker takes
   * a while to refuse a large letter, so one that is no smaller than a letter that has just been
   * refused counts as refused too.
   */
  beginAttempt(job: JobRange, record: BatchRecord, nowMs: number): boolean {
    this.resumeOffsets[this.isRefused(job) ? "again" : "first"] = job.from + 1;
    const { tooLargeBytes, retryAtMs } = this.lastRefusal;
    const isTooLarge = nowMs < retryAtMs && record.compression === "none" &&
      contentBytes([record]) >= tooLargeBytes;
    if (isTooLarge) this.refused.set(job.from, job.diedAtMs);
    return !isTooLarge;
  }

  recordStart(nowMs: number): void {
    this.waitingSinceMs ??= nowMs;
  }

  recordEnd(): void {
    this.failure = this.waitingSinceMs = null;
  }

  recordSent({ from }: JobRange, nowMs: number): void {
    this.failure = null;
    this.waitingSinceMs = nowMs;
    if (this.refused.delete(from)) this.isRefusalCurrent = false;
  }

  recordRefusal(job: JobRange, record: BatchRecord, error: TrilogError, nowMs: number): void {
    this.failure = null;
    this.waitingSinceMs = nowMs;
    this.refused.set(job.from, job.diedAtMs);
    this.isRefusalCurrent = true;
    this.lastRefusal = {
      reason: error.message,
      tooLargeBytes: error.code === "message_too_large" ? contentBytes([record]) : Infinity,
      retryAtMs: nowMs + RETRY_DELAY_MS,
    };
  }

  recordFailedLetter({ from }: JobRange, partition: number): void {
    const { firstFailedOffsets } = this;
    firstFailedOffsets.set(partition, Math.min(from, firstFailedOffsets.get(partition) ?? from));
  }

  /**
   * Must be called when a partition has accepted a job's letter. If it has failed an earlier one,
   * the next copy starts there, and the result is true. The partition may have stored that letter,
   * and detects its duplicate only for a few minutes, which a backlog can outlast.
   */
  returnToFailedLetter({ from }: JobRange, partition: number): boolean {
    const failedOffset = this.firstFailedOffsets.get(partition) ?? Infinity;
    if (failedOffset <= from) this.firstFailedOffsets.delete(partition);
    if (failedOffset < from) this.resumeOffsets.first = failedOffset;
    return failedOffset < from;
  }

  recordFailure(error: TrilogError, nowMs: number): void {
    this.failure = error;
    this.pausedUntilMs = nowMs + (error.code === "not_leader" ? TRANSFER_DELAY_MS : RETRY_DELAY_MS);
  }

  /** Ends the pause after a failure or a refusal, since the topic may have been created or changed. */
  resume(): void {
    this.pausedUntilMs = this.lastRefusal.retryAtMs = 0;
    this.isRefusalCurrent = false;
    if (this.failure !== null && isTopicDeletedError(this.failure)) this.failure = null;
  }

  /** Describes the jobs that died by the log time `diedByMs` and have no letter yet. */
  unsent(diedByMs: number, nowMs: number): Pick<UnsentLetters, "count" | "state" | "reason">[] {
    this.forgetChangedJobs();
    const { failure } = this;
    const { count } = this.table.dueAt(DEAD, diedByMs);
    if (count === 0) return [];
    if (failure !== null) return [{ count, state: stateAfter(failure), reason: failure.message }];
    const refused = this.refused.values().reduce((sum, ms) => sum + Number(ms <= diedByMs), 0);
    const isStalled = nowMs - (this.waitingSinceMs ?? nowMs) >= STALLED_MS;
    return refused < count || !this.isRefusalCurrent
      ? [{ count, state: isStalled ? "stalled" : "sending", reason: null }]
      : [{ count, state: "refused", reason: this.lastRefusal.reason }];
  }

  /** Returns how many letters the topic has refused, and the error that holds letters back. */
  obstacles(): { refused: number; reason: string | null } {
    this.forgetChangedJobs();
    const refused = this.refused.size;
    return {
      refused,
      reason: this.failure?.message ?? (refused > 0 ? this.lastRefusal.reason : null),
    };
  }

  private firstUnrefused(start: number): JobRange | null {
    for (const jobs of this.table.listIn(["dead"], start)) {
      for (let from = jobs.from; from < jobs.to; from += 1) {
        if (this.refused.get(from) !== jobs.diedAtMs) return { ...jobs, from };
      }
    }
    return null;
  }

  /** Forgets the refused letters whose jobs have been retried, cancelled or lost. */
  private forgetChangedJobs(): void {
    this.checkedCount = this.table.count("dead");
    for (const [offset, diedAtMs] of this.refused) {
      const job = this.table.at(offset);
      if (job?.state !== "dead" || job.diedAtMs !== diedAtMs) this.refused.delete(offset);
    }
  }
}

function stateAfter(failure: TrilogError): UnsentLetters["state"] {
  if (isTopicDeletedError(failure)) return "missing";
  const { code } = failure.cause === undefined ? failure : toTrilogError(failure.cause);
  return code === "disk_full" || failure.code === "disk_full" ? "disk_full" : "stalled";
}
