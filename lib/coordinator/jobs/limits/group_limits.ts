/**
 * A work group can have a concurrency limit and a rate limit, and can be paused. Running jobs are
 * counted from the replicated tables, so the concurrency limit survives a failover. Each rate limit
 * is a token bucket in memory, which a new coordinator derives from the stored starts.
 */

import { STORED_STARTS_LEVEL } from "../../../base/levels.ts";
import type { Timer } from "../../../base/time/clock.ts";
import type { Delivery, WorkSettings } from "../../../protocol/jobs/work.ts";
import { type CoordinatorLeadership, monotonicTimeOf } from "../../leadership.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { classesOf } from "../table/job_states.ts";
import type { LeasedJob, Worker } from "../dispatch/workers.ts";
import { RateLimit } from "./rate_limit.ts";
import { MIN_CHECK_INTERVAL_MS } from "../check_timer.ts";

export interface GroupLimitsOptions
  extends Pick<CoordinatorLeadership, "clock" | "machine" | "logTimeMs" | "level"> {
  /** Called when a group that was at its limit may be able to deliver jobs again. */
  readonly onAvailable: () => void;
}

/** A longer wait for the rate limit is split, because system timers cannot be arbitrarily long. */
const MAX_WAIT_MS = 3_600_000;

/**
 * Returns whether workers may hold jobs that they have not started. They may not if the group has a
 * concurrency or rate limit for itself or for each key, because each delivery counts as a start.
 */
export function mayPrefetch({ concurrency, rateLimit, perKey }: WorkSettings): boolean {
  return concurrency === null && rateLimit === 0 && !perKey?.concurrency && !perKey?.rate;
}

export class GroupLimits {
  readonly rates = new Map<string, RateLimit>();
  private readonly rateTimers = new Map<string, Timer>();
  /** For each group, the number of deliveries of this round, which the tables do not show yet. */
  private readonly uncommitted = new Map<string, number>();
  private readonly cancelledRuns = new CancelledRuns();
  private wasAtConcurrencyLimit = false;

  constructor(private readonly options: GroupLimitsOptions) {
    for (const group of options.machine.list()) {
      if (group.settings.rateLimit > 0) this.rates.set(group.name, this.storedRate(group));
    }
  }

  /** Must be called before a round delivers jobs. */
  beginRound(): void {
    this.uncommitted.clear();
    this.wasAtConcurrencyLimit = false;
  }

  /** Returns the number of further jobs that the group may deliver in this round. */
  allowance(group: WorkGroup): number {
    return Math.min(this.freeSlots(group), this.tokens(group));
  }

  /** Records the deliveries that were made under an {@link allowance}. */
  recordDeliveries(group: WorkGroup, count: number): void {
    const { name, settings } = group;
    if (count === 0 || mayPrefetch(settings)) return;
    this.uncommitted.set(name, (this.uncommitted.get(name) ?? 0) + count);
    this.rates.get(name)?.spend(settings, count, this.nowMs);
  }

  /** Must be called when a round has committed changes, because they may have ended jobs. */
  onCommitted(): void {
    if (this.wasAtConcurrencyLimit) this.options.onAvailable();
  }

  /**
   * Keeps the slot of a cancelled job, which runs until its worker learns of the cancellation.
   * `freeKeySlot` is called at the end if the job also holds a slot of its key.
   */
  recordCancellation(
    { group, lastContactMs }: Worker,
    job: LeasedJob,
    freeKeySlot: (() => void) | null,
  ): void {
    const hasLimit = this.options.machine.group(group)?.settings.concurrency !== null;
    if (!hasLimit && freeKeySlot === null) return;
    this.cancelledRuns.add(group, job, { expiresMs: lastContactMs + job.leaseMs, freeKeySlot });
  }

  /** Frees the slots of cancelled jobs that their worker has ended, or is being told to end. */
  recordEnded(group: string, jobs: readonly Delivery[]): void {
    if (this.cancelledRuns.remove(group, jobs)) this.options.onAvailable();
  }

  /** Frees the slots of cancelled jobs whose workers have been silent for a whole lease. */
  check(): void {
    if (this.cancelledRuns.expire(this.nowMs)) this.options.onAvailable();
  }

  dueInMs(): number {
    return this.cancelledRuns.isEmpty ? Infinity : MIN_CHECK_INTERVAL_MS;
  }

  forget(group: string): void {
    this.forgetRate(group);
    this.cancelledRuns.forget(group);
  }

