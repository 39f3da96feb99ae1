/**
 * A snapshot is due at the same entry on every member. If it blocks the process, the members take turns,
 * so that a majority keeps working. ./DESIGN.md gives the rules.
 */

import { TrilogError } from "../../base/errors.ts";
import { metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { Node } from "../../consensus/node/node.ts";
import type { Index } from "../../consensus/raft/types.ts";
import { tryWrite } from "../../consensus/storage/disks/disk.ts";
import type { MachineAdapter } from "./adapter.ts";
import { TurnService } from "./turn_service.ts";
import { reasonOf } from "./user_machine.ts";

export interface SnapshotSchedulerOptions {
  readonly node: Node;
  readonly adapter: MachineAdapter;
  readonly electionTimeoutMs: number;
  /** Throws once the member has begun to stop. */
  readonly requireRunning: () => void;
  readonly onFatal: (thrown: unknown) => void;
}

/** With fewer voters, no majority remains while one of them is blocked. */
const MIN_VOTERS_FOR_TURNS = 3;
/** How long a snapshot waits for a leader and for all voters. One that a user has requested waits less. */
const PATIENCE_MS = { automatic: 60_000, requested: 2_000, last: 500 } as const;
/** How long a stop waits for the turns of others. Supervisors commonly kill after ten seconds. */
const MAX_STOP_WAIT_MS = 5_000;
const ASK_INTERVAL_MS = 50;
/** A member repeats its release this often, because its connections may have timed out meanwhile. */
const MAX_RELEASES = 40;
const POLL_MS = 10;
const TRANSFER_MS = 1_000;
/** How long a former leader waits for its successor, whose election may need its vote. */
const SUCCESSOR_MS = 200;

export class SnapshotScheduler {
  private readonly clock: Clock;
  private readonly turns: TurnService;
  /** The patience of the snapshot that waits for its turn, or null if none waits. */
  private patienceMs: number | null = null;
  private isTakingTurn = false;
  private isStopped = false;
  private hasLastTurn = false;
  /** The last entry before the segment that the latest snapshot has started. */
  private rolledAfter: Index = 0;

  constructor(private readonly options: SnapshotSchedulerOptions) {
    this.clock = options.node.process.options.clock;
    this.turns = new TurnService(options.node, options.electionTimeoutMs / 2);
  }

  private get replica(): Replica {
    return this.options.node.replica!;
  }

  private get needsTurn(): boolean {
    const { voters } = this.replica.raft.membership;
    return this.options.adapter.blocksForSnapshots && voters.length >= MIN_VOTERS_FOR_TURNS &&
      voters.includes(this.options.node.process.directory.replicaId);
  }

  /** Is called when a snapshot is due after the entry `index`. Returns whether it must not begin now. */
  defers(index: Index): boolean {
    // After a failure, the segment that the attempt has started would cause the next attempt at once.
    if (index <= this.rolledAfter) return true;
    if (!this.needsTurn) return false;
    this.requestTurn(PATIENCE_MS.automatic);
    return true;
  }

  /** Resolves when a stored snapshot covers the last applied entry, and rejects if an attempt fails. */
  async coverApplied(endMs: number): Promise<void> {
    const { checkpoints, appliedIndex } = this.replica;
    const { count } = checkpoints.failures;
    while (!checkpoints.list().some(({ last }) => last.index >= appliedIndex)) {
      if (checkpoints.failures.count > count) throw checkpoints.failures.last;
      if (this.clock.monotonicMs() >= endMs) {
        const reason = "it was not stored and confirmed by a majority in time";
        const advice = "Check the other members and the free disk space, or raise timeoutMs";
        throw new TrilogError("unavailable", `Cannot take a snapshot: ${reason}. ${advice}`);
      }
      if (!checkpoints.isBusy) this.requestTurn(PATIENCE_MS.requested);
      await sleep(this.clock, POLL_MS);
      this.options.requireRunning();
    }
  }

  /** Resolves when a stopping member may take its last snapshot, for which it gives up leading. */
  async beginLastTurn(): Promise<void> {
    const endMs = this.clock.monotonicMs() + MAX_STOP_WAIT_MS;
    // A leader waits first, because it might otherwise choose a blocked member as its successor.
    this.hasLastTurn = await this.waitForLastTurn(endMs);
    if (!this.replica.isLeader) return;
    await this.transferLeadership();
    // The successor begins with an empty queue.
    if (this.hasLastTurn) this.hasLastTurn = await this.waitForLastTurn(endMs);
  }

  async endLastTurn(): Promise<void> {
    if (this.hasLastTurn) await this.turns.release(true);
  }

  /** Resolves with false if the stop proceeds without a turn. */
  private async waitForLastTurn(endMs: number): Promise<boolean> {
    const { clock, turns } = this;
    for (let sinceMs = clock.monotonicMs(); this.needsTurn; await sleep(clock, ASK_INTERVAL_MS)) {
      const outcome = await turns.ask(true);
      if (outcome === "queued") sinceMs = clock.monotonicMs();
      else if (outcome !== "unhealthy") return outcome === "granted";
      if (clock.monotonicMs() >= Math.min(endMs, sinceMs + PATIENCE_MS.last)) break;
    }
    return false;
  }

  /** Transfers the leadership, if this member has it, so that a blocking snapshot delays no other. */
  private async transferLeadership(): Promise<void> {
    const { clock, replica } = this;
    if (!replica.isLeader) return;
    await this.options.node.process.transferLeaderships(TRANSFER_MS);
    const endMs = clock.monotonicMs() + SUCCESSOR_MS;
    while (replica.raft.leader === null && clock.monotonicMs() < endMs) await sleep(clock, POLL_MS);
  }

  /** Closes the frozen view of a snapshot that has failed or was cancelled. Call it periodically. */
  releaseUnusedView(): void {
    const { node, adapter } = this.options;
    if (node.replica?.checkpoints.isBusy) return;
    try {
      adapter.releaseFrozenView();
    } catch (thrown) {
      const reason = reasonOf(thrown);
      node.process.options.logger.error("a frozen view could not be released", { reason });
    }
  }

  /** Gives up the snapshot that waits for its turn. */
  stop(): void {
    this.isStopped = true;
  }

  metricFamily(): MetricFamily {
    const count = this.options.node.replica?.checkpoints.failures.count ?? 0;
    return metric("trilog_snapshot_failures_total", count);
  }

  private requestTurn(patienceMs: number): void {
    this.patienceMs = Math.min(this.patienceMs ?? Infinity, patienceMs);
    if (this.isTakingTurn) return;
    this.isTakingTurn = true;
    this.takeTurns().catch(this.options.onFatal);
  }

  private async takeTurns(): Promise<void> {
    // The caller may be in the middle of a turn of Raft.
    await sleep(this.clock, 0);
    while (this.patienceMs !== null && !this.isStopped) {
      const isGranted = await this.waitForTurn();
      if (this.isStopped) return;
      this.patienceMs = null;
      this.begin();
      if (isGranted) await this.release();
    }
    this.isTakingTurn = false;
  }

  /** Resolves with false if the snapshot begins without a turn. */
  private async waitForTurn(): Promise<boolean> {
    const { clock, turns, options: { node, electionTimeoutMs } } = this;
    let hasTransferred = false;
    for (let sinceMs = clock.monotonicMs(); !this.isStopped && this.needsTurn;) {
      const outcome = await turns.ask();
      if (outcome === "granted") {
        const isLong = turns.lastBlockedMs >= electionTimeoutMs / 2;
        if (!this.replica.isLeader || !isLong || hasTransferred) return true;
        hasTransferred = true;
        await this.transferLeadership();
      } else if (outcome !== "queued" && clock.monotonicMs() - sinceMs >= this.patienceMs!) {
        node.process.options.logger.warn(
          "taking a snapshot out of turn, because the leader or another voter does not respond",
        );
        return false;
      }
      if (outcome === "granted" || outcome === "queued") sinceMs = clock.monotonicMs();
      await sleep(clock, ASK_INTERVAL_MS);
    }
    return false;
  }

  /** Also starts a segment, because only whole segments are trimmed and count towards the next snapshot. */
  private begin(): void {
    const { clock, replica, replica: { checkpoints, store } } = this;
    if (checkpoints.isBusy) return;
    const [startMs, { count }] = [clock.monotonicMs(), checkpoints.failures];
    replica.checkpointNow();
    if (!checkpoints.isBusy && checkpoints.failures.count === count) return;
    this.turns.lastBlockedMs = Math.round(clock.monotonicMs() - startMs);
    this.rolledAfter = store.lastIndex();
    if (store.segmentStarts().at(-1)!.first <= this.rolledAfter) tryWrite(() => store.roll());
  }

  private async release(): Promise<void> {
    for (let count = 0; count < MAX_RELEASES && !this.isStopped; count += 1) {
      if (await this.turns.release() !== null) return;
      await sleep(this.clock, ASK_INTERVAL_MS);
    }
  }
}
