/**
 * This module decides which jobs of an ordered group may be delivered from one partition. It checks
 * the keys of the next due jobs, blocks those whose key is locked, and unblocks them in turn. A job
 * that has the lock of its key is called a holder.
 *
 * The locks are not replicated. A new coordinator recovers them before it delivers anything, by
 * reading first the running jobs and then the other jobs up to the last one that was started or
 * blocked. A job that its producer has delayed takes no lock until it is due.
 *
 * Feature level 2 does not record that a released job was delivered, and stores a blocked job as
 * waiting without a due time. While such jobs remain, the recovery also reads the delayed jobs
 * before them, and their headers show which ones the producer has delayed.
 */

import { NOT_BEFORE_HEADER } from "../../../protocol/work.ts";
import type { SharePartition } from "../../machine.ts";
import type { Change } from "../table/changes.ts";
import type { DueJobs } from "./due_jobs.ts";
import { timeIn } from "./job_headers.ts";
import { classesOf, classesOfQueues, type JobRange } from "../table/job_states.ts";
import { KeyLocks } from "./key_locks.ts";
import type { MessageCache } from "./message_cache.ts";
import { isFull, type Round } from "./round.ts";

/** No further keys are checked while this many jobs of a partition are blocked. */
export const MAX_BLOCKED_JOBS = 1_000_000;
/** The maximum number of due jobs in each queue that get their locks before they are delivered. */
const LOOKAHEAD_JOBS = 1_024;

const RUNNING = classesOf("leased");
const QUEUED = classesOf("waiting", "blocked", "invisible");
const STARTED = RUNNING | classesOf("blocked", "invisible") | classesOfQueues("retry") |
  classesOfQueues("suspect");

export class OrderedJobs {
  /** The offset of the message that must be read before more keys can be checked, or null. */
  wantedOffset: number | null = null;
  /** Whether keys remain to be checked, or jobs to be blocked or unblocked. */
  hasUncheckedKeys = true;
  /** Whether jobs have left the queues since the last round, which makes room for more holders. */
  private hasRoom = false;
  /** The offset after the last job whose key has been checked. */
  private checkedTo = 0;
  private readonly locks = new KeyLocks();
  /** The blocked jobs that have received their lock. */
  private unblocked: number[] = [];
  /**
   * The jobs that an SQS client received together with the holder of their key. They keep their
   * places in the queue for the lock.
   */
  private readonly invisibleFollowers = new Set<number>();
  /** The classes whose locks remain to be recovered. It is null before the first round. */
  private recoveryPasses: number[] | null = null;
  private recoveredTo = 0;
  private recoveryEnd = 0;
  /** The offset after the last job that may have been blocked at feature level 2. */
  private secondLevelEnd = 0;
  /**
   * The running jobs whose keys are unknown, because compaction or retention has removed their
   * messages. No job is delivered until they stop running.
   */
  private readonly unknownKeys = new Set<number>();

  constructor(
    private readonly sharePartition: SharePartition,
    private readonly cache: MessageCache,
  ) {}

  /** Whether a round may change the table even if no worker asks for jobs. */
  get hasChanges(): boolean {
    return this.hasUncheckedKeys || this.hasRoom;
  }

  /** Begins a round, and returns whether jobs may be delivered in it. */
  begin(round: Round): boolean {
    this.wantedOffset = null;
    this.hasUncheckedKeys = this.hasRoom = false;
    const passes = this.recoveryPasses ??= this.planRecovery();
    if (passes.length > 0) {
      this.recover(passes, round);
      // The table does not show the changes of the recovery until the next round.
      this.hasUncheckedKeys = this.wantedOffset === null;
      return false;
    }
    for (const offset of this.unknownKeys) {
      if (this.sharePartition.table.at(offset)?.state === "leased") return false;
      this.unknownKeys.delete(offset);
    }
    return true;
  }

  /** Reduces a queue to the jobs that hold their locks, and blocks the others. */
  checkKeys(queue: DueJobs, round: Round): void {
    const { number, table } = this.sharePartition;
    const holders: { from: number; to: number }[] = [];
    let holderCount = 0;
    let room = MAX_BLOCKED_JOBS - table.count("blocked");
    checking:
    for (const { from, to } of queue.remaining()) {
      for (let offset = from; offset < to; offset += 1) {
        if (holderCount === LOOKAHEAD_JOBS) break checking;
        // `MAX_BLOCKED_JOBS` does not apply to jobs before `checkedTo`, because the holders that
        // must run may be listed after those jobs.
        if (room <= 0 && offset >= this.checkedTo) break checking;
        const isHolder = this.locks.holds(offset) || this.acquire(offset, round);
        if (isHolder === null) break checking;
        if (isHolder) {
          const last = holders.at(-1);
          if (last?.to === offset) last.to += 1;
          else holders.push({ from: offset, to: offset + 1 });
          holderCount += 1;
          continue;
        }
        round.changes.add(number, "block", offset, offset + 1);
        this.hasUncheckedKeys = true;
        room -= 1;
      }
    }
    queue.replace(holders, round);
  }

  /** Returns the next `limit` unfinished jobs that wait for the lock of a holder. */
  followersOf(holder: number, limit: number): number[] {
    return [...this.locks.waitersOf(holder).filter((offset) => this.isQueued(offset)).take(limit)];
  }

  recordInvisibleFollower(offset: number): void {
    this.invisibleFollowers.add(offset);
  }

