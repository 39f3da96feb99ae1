/** What the leading manager moves by itself, and on an operator's wish; `upkeep.ts` plans it. */

import { Chores } from "../../base/chores.ts";
import { RunningTime } from "../../base/running_time.ts";
import type { RebalanceAnswer } from "../protocol/mod.ts";
import { rearrange, type Rearrangement } from "../metadata/moves.ts";
import type { ServiceContext } from "./leadership.ts";
import { copyBytes, onTheirWay, planUpkeep, type Rebalancing } from "../metadata/upkeep.ts";

export interface UpkeepSettings {
  /**
   * Time in milliseconds that a broker must have been dead before its replicas are rebuilt
   * elsewhere, counted by one leading manager: a new leader counts from zero.
   */
  readonly replaceAfterMs: number;
  readonly rebalancing: Exclude<Rebalancing, "all">;
}

export interface UpkeepServiceOptions extends ServiceContext {
  readonly settings: UpkeepSettings;
  /** Bytes of a partition, as its leader last said. */
  readonly sizeOf: (groupId: string) => number;
}

/** Partitions on their way at the same time: each copies a log over the network. */
const AT_ONCE = 4;
/** Further copies of partitions that have too few begin at this pace, and so many together. */
const COPY_BYTES_PER_MS = 64 * 2 ** 10;
const COPY_BYTES_TOGETHER = 256 * 2 ** 20;
/** An operator's wish to rebalance lasts this long after it was said for the last time. */
const WISH_MS = 5_000;
/** Pause between plans for each thousand partitions, but not for so long after a move. */
const THOUSAND_PAUSE_MS = 500;
const MOVING_MS = 60_000;

export class UpkeepService {
  /** When each dead broker was first seen dead in this leadership, in running time. */
  private readonly deadMs = new Map<string, number>();
  private readonly running: RunningTime;
  private wishedUntilMs = -Infinity;
  private readonly moving: Chores;
  private plannedMs = -Infinity;
  private movedMs = -Infinity;
  /** Room for new copies at that time; below 0 while a large one is under way. */
  private room = { bytes: COPY_BYTES_TOGETHER, atMs: 0 };

  constructor(private readonly options: UpkeepServiceOptions) {
    this.running = new RunningTime(options.clock);
    this.moving = new Chores(options.logger, "could not move replicas");
    options.leadership.onChange(() => {
      this.deadMs.clear();
      this.wishedUntilMs = -Infinity;
    });
  }

  /** Makes the moves that are due; call it regularly while this manager leads. */
  look(term: number): void {
    this.noticeDead();
    const nowMs = this.options.clock.monotonicMs();
    if (this.moving.isBusy() || nowMs - this.plannedMs < this.pauseMs(nowMs)) return;
    this.plannedMs = nowMs;
    const moves = this.plan(AT_ONCE);
    if (moves.length === 0) return;
    this.movedMs = nowMs;
    const { logger, leadership } = this.options;
    this.countCopies(moves);
    logger.info("moving replicas", { groups: moves.map(({ groupId }) => groupId).join(",") });
    this.moving.begin(() => leadership.run(rearrange, { term, moves }));
  }

  /** A plan looks at all partitions: where they are thousands and none moves, it is made seldom. */
  private pauseMs(nowMs: number): number {
    if (nowMs < this.wishedUntilMs || nowMs - this.movedMs < MOVING_MS) return 0;
    return Math.floor(this.options.machine.state.partitionCount / 1_000) * THOUSAND_PAUSE_MS;
  }

  /** Evens out the load for a few seconds from now; returns what is left. */
  rebalance(term: number): RebalanceAnswer {
    this.wishedUntilMs = this.options.clock.monotonicMs() + WISH_MS;
    this.look(term);
    const { state } = this.options.machine;
    return { moving: onTheirWay(state).length, planned: this.plan(Infinity).length };
  }

  private countCopies(moves: readonly Rearrangement[]): void {
    const { machine: { state }, sizeOf } = this.options;
    for (const { groupId, replicas } of moves) {
      const isCopy = replicas.length > state.recordOf(groupId)!.replicas.length;
      if (isCopy) this.room.bytes -= copyBytes(sizeOf(groupId));
    }
  }

  private plan(atOnce: number) {
    const { machine, clock, settings, sizeOf } = this.options;
    const nowMs = clock.monotonicMs();
    const { bytes, atMs } = this.room;
    const grown = bytes + (nowMs - atMs) * COPY_BYTES_PER_MS;
    this.room = { bytes: Math.min(COPY_BYTES_TOGETHER, grown), atMs: nowMs };
    const runningMs = this.running.nowMs();
    return planUpkeep(machine.state, {
      sizeOf,
      roomBytes: this.room.bytes,
      givenUp: (id) => runningMs - (this.deadMs.get(id) ?? runningMs) >= settings.replaceAfterMs,
      rebalancing: nowMs < this.wishedUntilMs ? "all" : settings.rebalancing,
      atOnce,
    });
  }

  private noticeDead(): void {
    const { state } = this.options.machine;
    const runningMs = this.running.nowMs();
    const dead = new Set(
      state.sortedBrokers().filter(({ alive }) => !alive).map(({ replicaId }) => replicaId),
    );
    for (const id of this.deadMs.keys()) if (!dead.has(id)) this.deadMs.delete(id);
    for (const id of dead) {
      if (!this.deadMs.has(id)) this.deadMs.set(id, runningMs);
    }
  }
}
