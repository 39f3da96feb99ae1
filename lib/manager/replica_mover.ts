/**
 * This module starts replica moves on the leader of the managers, both automatically and when an
 * operator requests a rebalance. `./metadata/move_planner.ts` plans the moves.
 */

import { BackgroundTasks } from "../base/async/background_tasks.ts";
import { RunningTime } from "../base/time/running_time.ts";
import type { RebalanceResponse } from "../protocol/mod.ts";
import { applyPlannedMoves, type PlannedMove } from "./metadata/moves.ts";
import { PendingCopies } from "./metadata/copy_room.ts";
import type { Heartbeats } from "./metadata/heartbeats.ts";
import type { ServiceContext } from "./leadership.ts";
import {
  copyBytes,
  movingPartitions,
  planMoves,
  type Rebalancing,
} from "./metadata/move_planner.ts";

export interface ReplicaMoveSettings {
  /**
   * The time in milliseconds for which a broker must be dead before its replicas are rebuilt on
   * other brokers. A new leader restarts the count.
   */
  readonly replaceAfterMs: number;
  readonly rebalancing: Exclude<Rebalancing, "all">;
}

export interface ReplicaMoverOptions extends ServiceContext {
  readonly settings: ReplicaMoveSettings;
  /** The source of the sizes of partitions and disks. */
  readonly heartbeats: Pick<Heartbeats, "disk" | "led">;
}

/**
 * The maximum number of partitions that move at the same time. Each move copies a log over the
 * network.
 */
const MAX_CONCURRENT_MOVES = 4;
/**
 * The rate and the burst size of the token bucket that limits how fast under-replicated partitions
 * get new replicas.
 */
const COPY_BYTES_PER_MS = 64 * 2 ** 10;
const COPY_BURST_BYTES = 256 * 2 ** 20;
/** An operator's request to rebalance stays in effect for this long after it was last sent. */
const REBALANCE_REQUEST_MS = 5_000;
/**
 * The delay between two planning runs, per thousand partitions in the cluster. There is no delay
 * within `RECENT_MOVE_MS` of a move.
 */
const DELAY_PER_THOUSAND_MS = 500;
const RECENT_MOVE_MS = 60_000;

export class ReplicaMover {
  /**
   * The time at which each dead broker was first seen dead during this leadership. It is measured
   * with `RunningTime`, which excludes pauses of this process.
   */
  private readonly deadSinceMs = new Map<string, number>();
  private readonly runningTime: RunningTime;
  private rebalanceUntilMs = -Infinity;
  private readonly moveTasks: BackgroundTasks;
  private readonly copies: PendingCopies;
  private lastPlanMs = -Infinity;
  private lastMoveMs = -Infinity;
  /** A revision of the metadata that needs no move at its level however much time passes. */
  private settled: { readonly revision: number; readonly level: number } | null = null;
  /**
   * The token bucket for new replicas, and the time of its last update. The bucket's balance is
   * negative after a large partition has started copying.
   */
  private copyBudget = { bytes: COPY_BURST_BYTES, atMs: 0 };

  constructor(private readonly options: ReplicaMoverOptions) {
    this.runningTime = new RunningTime(options.clock);
    this.moveTasks = new BackgroundTasks(options.logger, "cannot move replicas");
    this.copies = new PendingCopies(options.heartbeats);
    options.leadership.onChange(() => {
      this.copies.clear();
      this.deadSinceMs.clear();
      this.rebalanceUntilMs = -Infinity;
    });
  }

