/**
 * This module decides which follower of each busy group receives its entries in batches.
 *
 * A leader and one follower form a majority of three. That "immediate" follower receives every
 * entry at once. The other, "deferred" follower receives one batch in each interval, which spares
 * its process most of its reads, writes and syncs. All groups of a process choose by the same
 * measurements and send their batches at the same time, so that the batches share one sync.
 *
 * If an acknowledgement of the immediate follower is overdue, the deferred follower receives its
 * entries at once, and the two exchange their roles.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";
import type { Raft } from "../raft/raft.ts";
import type { Input, ReplicaId } from "../raft/types.ts";

/** The longest time between two batches. */
const BATCH_INTERVAL_MS = 25;
/** The time between two checks for overdue acknowledgements. */
const CHECK_INTERVAL_MS = 4;
/** A timer may fire this late. */
const TIMER_SLACK_MS = 1;
/**
 * An acknowledgement is overdue after `OVERDUE_FACTOR` times the usual delay of the faster follower,
 * but not before `MIN_OVERDUE_MS`.
 */
const MIN_OVERDUE_MS = 2;
const OVERDUE_FACTOR = 2;
/**
 * A follower counts as slower than the other if its delay exceeds the other's by this factor and
 * this margin. Smaller differences are noise.
 */
const SLOWER_FACTOR = 1.25;
const SLOWER_MARGIN_MS = 0.5;
/** The weight of the latest delay in the moving average. */
const LATEST_WEIGHT = 0.25;
/** The cap on a single delay in the average, so that a follower recovers soon after a pause. */
const MAX_COUNTED_DELAY_MS = 200;

/** The part of a replica that batching needs. */
export interface BatchingLeader {
  readonly raft: Raft;
  step(input: Input): void;
}

export class FollowerBatcher {
  /** The leaders that defer a follower, each with its immediate follower. */
  private readonly deferring = new Map<BatchingLeader, ReplicaId>();
  /** The moving average of the time that each peer takes to acknowledge entries. */
  private readonly delaysMs = new Map<ReplicaId, number>();
  private readonly intervalMs: number;
  private lastProposalMs = -Infinity;
  private batchDueMs = Infinity;
  private timer: Timer | null = null;
  /** Whether the timer waits for the batch, because no acknowledgement was pending at the last check. */
  private awaitsBatch = false;

  constructor(
    private readonly self: ReplicaId,
    private readonly clock: Clock,
    heartbeatMs: number,
  ) {
    // A busy leader's entries replace its heartbeats, so they must not be later than those.
    this.intervalMs = Math.min(BATCH_INTERVAL_MS, heartbeatMs / 2);
  }

  /**
   * Starts a deferral if proposals arrive often enough to form batches. Call it before each
   * proposal.
   */
  beforeProposal(leader: BatchingLeader, nowMs: number): void {
    const isBusy = nowMs - this.lastProposalMs < this.intervalMs / 2;
    this.lastProposalMs = nowMs;
    if (this.awaitsBatch && this.batchDueMs - nowMs > CHECK_INTERVAL_MS) this.scheduleCheck();
    const { role, deferredFollower, membership: { voters } } = leader.raft;
    if (!isBusy || role !== "leader" || deferredFollower !== null) return;
    if (voters.length !== 3 || !voters.includes(this.self)) return;
    const [immediate, deferred] = this.rank(voters);
    leader.step({ kind: "defer_follower", follower: deferred });
    this.deferring.set(leader, immediate);
    if (this.timer !== null) return;
    this.batchDueMs = nowMs + this.intervalMs;
    this.scheduleCheck();
  }

