/**
 * This module delays the commits of one transaction coordinator while a backup records its cut,
 * which is the set of end offsets up to which the backup will copy messages. The backup acquires a
 * lease at each coordinator, and commits wait while a lease exists. While the backup has all these
 * leases, every transaction is committed either in all of the partitions that it writes to (its
 * participants) or in none.
 */

import { sleep } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { LeaseTerms } from "../../protocol/backups/backups.ts";
import { BackupLeases } from "../backup_leases.ts";
import { type CoordinatorLeadership, replicate } from "../leadership.ts";

/** How long a request for a lease waits before it fails with a retryable error. */
const WAIT_MS = 1_000;
const POLL_MS = 5;

type RaftGroupIds = ReadonlySet<string>;

export class CommitBarrier {
  /** The leases, keyed by backup id. */
  readonly leases: BackupLeases;
  private commitsInFlight = 0;
  /** True if a commit failed in a way that may have left its entry in the log. */
  private isInDoubt = false;

  /**
   * `isDelivered` returns whether all participants have acknowledged the decision at a log index
   * for a transactional id, apart from those whose Raft group ids are `omitted`.
   */
  constructor(
    private readonly leadership: CoordinatorLeadership,
    private readonly isDelivered: (id: string, index: number, omitted: RaftGroupIds) => boolean,
  ) {
    this.leases = new BackupLeases(leadership);
  }

  /** Runs `commit` once no backup holds a lease. */
  runCommit<T>(commit: () => Promise<T>): Promise<T> {
    return this.leases.whenResumed(() => this.track(commit));
  }

  private async track<T>(commit: () => Promise<T>): Promise<T> {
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
   * participants, apart from the `omitted` ones. Throws `unavailable` if that takes too long. The
   * lease stays in effect after that error, so a retry continues to wait.
   */
  async acquireLease(backupId: string, terms: LeaseTerms, omitted: RaftGroupIds): Promise<string> {
    const { clock } = this.leadership;
    const nowMs = clock.monotonicMs();
    const lease = this.leases.acquire(backupId, terms);
    while (!await this.isDrained(omitted)) {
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

  private async isDrained(omitted: RaftGroupIds): Promise<boolean> {
    if (this.commitsInFlight > 0) return false;
    if (this.isInDoubt) {
      // Replicate a no-op. Once it is applied, all earlier entries have been applied too.
      const deposedMessage =
        "Cannot take a consistent snapshot for a backup: another broker is the coordinator now";
      await replicate(this.leadership, { kind: "forget", raftGroupIds: [] }, deposedMessage);
      this.isInDoubt = false;
    }
    return this.leadership.machine.transactions.unfinished.every(({ id, state, ended }) =>
      state !== "ended" || !ended!.commit || this.isDelivered(id, ended!.decision.index, omitted)
    );
  }
}