  /** Starts the moves that are due. Call it regularly while this manager is the leader. */
  check(term: number): void {
    this.trackDeadBrokers();
    const nowMs = this.options.clock.monotonicMs();
    if (this.moveTasks.isBusy() || nowMs - this.lastPlanMs < this.planDelayMs(nowMs)) return;
    const { machine: { revision }, leadership: { level } } = this.options;
    const isRequested = nowMs < this.rebalanceUntilMs;
    if (revision === this.settled?.revision && level === this.settled.level && !isRequested) return;
    this.lastPlanMs = nowMs;
    const { moves, hasPostponed } = this.plan(MAX_CONCURRENT_MOVES);
    if (hasPostponed) this.options.marks?.reach("move_postponed");
    // Disks fill up and become free without a change of the metadata.
    const dependsOnTime = isRequested || this.deadSinceMs.size > 0 || this.copyBudget.bytes <= 0 ||
      hasPostponed || !this.copies.isEmpty;
    this.settled = moves.length === 0 && !dependsOnTime ? { revision, level } : null;
    if (moves.length === 0) return;
    this.lastMoveMs = nowMs;
    const { logger, leadership } = this.options;
    this.recordCopies(moves);
    this.options.marks?.reach("replicas_moved");
    logger.info("moving replicas", {
      groups: moves.map(({ raftGroupId }) => raftGroupId).join(","),
    });
    this.moveTasks.start(() => leadership.run(applyPlannedMoves, { term, moves }));
  }

  /**
   * Returns the delay between two planning runs. Planning scans all partitions, so it runs less
   * often if the cluster has thousands of partitions and none has moved recently.
   */
  private planDelayMs(nowMs: number): number {
    if (nowMs < this.rebalanceUntilMs || nowMs - this.lastMoveMs < RECENT_MOVE_MS) return 0;
    return Math.floor(this.options.machine.state.partitionCount / 1_000) * DELAY_PER_THOUSAND_MS;
  }

  /**
   * Enables full rebalancing for the next few seconds, and returns the numbers of running and
   * planned moves.
   */
  rebalance(term: number): RebalanceResponse {
    this.rebalanceUntilMs = this.options.clock.monotonicMs() + REBALANCE_REQUEST_MS;
    this.check(term);
    return this.previewRebalance();
  }

  /** Returns what a rebalance has to do now. */
  previewRebalance(): RebalanceResponse {
    const moving = movingPartitions(this.options.machine.state).length;
    return { moving, planned: this.plan(Infinity, true).moves.length };
  }

  private recordCopies(moves: readonly PlannedMove[]): void {
    for (const { raftGroupId, replicas } of moves) {
      const before = this.options.machine.state.recordOf(raftGroupId)!;
      const added = Math.max(0, replicas.length - before.replicas.length);
      this.copyBudget.bytes -= added * copyBytes(this.sizeOf(raftGroupId));
      for (const id of replicas) {
        if (!before.replicas.includes(id) && !before.voters.includes(id)) {
          this.copies.add(id, raftGroupId);
        }
      }
    }
  }

  private sizeOf(raftGroupId: string): number {
    return this.options.heartbeats.led(raftGroupId)?.sizeBytes ?? 0;
  }

  private plan(maxConcurrentMoves: number, isRequested = false) {
    const { machine, clock, settings } = this.options;
    const nowMs = clock.monotonicMs();
    const { bytes, atMs } = this.copyBudget;
    const refilled = bytes + (nowMs - atMs) * COPY_BYTES_PER_MS;
    this.copyBudget = { bytes: Math.min(COPY_BURST_BYTES, refilled), atMs: nowMs };
    const runningMs = this.runningTime.nowMs();
    this.copies.update(machine.state);
    let hasPostponed = false;
    const moves = planMoves(machine.state, {
      sizeOf: (raftGroupId) => this.sizeOf(raftGroupId),
      room: this.copies.room(machine.state),
      onPostponed: () => hasPostponed = true,
      copyBudgetBytes: this.copyBudget.bytes,
      isDeadTooLong: (id) =>
        runningMs - (this.deadSinceMs.get(id) ?? runningMs) >= settings.replaceAfterMs,
      rebalancing: isRequested || nowMs < this.rebalanceUntilMs ? "all" : settings.rebalancing,
      maxConcurrentMoves,
      level: this.options.leadership.level,
    });
    return { moves, hasPostponed };
  }

  private trackDeadBrokers(): void {
    const { state } = this.options.machine;
    const runningMs = this.runningTime.nowMs();
    const dead = new Set(
      state.sortedBrokers().filter(({ alive }) => !alive).map(({ replicaId }) => replicaId),
    );
    for (const id of this.deadSinceMs.keys()) if (!dead.has(id)) this.deadSinceMs.delete(id);
    for (const id of dead) {
      if (!this.deadSinceMs.has(id)) this.deadSinceMs.set(id, runningMs);
    }
  }
}