  /** Forgets a replica that was closed. */
  forget(leader: BatchingLeader): void {
    this.deferring.delete(leader);
    if (this.deferring.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
    this.awaitsBatch = false;
  }

  /**
   * Returns the immediate and the deferred follower. Unless it is slower, the immediate follower is
   * the one whose id follows this process's in cyclic order, so that each of three processes is the
   * immediate follower of one other.
   */
  private rank(voters: readonly ReplicaId[]): [immediate: ReplicaId, deferred: ReplicaId] {
    const sorted = voters.toSorted();
    const position = sorted.indexOf(this.self);
    const [next, other] = [sorted[(position + 1) % 3], sorted[(position + 2) % 3]];
    const isSlower = this.delayMs(next) > this.delayMs(other) * SLOWER_FACTOR + SLOWER_MARGIN_MS;
    return isSlower ? [other, next] : [next, other];
  }

  private scheduleCheck(awaitsBatch = false): void {
    this.timer?.cancel();
    this.awaitsBatch = awaitsBatch;
    const delayMs = awaitsBatch
      ? this.batchDueMs - this.clock.monotonicMs() - TIMER_SLACK_MS
      : Math.min(CHECK_INTERVAL_MS, this.intervalMs);
    this.timer = this.clock.after(delayMs, () => this.check());
  }

  /** Ends the deferrals whose batch is due or whose immediate follower is overdue. */
  private check(): void {
    this.timer = null;
    this.awaitsBatch = false;
    const nowMs = this.clock.monotonicMs();
    // The batch is sent now if the next check would be too late for it.
    const isBatchDue = nowMs + CHECK_INTERVAL_MS > this.batchDueMs;
    for (const [leader, immediate] of this.deferring) {
      const deferred = leader.raft.deferredFollower;
      if (deferred !== null) {
        const isOverdue = this.detectOverdue(leader.raft, immediate, deferred, nowMs);
        if (!isOverdue && !isBatchDue) continue;
        if (!isOverdue) this.measure(leader.raft, immediate, nowMs);
        this.measure(leader.raft, deferred, nowMs);
        leader.step({ kind: "defer_follower", follower: null });
      }
      this.deferring.delete(leader);
    }
    if (this.deferring.size === 0) return;
    const isPending = this.deferring.entries().some(
      ([{ raft }, immediate]) => raft.unacknowledgedSinceMs(immediate) !== null,
    );
    // While proposals keep arriving, a long timer would only be cancelled again.
    this.scheduleCheck(!isPending && nowMs - this.lastProposalMs > CHECK_INTERVAL_MS / 2);
  }

  /**
   * Returns whether an acknowledgement of the immediate follower is overdue. If it is, the time
   * that it has taken so far replaces that follower's average, so that the next choice avoids it.
   */
  private detectOverdue(
    raft: Raft,
    immediate: ReplicaId,
    deferred: ReplicaId,
    nowMs: number,
  ): boolean {
    const waitedMs = waitedForAckMs(raft, immediate, nowMs);
    const usualMs = Math.min(this.delayMs(immediate), this.delayMs(deferred));
    if (waitedMs <= Math.max(MIN_OVERDUE_MS, OVERDUE_FACTOR * usualMs)) return false;
    this.delaysMs.set(immediate, Math.max(this.delayMs(immediate), waitedMs));
    return true;
  }

  private measure(raft: Raft, follower: ReplicaId, nowMs: number): void {
    const lastMs = Math.min(raft.lastAckDelayMs(follower), MAX_COUNTED_DELAY_MS);
    const latestMs = Math.max(lastMs, waitedForAckMs(raft, follower, nowMs));
    const averageMs = this.delaysMs.get(follower) ?? latestMs;
    this.delaysMs.set(follower, averageMs + (latestMs - averageMs) * LATEST_WEIGHT);
  }

  private delayMs(follower: ReplicaId): number {
    return this.delaysMs.get(follower) ?? 0;
  }
}

/** Returns the time for which a leader has waited for a follower's next acknowledgement. */
function waitedForAckMs(raft: Raft, follower: ReplicaId, nowMs: number): number {
  return Math.min(nowMs - (raft.unacknowledgedSinceMs(follower) ?? nowMs), MAX_COUNTED_DELAY_MS);
}