  /** Unblocks the jobs that have received their lock, and returns those that are due. */
  unblock(round: Round): JobRange[] {
    const { number, table } = this.sharePartition;
    const jobs = this.unblocked.splice(0).sort((left, right) => left - right)
      .flatMap((offset) => table.at(offset) ?? []).filter(({ state }) => state === "blocked");
    for (const { from, to } of jobs) round.changes.add(number, "unblock", from, to);
    return jobs.filter(({ dueAtMs }) => dueAtMs <= round.nowMs);
  }

  /** Releases the locks of the jobs that a committed change has ended. */
  onCommitted({ kind, from, to }: Change): void {
    if (kind === "admit" || kind === "block" || kind === "unblock") return;
    this.hasRoom = true;
    if (kind === "revive" || kind === "defer") this.hasUncheckedKeys = true;
    if (kind === "lease" || kind === "prefetch") return;
    const stateAt = (offset: number) => this.sharePartition.table.at(offset)?.state ?? "finished";
    for (const offset of this.locks.holdersIn(from, to)) {
      const state = stateAt(offset);
      if (state !== "finished" && state !== "dead" && state !== "copied") continue;
      const next = this.locks.release(offset, (blocked) => {
        const wasReceived = this.invisibleFollowers.delete(blocked);
        return stateAt(blocked) === "blocked" || (wasReceived && stateAt(blocked) === "invisible");
      });
      if (next === null) continue;
      this.unblocked.push(next);
      this.hasUncheckedKeys = true;
    }
  }

  /** A job that this round blocks is still waiting in the table, or is not yet covered by it. */
  private isQueued(offset: number): boolean {
    const { table } = this.sharePartition;
    const state = offset >= table.next ? "waiting" : table.at(offset)?.state;
    return state === "waiting" || state === "blocked" || state === "invisible";
  }

  /** Returns whether a job gets its lock, or null if that cannot be decided in this round. */
  private acquire(offset: number, round: Round): boolean | null {
    if (this.invisibleFollowers.has(offset)) return false;
    const key = this.keyAt(offset, round);
    return key === undefined ? null : this.locks.acquire(offset, key === "missing" ? null : key);
  }

  /** Returns the key of a job, or undefined if the round is full or the message must be read. */
  private keyAt(offset: number, round: Round): Uint8Array | null | "missing" | undefined {
    if (isFull(round)) {
      this.hasUncheckedKeys = true;
      return undefined;
    }
    const found = this.cache.find(offset);
    if (found === null) {
      this.wantedOffset ??= offset;
      return undefined;
    }
    this.checkedTo = Math.max(this.checkedTo, offset + 1);
    return typeof found === "string" ? "missing" : found.key;
  }

  private planRecovery(): number[] {
    const { table } = this.sharePartition;
    const endOfJobs = (classes: number, dueByMs: number) => {
      let end = 0;
      const next = () => table.find({ classes, dueByMs }, end);
      for (let jobs = next(); jobs !== null; jobs = next()) end = jobs.to;
      return end;
    };
    this.secondLevelEnd = Math.min(endOfJobs(QUEUED, 0), table.touchedTo);
    this.recoveryEnd = Math.max(endOfJobs(STARTED, Infinity), this.secondLevelEnd);
    return this.recoveryEnd > 0 ? [RUNNING, QUEUED] : [];
  }

  private recover(passes: number[], round: Round): void {
    const { table } = this.sharePartition;
    while (passes.length > 0) {
      const filter = { classes: passes[0] };
      const jobs = table.find(filter, this.recoveredTo, this.recoveryEnd);
      if (jobs === null) {
        passes.shift();
        this.recoveredTo = 0;
        continue;
      }
      const isDelayed = seemsDelayed(jobs, round) && jobs.from >= this.secondLevelEnd;
      for (let offset = jobs.from; offset < jobs.to && !isDelayed; offset += 1) {
        if (!this.recoverLock(offset, jobs, round)) return;
        this.recoveredTo = offset + 1;
      }
      this.recoveredTo = jobs.to;
    }
  }

  /** Recovers the lock of one job. Returns false if that is not possible in this round. */
  private recoverLock(offset: number, jobs: JobRange, round: Round): boolean {
    const { state } = jobs;
    if (this.locks.holds(offset)) return true;
    const found = this.keyAt(offset, round);
    if (found === undefined) return false;
    if (seemsDelayed(jobs, round) && this.isDelayedByProducer(offset)) return true;
    const key = found === "missing" ? null : found;
    if (state === "leased") {
      this.locks.acquireForRunning(offset, key);
      if (found === "missing") this.unknownKeys.add(offset);
    } else if (this.locks.acquire(offset, key)) {
      if (state === "blocked") this.unblocked.push(offset);
    } else if (state === "invisible") {
      this.invisibleFollowers.add(offset);
    } else if (state === "waiting") {
      round.changes.add(this.sharePartition.number, "block", offset, offset + 1);
    }
    return true;
  }

  /** Returns whether a cached message has the header of a delay. */
  private isDelayedByProducer(offset: number): boolean {
    const found = this.cache.find(offset)!;
    return typeof found === "string" || timeIn(found, NOT_BEFORE_HEADER) > 0;
  }
}

function seemsDelayed({ state, wasDelivered, dueAtMs }: JobRange, { nowMs }: Round): boolean {
  return state === "waiting" && !wasDelivered && dueAtMs > nowMs;
}
