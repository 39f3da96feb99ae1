/**
 * This module finds jobs whose leases have expired and makes them available to other workers. That
 * includes orphans, which are leased jobs that are not assigned to any worker that this leader
 * knows. Leases are kept only in memory, so every leased job gets a new lease when the leader
 * changes. `orphan_waits.ts` keeps that from repeating for ever.
 *
 * `unreported.ts` decides whether such a job loses an attempt.
 *
 * A group's former lease length is the length that it had before the setting was shortened. Running
 * jobs may still have that length.
 */

import { cachedByVersion } from "../../../../base/collections/cached.ts";
import type { Delivery } from "../../../protocol/jobs/work.ts";
import type { JobChanges } from "../table/changes.ts";
import type { CoordinatorCommand } from "../../commands.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import { longestLeaseMs, type WorkGroup } from "../../machine.ts";
import type { PendingRequest } from "../requests/request_queues.ts";
import { OrphanWaits } from "./orphan_waits.ts";
import { endUnreported, type UnreportedEnd } from "./unreported.ts";
import type { Worker, Workers } from "../dispatch/workers.ts";

export interface LeaseExpiryOptions extends CoordinatorLeadership {
  readonly workers: Workers;
  /** Is called for a worker that loses jobs, because it may be unable to start further ones. */
  readonly onUnresponsive: (worker: Worker) => void;
  /** Returns the feature level of the coordinator partition. */
  readonly level: () => number;
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  /** The interval at which {@link LeaseExpiry.check} is called. */
  readonly checkIntervalMs: number;
}

/** If this many checks are missed, the process was paused or blocked. */
const MAX_MISSED_CHECKS = 4;
/** How often the coordinator checks whether a group's former lease length is still in use. */
const FORMER_LEASE_CHECK_MS = 1_000;
/** How often the leases of workers are checked while none of them holds a job. */
const IDLE_WORKER_CHECK_MS = 1_000;

export class LeaseExpiry {
  /**
   * For each group, the time since which it may have orphans, or null if it has none. A missing
   * entry stands for the start of this leadership.
   */
  private readonly orphans = new Map<string, number | null>();
  private readonly waits: OrphanWaits;
  private startedMs: number;
  private lastCheckMs: number;
  private hasExpired = false;
  private formerLeasesCheckedMs = -Infinity;
  private workersCheckedMs = -Infinity;
  /** A revision of the state machine at which no group could have orphans, or null. */
  private revisionWithoutOrphans: number | null = null;
  private readonly groupsWithFormerLease = cachedByVersion(
    () => this.options.machine.revision,
    () => this.options.machine.list().filter(({ formerLeaseMs }) => formerLeaseMs > 0),
  );

  constructor(private readonly options: LeaseExpiryOptions) {
    this.startedMs = this.lastCheckMs = options.clock.monotonicMs();
    this.waits = new OrphanWaits({
      ...options,
      orphans: () =>
        options.machine.list().values().filter((group) => this.orphansSinceMs(group) < Infinity)
          .flatMap((group) => this.orphansOf(group)),
      requeue: (group, orphan, changes) =>
        this.requeue(group, orphan, { cause: "orphan" }, changes),
    });
  }

