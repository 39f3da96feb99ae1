/**
 * The time of all replicas of a process. One timer serves them: at each tick those have their turn
 * for which something is due, so a replica costs nothing while nothing is. Quiescent replicas, and
 * those that wait for a turn to campaign, have no ticks at all.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import { sparingPauseMs } from "../raft/heartbeat.ts";
import type { ReplicaId } from "../raft/types.ts";
import { Campaigns } from "./campaigns.ts";
import { HeartbeatCoalescer } from "./heartbeat_coalescing.ts";
import { crowdPatienceMs, Lateness } from "./lateness.ts";
import { LogMarks } from "./log_marks.ts";
import type { Replica } from "./replica.ts";
import { Returns } from "./returns.ts";

export interface TickerOptions {
  readonly self: ReplicaId;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** See `HostOptions`, as for the following two. */
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly quiesceAfterMs?: number;
}

export interface TickerContext {
  /** Replicas whose cores have taken inputs that are not carried out yet. */
  readonly dirty: Set<Replica>;
  replica(group: string): Replica | undefined;
  countGroups(): number;
  /** Time since a process last sent any frame. */
  silentMs(id: ReplicaId): number;
  send(to: ReplicaId, group: string, body: Packable): void;
  /** Carries out what a core wants. */
  process(replica: Replica): void;
  /** There is a replica that ticks, where there was none: the next tick comes sooner. */
  hurry(): void;
}

export class Ticker {
  readonly lateness: Lateness;
  readonly beats: HeartbeatCoalescer;
  readonly campaigns: Campaigns<Replica>;
  readonly returns: Returns = new Returns((replica) => this.beats.wake(replica));
  /** Time between two ticks while any replica has them. */
  private readonly everyMs: number;
  /** The same while none has: waking costs more than a beat, so these are rarer then. */
  private readonly restingMs: number;
  /** Replicas that tick. */
  private readonly active = new Set<Replica>();
  /** Those that began to tick since {@link takeWoken}. */
  private woken = new Set<Replica>();
  /** Processes that have ended, as far as is known. */
  private readonly gone = new Set<ReplicaId>();
  private readonly marks: LogMarks;
  private readonly clock: Clock;
  private readonly electionTimeoutMs: number;

  constructor(options: TickerOptions, private readonly context: TickerContext) {
    const { self, clock, heartbeatMs, electionTimeoutMs: timeoutMs } = options;
    this.clock = clock;
    this.electionTimeoutMs = timeoutMs;
    this.everyMs = Math.max(MIN_TICK_MS, heartbeatMs / TICKS_PER_HEARTBEAT);
    this.restingMs = Math.max(this.everyMs, sparingPauseMs(options));
    const longestPatienceMs = PATIENCE_TIMEOUTS * timeoutMs;
    this.lateness = new Lateness(this.everyMs, longestPatienceMs, clock.monotonicMs());
    this.marks = new LogMarks(this.active, this.everyMs);
    const shared = {
      isGone: (id: ReplicaId) => this.gone.has(id),
      activate: (replica: Replica) => this.activate(replica),
      deactivate: (replica: Replica) => this.active.delete(replica),
    };
    const countGroups = () => context.countGroups();
    this.campaigns = new Campaigns({ ...shared, self, electionTimeoutMs: timeoutMs, countGroups });
    const { quiesceAfterMs = QUIESCE_HEARTBEATS * heartbeatMs } = options;
    this.beats = new HeartbeatCoalescer(self, {
      ...shared,
      crowdMs: () => this.lateness.crowdMs,
      silentMs: (id) => context.silentMs(id),
      settled: (replica) => this.campaigns.forget(replica),
      countAwake: () => this.active.size,
      logger: options.logger,
      random: options.random,
      nowMs: () => clock.monotonicMs(),
      send: (to, group, body) => context.send(to, group, body),
      replica: (group) => context.replica(group),
    }, { beatMs: heartbeatMs, timeoutMs, quiesceAfterMs });
  }

  /** Plans the next tick, and gives the time until then. While all rest, only beats are due. */
  plan(): number {
    const rests = this.active.size === 0 && this.campaigns.isIdle;
    return this.lateness.plannedMs = rests ? this.restingMs : this.everyMs;
  }

  /** A replica ticks from now on. */
  activate(replica: Replica): void {
    replica.tickDueMs = -Infinity;
    const isFirst = this.active.size === 0;
    this.active.add(replica);
    this.woken.add(replica);
    if (isFirst) this.context.hurry();
  }

  get hasWoken(): boolean {
    return this.woken.size > 0;
  }

  takeWoken(): ReadonlySet<Replica> {
    const { woken } = this;
    this.woken = new Set();
    return woken;
  }

  /** A replica has closed. */
  forget(replica: Replica): void {
    this.active.delete(replica);
    this.woken.delete(replica);
    this.beats.forgetGroup(replica);
    this.campaigns.forget(replica);
    this.returns.forget(replica);
  }

  connected(peer: ReplicaId): void {
    this.gone.delete(peer);
  }

  unreachable(peer: ReplicaId): void {
    this.gone.add(peer);
    this.campaigns.lost(peer);
    this.beats.lost(peer);
  }

  /** A replica has carried out what its core wanted: something else may be due now. */
  processed(replica: Replica): void {
    if (replica.raft.leader !== null) this.campaigns.found(replica);
    replica.tickDueMs = Math.min(replica.tickDueMs, replica.nextTickMs);
  }

  /** A leader's heartbeats leave within the tick, before the bulk work of the next turn. */
  tick(): void {
    const nowMs = this.clock.monotonicMs();
    this.marks.tick(nowMs);
    const starvation = this.lateness.tick(nowMs);
    this.lateness.crowdMs = crowdPatienceMs(this.context.countGroups(), this.electionTimeoutMs);
    this.campaigns.tick(nowMs, starvation !== undefined);
    this.returns.tick(nowMs, this.electionTimeoutMs + this.lateness.crowdMs);
    for (const replica of this.active) if (nowMs >= replica.tickDueMs) this.tickOne(replica, nowMs);
    this.beats.tick(nowMs, starvation);
  }

  private tickOne(replica: Replica, nowMs: number): void {
    const { dirty, process } = this.context;
    const quiet = !dirty.has(replica);
    if (quiet && this.beats.tryQuiesce(replica, nowMs)) return;
    const held = replica.raft.isCampaignDue(nowMs) && !this.campaigns.mayBegin(replica, nowMs);
    replica.step({ kind: "tick", held });
    replica.tickDueMs = replica.nextTickMs;
    if (quiet && dirty.delete(replica)) process(replica);
  }
}

/** Quiet for so many heartbeats, a group becomes quiescent. */
const QUIESCE_HEARTBEATS = 4;
/** Timeouts grow by at most this many election timeouts while the processor is short. */
const PATIENCE_TIMEOUTS = 2;
const MIN_TICK_MS = 2;
const TICKS_PER_HEARTBEAT = 5;
