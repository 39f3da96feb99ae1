/**
 * PURE. This module detects dead brokers. It runs only on the leader of the managers and uses that
 * process's monotonic clock. Its state is not stored; the leader's decisions are replicated as
 * `declare` commands.
 *
 * A broker's silence is the time since its last heartbeat. Only time during which a leader was
 * running counts as silence. A leader that was itself paused (for example by a stalled disk)
 * restarts the count, because the heartbeats that it missed prove nothing about the brokers. A new
 * leader continues from the silence that earlier leaders have stored (`silences.ts`), but first
 * gives each broker a grace period in which to send a heartbeat. The period can be short, because a
 * live broker contacts a new leader immediately.
 */

import { assert } from "../base/assert.ts";
import { limits } from "../base/limits.ts";
import type { Silence } from "./metadata/silences.ts";
import type { Broker } from "./metadata/state.ts";

export interface LivenessSettings {
  /** The interval at which brokers are asked to send heartbeats. */
  readonly intervalMs: number;
  /**
   * The time without a heartbeat after which a broker is declared dead. It must exceed
   * `intervalMs`.
   */
  readonly timeToDeadMs: number;
  /**
   * The time without a heartbeat after which a broker with another replica id and another address
   * may take over a broker's name. It is long because the holder may only be paused or
   * disconnected. The default is one minute.
   */
  readonly takeoverMs?: number;
}

/** A broker's replica id and its currently declared state. */
type DeclaredBroker = Pick<Broker, "replicaId" | "alive">;

/** The replica ids to declare dead and alive, sorted. */
export interface Declarations {
  readonly dead: readonly string[];
  readonly alive: readonly string[];
}

/**
 * The time that a new leader gives brokers to send a heartbeat, regardless of the silence that
 * earlier leaders counted.
 */
const NEW_LEADER_GRACE_MS = 5_000;

export class Liveness {
  /** The time of each broker's last heartbeat during this leadership. */
  private readonly heartbeatTimesMs = new Map<string, number>();
  /** The time from which silence is counted for each broker that has not sent a heartbeat yet. */
  private readonly waitingSinceMs = new Map<string, number>();
  private lastCheckMs: number | null = null;

  constructor(readonly settings: LivenessSettings) {
    assert(settings.intervalMs > 0, "the heartbeat interval is positive");
    assert(settings.timeToDeadMs > settings.intervalMs, "time to dead exceeds the interval");
  }

  /** Discards all state. It is called when a leadership begins or ends. */
  reset(): void {
    this.heartbeatTimesMs.clear();
    this.waitingSinceMs.clear();
    this.lastCheckMs = null;
  }

  /** Records a heartbeat or a registration of a broker. */
  recordHeartbeat(replicaId: string, nowMs: number): void {
    this.heartbeatTimesMs.set(replicaId, nowMs);
  }

  /** Returns the monotonic time of a broker's last heartbeat during this leadership, or null. */
  lastHeartbeatMs(replicaId: string): number | null {
    return this.heartbeatTimesMs.get(replicaId) ?? null;
  }

  /**
   * Returns how many more milliseconds a broker must miss heartbeats before another replica id may
   * take over its name, or 0 if it may do so now. The wait is short if the new process has the
   * broker's address (`sameAddress`), because the old process must then have ended. For a broker
   * that has not sent a heartbeat during this leadership, the wait is counted from the time when
   * this leader first checked it.
   */
  takeoverInMs(replicaId: string, sameAddress: boolean, nowMs: number): number {
    this.resetAfterPause(nowMs);
    const sameAddressWaitMs = 2 * this.settings.intervalMs;
    const otherAddressWaitMs = Math.max(
      sameAddressWaitMs,
      this.settings.takeoverMs ?? limits.takeoverMs,
    );
    const unresponsiveMs = nowMs - this.silentSinceMs(replicaId, nowMs);
    return Math.max(0, (sameAddress ? sameAddressWaitMs : otherAddressWaitMs) - unresponsiveMs);
  }

