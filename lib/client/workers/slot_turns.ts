/**
 * A worker with shared slots has one place in their line, so the workers take turns whatever their
 * backlogs are. DESIGN.md explains how a worker keeps its place without keeping a job.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { MAX_RUNS_WITHOUT_SLOT, type RunSlots } from "./slots.ts";
import { SlotPool } from "./slot_pool.ts";

/** A job waits this long for a slot before it is released, and a slot waits this long for a job. */
const MAX_WAIT_MS = 200;

/** The prefetcher, as the turns see it. */
export interface JobSupply {
  /** Whether a job has been fetched and may start. */
  hasJob(): boolean;
  /** Whether the jobs are so short that several have been prefetched. */
  hasShortJobs(): boolean;
  isOver(): boolean;
  /** Resolves when a job has been fetched, or the worker has stopped. */
  fetch(): unknown;
}

export class SlotTurns implements RunSlots {
  /** The worker's own concurrency. */
  private readonly own: SlotPool;
  /** Whether the worker has a shared slot in which no job runs yet. */
  private hasSlot = false;
  private waiting: { readonly grant: () => void; readonly sinceMs: number } | null = null;
  private reservation: Timer | null = null;
  /** Whether the queue has just had a job, and therefore probably has another. */
  private expectsJob = false;
  /** The further jobs that may start in the current turn. */
  private jobsLeftInTurn = 0;
  /** The ends of all runs, and the number of those that have given up their slots. */
  private readonly runs = new Set<Promise<void>>();
  private detachedCount = 0;

  constructor(
    private readonly shared: SlotPool,
    concurrency: number,
    private readonly clock: Clock,
  ) {
    this.own = new SlotPool(concurrency);
  }

  /** The jobs to request for an immediate start. Without a slot, one shows that the queue has work. */
  get demand(): number {
    return Math.max(1, Math.min(this.own.free, this.shared.free + Number(this.hasSlot)));
  }

  /** Whether a slot is kept free for the next request, which must therefore not wait for jobs. */
  get isReserving(): boolean {
    return this.reservation !== null;
  }

  hasWaitedTooLong(nowMs: number): boolean {
    return this.waiting !== null && nowMs - this.waiting.sinceMs >= MAX_WAIT_MS;
  }

  /** Returns null if the worker has both a job and a slot, and otherwise a promise for that or its end. */
  next(supply: JobSupply): Promise<void> | null {
    if (supply.hasJob() && (this.hasSlot ||= this.shared.tryTake())) return null;
    return this.awaitJobAndSlot(supply);
  }

  private async awaitJobAndSlot(supply: JobSupply): Promise<void> {
    while (!supply.isOver()) {
      const mustWait = supply.hasJob() || (this.expectsJob && this.shared.free === 0);
      if (mustWait && !(this.hasSlot ||= this.shared.tryTake())) {
        await this.awaitTurn(supply.hasShortJobs());
      }
      if (supply.isOver() || (this.hasSlot && supply.hasJob())) return;
      this.expectsJob = false;
      if (this.hasSlot) this.reservation = this.clock.after(MAX_WAIT_MS, () => this.pass());
      await supply.fetch();
      this.endReservation();
    }
  }

  /**
   * A turn has up to one short job for each slot, because jobs that end together share a report. It
   * has only one while the line is slow, or the jobs of other queues would have to be released.
   */
  private awaitTurn(hasShortJobs: boolean): Promise<void> {
    const isSameTurn = hasShortJobs && this.jobsLeftInTurn > 0;
    const sinceMs = this.clock.monotonicMs();
    return new Promise((resolve) => {
      const grant = () => {
        this.hasSlot = this.waiting !== null;
        this.waiting = null;
        const isLineFast = this.clock.monotonicMs() - sinceMs < MAX_WAIT_MS * 3 / 4;
        this.jobsLeftInTurn =
          (isSameTurn ? this.jobsLeftInTurn : isLineFast ? this.shared.size : 1) - 1;
        resolve();
      };
      this.waiting = { grant, sinceMs };
      this.shared.join(grant, isSameTurn);
    });
  }

  private endReservation(): void {
    this.reservation?.cancel();
    this.reservation = null;
  }

  /** Gives up the place in the line, or the slot in which no job has started. */
  pass(): void {
    this.endReservation();
    const { waiting, hasSlot } = this;
    this.waiting = null;
    this.hasSlot = false;
    if (hasSlot) this.shared.release();
    if (waiting === null) return;
    this.shared.leave(waiting.grant);
    waiting.grant();
  }

  /**
   * Runs jobs until `nextJob` returns null. That function must have called {@link next}. A job is
   * released if a run has regained the last of the worker's own slots while the job was being fetched.
   */
  async serve<Job>(
    nextJob: () => Promise<Job | null>,
    run: (job: Job) => Promise<void>,
    release: (job: Job) => void,
  ): Promise<void> {
    try {
      for (let job = await nextJob(); job !== null; job = await nextJob()) {
        if (!this.hasSlot || !this.own.tryTake()) {
          release(job);
          this.pass();
        } else {
          this.hasSlot = false;
          this.expectsJob = true;
          this.track(run(job), () => this.releaseBoth());
        }
        if (this.own.free > 0) continue;
        await new Promise<void>((grant) => this.own.join(grant));
        this.own.release();
      }
    } finally {
      this.pass();
      while (this.runs.size > 0) await Promise.all(this.runs);
    }
  }

  private track(run: Promise<void>, onEnded: () => void): void {
    const ended: Promise<void> = run.then(() => {
      this.runs.delete(ended);
      onEnded();
    });
    this.runs.add(ended);
  }

  private releaseBoth(): void {
    this.own.release();
    this.shared.release();
  }

  get mayDetach(): boolean {
    return this.detachedCount < MAX_RUNS_WITHOUT_SLOT;
  }

  detach(ended: Promise<void>): () => Promise<void> {
    this.detachedCount += 1;
    this.track(ended, () => this.detachedCount -= 1);
    return async () => {
      await this.own.takeFirst();
      await this.shared.takeFirst();
      void ended.then(() => this.releaseBoth());
    };
  }
}
