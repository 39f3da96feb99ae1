/**
 * PURE. Which brokers are dead, judged by the leading manager alone, on its own monotonic clock.
 * Nothing of it is stored: what the leader decides becomes a replicated `declare` command.
 *
 * Old news never counts. A new leader counts from zero, and so does one that was itself
 * asleep (paused, or its disk stalled): the heartbeats it missed say nothing about the brokers.
 * What leaders counted before is no old news: they were awake and heard nothing (`silences.ts`). A
 * new leader goes on from there, once it has given the broker a moment to be heard: living brokers
 * send to a new leader at once.
 */

import { assert } from "../../base/assert.ts";
import { limits } from "../../base/limits.ts";
import type { Silence } from "../metadata/silences.ts";
import type { Broker } from "../metadata/state.ts";

export interface LivenessSettings {
  /** How often brokers are asked to send a heartbeat. */
  readonly intervalMs: number;
  /** A broker not heard for this long is declared dead; above `intervalMs`. */
  readonly timeToDeadMs: number;
  /**
   * A broker's name goes to another identity at another address only after this much silence: the
   * one that holds it may be paused or cut off. Default one minute.
   */
  readonly takeoverMs?: number;
}

/** What is known of a broker, as declared so far. */
type DeclaredBroker = Pick<Broker, "replicaId" | "alive">;

/** Replica ids to declare, sorted. */
export interface Declarations {
  readonly dead: readonly string[];
  readonly alive: readonly string[];
}

/** Time that a new leader gives brokers to be heard, whatever was counted before. */
const TURN_MS = 5_000;

export class Liveness {
  /** When each broker was last heard, in this leadership. */
  private readonly heardMs = new Map<string, number>();
  /** When a broker that was not heard yet began to be waited for. */
  private readonly awaitedMs = new Map<string, number>();
  private judgedMs: number | null = null;

  constructor(readonly settings: LivenessSettings) {
    assert(settings.intervalMs > 0, "the heartbeat interval is positive");
    assert(settings.timeToDeadMs > settings.intervalMs, "time to dead exceeds the interval");
  }

  /** Forgets everything: this manager begins to lead, or stops. */
  reset(): void {
    this.heardMs.clear();
    this.awaitedMs.clear();
    this.judgedMs = null;
  }

  /** A heartbeat or a registration of a broker arrived. */
  heard(replicaId: string, nowMs: number): void {
    this.heardMs.set(replicaId, nowMs);
  }

  /** Monotonic time of a broker's last heartbeat in this leadership, or null. */
  lastHeardMs(replicaId: string): number | null {
    return this.heardMs.get(replicaId) ?? null;
  }

  /**
   * How much longer a broker must stay silent before another identity may take its name, in
   * milliseconds; 0: it may now. An identity at the broker's own address (`sameAddress`) shows that
   * the broker's process is gone. One not heard yet in this leadership is given the same time.
   */
  takeoverInMs(replicaId: string, sameAddress: boolean, nowMs: number): number {
    this.noticePause(nowMs);
    const shortMs = 2 * this.settings.intervalMs;
    const longMs = Math.max(shortMs, this.settings.takeoverMs ?? limits.takeoverMs);
    const silentMs = nowMs - this.sinceMs(replicaId, nowMs);
    return Math.max(0, (sameAddress ? shortMs : longMs) - silentMs);
  }

  /**
   * How often to call {@link judge} while leading: at least twice a second, however seldom
   * heartbeats are, since a start must not wait.
   */
  get judgeIntervalMs(): number {
    return Math.min(this.settings.intervalMs, this.settings.timeToDeadMs / 4, 500);
  }

  /**
   * What to declare now. A gap of half the time to dead between two calls means that this process
   * was asleep, and restarts the count. `counted`: silence that leaders before have stored.
   */
  judge(
    brokers: readonly DeclaredBroker[],
    nowMs: number,
    counted: ReadonlyMap<string, number> = new Map(),
  ): Declarations {
    this.noticePause(nowMs);
    this.judgedMs = nowMs;
    const dead: string[] = [];
    const alive: string[] = [];
    for (const broker of brokers) {
      const before = counted.get(broker.replicaId) ?? 0;
      const silentMs = nowMs - this.sinceMs(broker.replicaId, nowMs, before);
      const present = this.heardMs.has(broker.replicaId) && silentMs < this.settings.timeToDeadMs;
      if (broker.alive && silentMs >= this.settings.timeToDeadMs) dead.push(broker.replicaId);
      if (!broker.alive && present) alive.push(broker.replicaId);
    }
    return { dead: dead.sort(), alive: alive.sort() };
  }

  /**
   * What to store of the silence of living brokers; 0 for those that were heard again. A count is
   * stored when it has grown by a second. A broker that was heard in this leadership is silent
   * after one and a half heartbeat intervals.
   */
  toStore(
    brokers: readonly DeclaredBroker[],
    nowMs: number,
    counted: ReadonlyMap<string, number>,
  ): Silence[] {
    return brokers.flatMap(({ replicaId, alive }) => {
      const before = counted.get(replicaId) ?? 0;
      const heard = this.heardMs.has(replicaId);
      const silentMs = Math.round(nowMs - this.sinceMs(replicaId, nowMs, before));
      const usualMs = heard ? 1.5 * this.settings.intervalMs : TURN_MS;
      if (!alive || (heard && silentMs <= usualMs)) {
        return before > 0 ? [{ replicaId, silentMs: 0 }] : [];
      }
      return silentMs > usualMs && silentMs >= before + 1_000 ? [{ replicaId, silentMs }] : [];
    });
  }

  /** A request may arrive after a pause of this process before {@link judge} is called again. */
  private noticePause(nowMs: number): void {
    if (this.judgedMs !== null && nowMs - this.judgedMs >= this.settings.timeToDeadMs / 2) {
      this.reset();
    }
  }

  private sinceMs(replicaId: string, nowMs: number, countedMs = 0): number {
    const heardMs = this.heardMs.get(replicaId);
    if (heardMs !== undefined) return heardMs;
    const longestMs = Math.max(0, this.settings.timeToDeadMs - TURN_MS);
    const awaitedMs = this.awaitedMs.get(replicaId) ?? nowMs - Math.min(countedMs, longestMs);
    this.awaitedMs.set(replicaId, awaitedMs);
    return awaitedMs;
  }
}