  /**
   * Records that the result of a proposal is unknown. The jobs that the proposed entry delivered
   * may be orphans.
   */
  recordFailedProposal(): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const { name } of this.options.machine.list()) this.orphans.set(name, nowMs);
    this.revisionWithoutOrphans = null;
    this.waits.recordFailedProposal();
  }

  /** Call it when a group has been deleted. */
  forget(group: string): void {
    this.orphans.delete(group);
    this.revisionWithoutOrphans = null;
  }

  /** Records that checks were left out on purpose, so that the gap does not count as a stall. */
  endRest(): void {
    this.lastCheckMs = this.options.clock.monotonicMs();
  }

  /** Returns whether {@link collect} has anything to add. */
  check(): boolean {
    const nowMs = this.compensateForStall();
    this.lowerFormerLeases(nowMs);
    this.hasExpired ||= this.hasExpiredWorker(nowMs) || this.mayHaveExpiredOrphans(nowMs);
    return this.waits.check(nowMs) || this.hasExpired;
  }

  private hasExpiredWorker(nowMs: number): boolean {
    const { workers } = this.options;
    if (!workers.holdJobs && nowMs - this.workersCheckedMs < IDLE_WORKER_CHECK_MS) return false;
    this.workersCheckedMs = nowMs;
    return [...workers.all()].some((worker) => this.isExpired(worker, nowMs));
  }

  private mayHaveExpiredOrphans(nowMs: number): boolean {
    const { machine } = this.options;
    if (machine.revision === this.revisionWithoutOrphans) return false;
    const groups = machine.list().filter((group) => this.orphansSinceMs(group) < Infinity);
    if (groups.length === 0) this.revisionWithoutOrphans = machine.revision;
    return groups.some((group) => nowMs - this.orphansSinceMs(group) > longestLeaseMs(group));
  }

  /** Returns whether the worker's shortest lease has expired. */
  private isExpired({ group, lastContactMs, leaseMs }: Worker, nowMs: number): boolean {
    const settings = this.options.machine.group(group)?.settings;
    return nowMs - lastContactMs > (settings === undefined ? 0 : leaseMs ?? settings.leaseMs);
  }

  /**
   * Lowers a group's stored former lease length once no running job has a lease of that length, so
   * that the next coordinator need not wait that long.
   */
  private lowerFormerLeases(nowMs: number): void {
    if (nowMs - this.formerLeasesCheckedMs < FORMER_LEASE_CHECK_MS) return;
    this.formerLeasesCheckedMs = nowMs;
    const { workers, run } = this.options;
    for (const group of this.groupsWithFormerLease()) {
      const leaseMs = Math.max(group.settings.leaseMs, workers.longestLeaseMs(group.name));
      if (leaseMs >= group.formerLeaseMs) continue;
      // An orphan may still have the former lease length.
      if (this.orphansSinceMs(group) < Infinity && !this.orphansOf(group).next().done) continue;
      // If the entry is lost, the next check proposes it again.
      run({ kind: "lower_longest_lease", group: group.name, leaseMs }).catch(() => {});
    }
  }

  /** Adds the changes that return jobs with expired leases to the queue. */
  collect(changes: JobChanges, openRequests: () => readonly PendingRequest[]): void {
    this.collectExpired(changes);
    this.waits.collect(changes, openRequests);
  }

  private collectExpired(changes: JobChanges): void {
    if (!this.hasExpired) return;
    this.hasExpired = false;
    const { machine, workers, logger } = this.options;
    const nowMs = this.compensateForStall();
    for (const worker of [...workers.all()]) {
      if (!this.isExpired(worker, nowMs)) continue;
      const group = machine.group(worker.group);
      const expiredJobs = workers.expire(
        worker,
        group === undefined ? Infinity : nowMs - worker.lastContactMs,
      );
      if (expiredJobs.length === 0 || group === undefined) continue;
      logger.info("A worker's lease has expired, so its jobs will be redelivered", {
        group: worker.group,
        worker: worker.id,
        jobs: expiredJobs.length,
      });
      this.options.onUnresponsive(worker);
      for (const lease of expiredJobs) {
        this.requeue(group, lease, { cause: "expiry", lease }, changes);
      }
    }
    for (const group of machine.list()) this.collectOrphans(group, nowMs, changes);
  }

  /**
   * Returns the current time. If this process has stalled, it first extends all leases by the
   * length of the stall.
   */
  private compensateForStall(): number {
    const { clock, workers, checkIntervalMs } = this.options;
    const nowMs = clock.monotonicMs();
    const stalledMs = nowMs - this.lastCheckMs - checkIntervalMs;
    this.lastCheckMs = nowMs;
    if (stalledMs < MAX_MISSED_CHECKS * checkIntervalMs) return nowMs;
    const extend = (sinceMs: number) => Math.min(nowMs, sinceMs + stalledMs);
    for (const worker of workers.all()) worker.lastContactMs = extend(worker.lastContactMs);
    for (const [group, sinceMs] of this.orphans) {
      if (sinceMs !== null) this.orphans.set(group, extend(sinceMs));
    }
    this.startedMs = extend(this.startedMs);
    return nowMs;
  }

  private orphansSinceMs({ name }: WorkGroup): number {
    const recorded = this.orphans.get(name);
    return recorded === undefined ? this.startedMs : recorded ?? Infinity;
  }

  /**
   * Requeues the orphans of a group. It first waits for the group's longest lease to pass since
   * this leadership began or a proposal failed.
   */
  private collectOrphans(group: WorkGroup, nowMs: number, changes: JobChanges): void {
    if (nowMs - this.orphansSinceMs(group) <= longestLeaseMs(group)) return;
    this.orphans.set(group.name, null);
    for (const orphan of this.orphansOf(group)) {
      this.requeue(group, orphan, { cause: "orphan" }, changes);
    }
  }

  private *orphansOf(
    group: WorkGroup,
  ): Generator<Delivery, void, void> {
    for (const { number: sharePartition, table } of group.sharePartitions.values()) {
      for (const { from, to, deliveryId: delivery } of table.listIn(["leased"])) {
        for (let offset = from; offset < to; offset += 1) {
          if (!this.options.workers.isLeased({ sharePartition, offset })) {
            yield { sharePartition, offset, delivery };
          }
        }
      }
    }
  }

  private requeue(
    { settings }: WorkGroup,
    address: Pick<Delivery, "sharePartition" | "offset">,
    end: UnreportedEnd,
    changes: JobChanges,
  ): void {
    const { machine, level, logTimeMs } = this.options;
    const job = machine.sharePartition(address.sharePartition)?.table.at(address.offset);
    if (job?.state !== "leased") return;
    endUnreported(address, job, end, { settings, level: level(), nowMs: logTimeMs(), changes });
  }
}
