/**
 * Delays the commits of one transaction coordinator while a backup takes its cut. While all
 * coordinators hold a lease, every transaction is either committed at all of its participants or at
 * none. Leases live in the leader's memory: they end with its term, or when they expire.
 */

import { Changes } from "../../base/changes.ts";
import { sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { type HomeLeadership, replicate } from "./leadership.ts";

/** How long a request waits before its caller is told to retry. */
const WAIT_MS = 1_000;
const POLL_MS = 5;

interface Lease {
  /** A lease that is taken again after it expired gets another token. */
  readonly token: string;
  readonly untilMs: number;
}

export class CommitBarrier {
  /** By backup id. */
  private readonly leases = new Map<string, Lease>();
  private readonly releases: Changes;
  private granted = 0;
  private commitsInFlight = 0;
  /** True if a commit failed in a way that may have left its entry in the log. */
  private isInDoubt = false;

  /** `isDelivered`: whether all participants have the decision that this entry made for an id. */
  constructor(
    private readonly leadership: HomeLeadership,
    private readonly isDelivered: (id: string, index: number) => boolean,
  ) {
    this.releases = new Changes(leadership.clock);
  }

  /** Runs `commit` once no backup holds a lease. Throws `unavailable` if that takes too long. */
  async pass<T>(commit: () => Promise<T>): Promise<T> {
    if (this.isRaised()) await this.releases.wait(() => !this.isRaised(), WAIT_MS);
    if (this.isRaised()) {
      const reason = "a backup delays commits for a few seconds";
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
   * Takes a lease, and returns its token once all earlier commits have reached their participants.
   * Throws `unavailable` if they have not yet; the lease stays, and a retry continues to wait.
   */
  async raise(backupId: string, leaseMs: number): Promise<string> {
    const { clock, term } = this.leadership;
    this.dropExpired();
    const nowMs = clock.monotonicMs();
    const lease = this.leases.get(backupId) ??
      { token: `${term}.${++this.granted}`, untilMs: nowMs + leaseMs };
    this.leases.set(backupId, lease);
    while (!await this.isDrained()) {
      if (clock.monotonicMs() - nowMs >= WAIT_MS) {
        const reason = "a committed transaction has not reached all of its partitions yet";
        throw new TrilogError("unavailable", `Cannot take the cut of a backup: ${reason}`);
      }
      await sleep(clock, POLL_MS);
    }
    return lease.token;
  }

  /** Releases a lease, and returns its token; null if it had expired or never existed. */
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
      // Once this entry, which changes nothing, is applied, so are all entries before it.
      const deposed = "Cannot take the cut of a backup: another broker is the coordinator now";
      await replicate(this.leadership, { kind: "forget", groupIds: [] }, deposed);
      this.isInDoubt = false;
    }
    return this.leadership.machine.transactions.unfinished.every(({ id, state, ended }) =>
      state !== "ended" || !ended!.commit || this.isDelivered(id, ended!.decision.index)
    );
  }

  private isRaised(): boolean {
    this.dropExpired();
    return this.leases.size > 0;
  }

  private dropExpired(): void {
    const nowMs = this.leadership.clock.monotonicMs();
    for (const [id, { untilMs }] of this.leases) if (untilMs <= nowMs) this.leases.delete(id);
  }
}