  /**
   * The interval at which the leader should call {@link check}. It is at most half a second,
   * however rare heartbeats are, so that starting a cluster is not delayed.
   */
  get checkIntervalMs(): number {
    return Math.min(this.settings.intervalMs, this.settings.timeToDeadMs / 4, 500);
  }

  /**
   * Returns the brokers to declare dead or alive now. A gap of half `timeToDeadMs` between two
   * calls means that this process was paused, and restarts the count. `storedSilences` contains
   * each broker's time without heartbeats, as stored by earlier leaders.
   */
  check(
    brokers: readonly DeclaredBroker[],
    nowMs: number,
    storedSilences: ReadonlyMap<string, number> = new Map(),
  ): Declarations {
    this.resetAfterPause(nowMs);
    this.lastCheckMs = nowMs;
    const dead: string[] = [];
    const alive: string[] = [];
    for (const broker of brokers) {
      const storedMs = storedSilences.get(broker.replicaId) ?? 0;
      const unresponsiveMs = nowMs - this.silentSinceMs(broker.replicaId, nowMs, storedMs);
      const isResponsive = this.heartbeatTimesMs.has(broker.replicaId) &&
        unresponsiveMs < this.settings.timeToDeadMs;
      if (broker.alive && unresponsiveMs >= this.settings.timeToDeadMs) dead.push(broker.replicaId);
      if (!broker.alive && isResponsive) alive.push(broker.replicaId);
    }
    return { dead: dead.sort(), alive: alive.sort() };
  }

  /**
   * Returns the silences of live brokers that should be stored, with 0 for brokers whose heartbeats
   * have resumed. A silence is stored again when it has grown by a second. A broker that has sent a
   * heartbeat during this leadership counts as silent after one and a half heartbeat intervals.
   */
  silencesToStore(
    brokers: readonly DeclaredBroker[],
    nowMs: number,
    storedSilences: ReadonlyMap<string, number>,
  ): Silence[] {
    return brokers.flatMap(({ replicaId, alive }) => {
      const storedMs = storedSilences.get(replicaId) ?? 0;
      const hasHeartbeat = this.heartbeatTimesMs.has(replicaId);
      const unresponsiveMs = Math.round(nowMs - this.silentSinceMs(replicaId, nowMs, storedMs));
      const toleratedMs = hasHeartbeat ? 1.5 * this.settings.intervalMs : NEW_LEADER_GRACE_MS;
      if (!alive || (hasHeartbeat && unresponsiveMs <= toleratedMs)) {
        return storedMs > 0 ? [{ replicaId, unresponsiveMs: 0 }] : [];
      }
      return unresponsiveMs > toleratedMs && unresponsiveMs >= storedMs + 1_000
        ? [{ replicaId, unresponsiveMs }]
        : [];
    });
  }

  /**
   * Resets the state if this process was paused. Requests also call this, because one may arrive
   * before the next call of {@link check}.
   */
  private resetAfterPause(nowMs: number): void {
    if (this.lastCheckMs !== null && nowMs - this.lastCheckMs >= this.settings.timeToDeadMs / 2) {
      this.reset();
    }
  }

  private silentSinceMs(replicaId: string, nowMs: number, storedSilenceMs = 0): number {
    const heartbeatMs = this.heartbeatTimesMs.get(replicaId);
    if (heartbeatMs !== undefined) return heartbeatMs;
    const maxInheritedSilenceMs = Math.max(0, this.settings.timeToDeadMs - NEW_LEADER_GRACE_MS);
    const waitingSinceMs = this.waitingSinceMs.get(replicaId) ??
      nowMs - Math.min(storedSilenceMs, maxInheritedSilenceMs);
    this.waitingSinceMs.set(replicaId, waitingSinceMs);
    return waitingSinceMs;
  }
}
