/**
 * This module holds the leases under which backups pause a part of a coordinator while they take
 * their cut, and the requests that wait meanwhile. Both exist only in the leader's memory.
 *
 * A lease ends early once a request has waited for it too long. The application is therefore never
 * delayed by a backup that is slow or dead. That backup loses its cut instead.
 */

import type { Timer } from "../base/time/clock.ts";
import type { MonotonicMs } from "../base/time/time_kinds.ts";
import {
  BACKUP_DELAY_MS,
  type LeaseTerms,
  MAX_BACKUP_LEASE_MS,
} from "../protocol/backups/backups.ts";
import type { CoordinatorLeadership } from "./leadership.ts";

export interface BackupLease {
  /** A lease that is acquired again after it has ended gets a new token. */
  readonly token: string;
}

interface ActiveLease extends BackupLease {
  readonly untilMs: MonotonicMs;
  readonly maxDelayMs: number;
  timer: Timer | null;
}

export class BackupLeases {
  private readonly leases = new Map<string, ActiveLease>();
  /** The requests that wait, oldest first. It is empty whenever there is no lease. */
  private readonly waiting: { readonly sinceMs: MonotonicMs; proceed(): void }[] = [];
  private leasesGranted = 0;

  constructor(
    private readonly options: Pick<CoordinatorLeadership, "clock" | "term" | "afterBackupDelay">,
  ) {}

  get isPaused(): boolean {
    return this.leases.size > 0;
  }

  get(id: string): BackupLease | undefined {
    return this.leases.get(id);
  }

  /** Grants a lease. A repeated request does not extend it. */
  acquire(id: string, { leaseMs, maxDelayMs }: LeaseTerms): BackupLease {
    const { clock, term } = this.options;
    const lease = this.leases.getOrInsertComputed(id, () => ({
      token: `${term}.${++this.leasesGranted}`,
      untilMs: clock.monotonicMs() + Math.min(leaseMs, MAX_BACKUP_LEASE_MS),
      maxDelayMs: maxDelayMs ?? BACKUP_DELAY_MS,
      timer: null,
    }));
    this.scheduleExpiry(id, lease);
    return lease;
  }

  /** Ends a lease and returns its token, or null if it had already ended or never existed. */
  release(id: string): string | null {
    const lease = this.leases.get(id);
    if (lease === undefined) return null;
    lease.timer?.cancel();
    this.leases.delete(id);
    if (this.isPaused) return lease.token;
    const { clock, afterBackupDelay } = this.options;
    for (const { sinceMs, proceed } of this.waiting.splice(0)) {
      afterBackupDelay?.(clock.monotonicMs() - sinceMs);
      proceed();
    }
    return lease.token;
  }

  /**
   * Calls `run` as soon as there is no lease. The call is made synchronously when the last lease
   * ends, so the next lease cannot delay the same request again.
   */
  whenResumed<T>(run: () => T | Promise<T>): Promise<T> {
    if (!this.isPaused) return Promise.try(run);
    return new Promise((resolve) => {
      const sinceMs = this.options.clock.monotonicMs();
      const count = this.waiting.push({ sinceMs, proceed: () => resolve(Promise.try(run)) });
      if (count === 1) this.leases.forEach((lease, id) => this.scheduleExpiry(id, lease));
    });
  }

  stop(): void {
    for (const id of [...this.leases.keys()]) this.release(id);
  }

  private scheduleExpiry(id: string, lease: ActiveLease): void {
    const { clock } = this.options;
    const waitingSinceMs = this.waiting.at(0)?.sinceMs ?? Infinity;
    const endMs = Math.min(lease.untilMs, waitingSinceMs + lease.maxDelayMs);
    lease.timer?.cancel();
    lease.timer = clock.after(Math.max(0, endMs - clock.monotonicMs()), () => this.release(id));
  }
}