  stop(): void {
    for (const group of [...this.rates.keys()]) this.forgetRate(group);
  }

  private storedRate({ name, settings: { rateLimit, ratePeriodMs } }: WorkGroup): RateLimit {
    const { nowMs, options: { machine, level } } = this;
    // Without stored starts, the previous coordinator may just have spent all tokens.
    if (level() < STORED_STARTS_LEVEL) return new RateLimit(0, nowMs);
    const starts = machine.starts.of(name)
      .map(({ lastMs, count }) => ({ lastMs: monotonicTimeOf(this.options, lastMs), count }))
      .filter(({ lastMs }) => lastMs + ratePeriodMs > nowMs);
    const tokens = starts.reduce((left, { count }) => left - count, rateLimit);
    return RateLimit.after(starts, Math.max(0, tokens), nowMs);
  }

  private forgetRate(group: string): void {
    this.rates.delete(group);
    this.rateTimers.get(group)?.cancel();
    this.rateTimers.delete(group);
  }

  private freeSlots({ name, settings: { concurrency }, sharePartitions }: WorkGroup): number {
    if (concurrency === null) return Infinity;
    let running = this.uncommitted.get(name) ?? 0;
    running += this.cancelledRuns.count(name);
    for (const { table } of sharePartitions.values()) {
      const overdue = table.dueAt(classesOf("invisible"), this.options.logTimeMs()).count;
      running += table.count("leased") + table.count("invisible") - overdue;
    }
    this.wasAtConcurrencyLimit ||= running >= concurrency && concurrency > 0;
    return Math.max(0, concurrency - running);
  }

  private tokens({ name, settings }: WorkGroup): number {
    if (settings.rateLimit === 0) {
      if (this.rates.size > 0) this.forgetRate(name);
      return Infinity;
    }
    const { nowMs, options: { clock, onAvailable } } = this;
    if (!this.rates.has(name)) this.rates.set(name, new RateLimit(settings.rateLimit, nowMs));
    const rate = this.rates.get(name)!;
    const available = rate.available(settings, nowMs);
    if (available > 0) return available;
    this.rateTimers.get(name)?.cancel();
    const waitMs = Math.min(MAX_WAIT_MS, rate.waitMs(settings, nowMs));
    this.rateTimers.set(name, clock.after(waitMs, onAvailable));
    return 0;
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}

interface CancelledRun {
  /** The time at which the job's lease would have expired. */
  readonly expiresMs: number;
  readonly freeKeySlot: (() => void) | null;
}

/**
 * The running jobs that have been cancelled, until their workers learn of the cancellation. The
 * tables show such jobs as finished, but they still count towards the concurrency limit.
 */
class CancelledRuns {
  /** The runs by group and delivery. */
  private readonly groups = new Map<string, Map<string, CancelledRun>>();

  get isEmpty(): boolean {
    return this.groups.size === 0;
  }

  count(group: string): number {
    return this.groups.get(group)?.size ?? 0;
  }

  add(group: string, job: Delivery, run: CancelledRun): void {
    const runs = this.groups.get(group) ?? new Map<string, CancelledRun>();
    endRun(runs, keyOf(job));
    this.groups.set(group, runs.set(keyOf(job), run));
  }

  /** Removes jobs that their worker no longer runs. Returns whether any was tracked. */
  remove(group: string, jobs: readonly Delivery[]): boolean {
    const runs = this.groups.get(group);
    if (runs === undefined) return false;
    const removed = jobs.filter((job) => endRun(runs, keyOf(job)));
    if (runs.size === 0) this.forget(group);
    return removed.length > 0;
  }

  /** Removes the jobs whose leases have expired. Returns whether there were any. */
  expire(nowMs: number): boolean {
    let hasExpired = false;
    for (const [group, runs] of this.groups) {
      for (const [key, run] of runs) if (run.expiresMs <= nowMs) hasExpired = endRun(runs, key);
      if (runs.size === 0) this.forget(group);
    }
    return hasExpired;
  }

  forget(group: string): void {
    this.groups.delete(group);
  }
}

function endRun(runs: Map<string, CancelledRun>, key: string): boolean {
  runs.get(key)?.freeKeySlot?.();
  return runs.delete(key);
}

function keyOf({ sharePartition, offset, delivery }: Delivery): string {
  return `${sharePartition}/${offset}/${delivery}`;
}
