/**
 * This module delays the commits of one transaction coordinator while a backup records its cut,
 * which is the set of end offsets up to which the backup will copy messages. The backup acquires a
 * lease at each coordinator, and commits wait while a lease exists. While the backup has all these
 * leases, every transaction is committed either in all of the partitions that it writes to (its
 * participants) or in none. Leases are kept in the leader's memory, and end with its term or when
 * they expire.
 */

import { ChangeNotifier } from "../../../base/change_notifier.ts";
import { sleep } from "../../../base/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { type CoordinatorLeadership, replicate } from "../leadership.ts";

/** How long a request waits before it fails with a retryable error. */
const WAIT_MS = 1_000;
const POLL_MS = 5;

interface Lease {
  /**
   * The identifier of the lease. A lease that is acquired again after it expired gets a new token.
   */
  readonly token: string;
  readonly untilMs: number;
}

export class CommitBarrier {
  /** The leases, keyed by backup id. */
  private readonly leases = new Map<string, Lease>();
  private readonly releases: ChangeNotifier;
  private leasesGranted = 0;
  private commitsInFlight = 0;
  /** True if a commit failed in a way that may have left its entry in the log. */
  private isInDoubt = false;

  /**
   * `isDelivered` returns whether all participants have acknowledged the decision at a log index
   * for a transactional id.
   */
  constructor(
    private readonly leadership: CoordinatorLeadership,
    private readonly isDelivered: (id: string, index: number) => boolean,
  ) {
    this.releases = new ChangeNotifier(leadership.clock);
  }

  /** Runs `commit` once no backup holds a lease. Throws `unavailable` if that takes too long. */
  async runCommit<T>(commit: () => Promise<T>): Promise<T> {
    if (this.hasLease()) await this.releases.wait(() => !this.hasLease(), WAIT_MS);
    if (this.hasLease()) {
      const reason = "a running backup has paused commits for a few seconds";
      throw new TrilogError("unavailable", `Cannot commit transaction: ${reason}`);
    }
    this.commitsInFlight += 1;
    try {
      return await commit();
    } catch (thrown) {
      this.isInDoubt ||= !(thrown instanceof TrilogError) || thrown.outcomeUnknown;
      throw thrown;
    } finally {
      this.commitsInFlight -= 1;
    }
  }

  /**
   * Acquires a lease, and returns its token once all earlier commits have reached their
   * participants. Throws `unavailable` if that takes too long. The lease stays in effect after that
   * error, so a retry continues to wait.
   */
  async acquireLease(backupId: string, leaseMs: number): Promise<string> {
    const { clock, term } = this.leadership;
    this.dropExpired();
    const nowMs = clock.monotonicMs();
    const lease = this.leases.get(backupId) ??
      { token: `${term}.${++this.leasesGranted}`, untilMs: nowMs + leaseMs };
    this.leases.set(backupId, lease);
    while (!await this.isDrained()) {
      if (clock.monotonicMs() - nowMs >= WAIT_MS) {
        const reason = "a committed transaction has not reached all of its partitions yet";
        throw new TrilogError(
          "unavailable",
          `Cannot take a consistent snapshot for a backup: ${reason}`,
        );
      }
      await sleep(clock, POLL_MS);
    }
    return lease.token;
  }

  /** Releases a lease and returns its token, or null if the lease had expired or never existed. */
  release(backupId: string): string | null {
    this.dropExpired();
    const token = this.leases.get(backupId)?.token ?? null;
    this.leases.delete(backupId);
    this.releases.notify();
    return token;
  }

  private async isDrained(): Promise<boolean> {
    if (this.commitsInFlight > 0) return false;
    if (this.isInDoubt) {
      // Replicate a no-op. Once it is applied, all earlier entries have been applied too.
      const deposedMessage =
        "Cannot take a consistent snapshot for a backup: another broker is the coordinator now";
      await replicate(this.leadership, { kind: "forget", raftGroupIds: [] }, deposedMessage);
      this.isInDoubt = false;
    }
    return this.leadership.machine.transactions.unfinished.every(({ id, state, ended }) =>
      state !== "ended" || !ended!.commit || this.isDelivered(id, ended!.decision.index)
    );
  }

  private hasLease(): boolean {
    this.dropExpired();
    return this.leases.size > 0;
  }

  private dropExpired(): void {
    const nowMs = this.leadership.clock.monotonicMs();
    for (const [id, { untilMs }] of this.leases) if (untilMs <= nowMs) this.leases.delete(id);
  }
}
