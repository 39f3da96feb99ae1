/** This module stores the clock readings of a process's peers, and finds their middle values. */

import type { Clock } from "../../../base/time/clock.ts";
import type { ClockReading } from "../../net/reports/clock_readings.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { MAX_STEP_MS } from "./log_clock.ts";

/** A server uses its own clock while that is this close to the median, which has network jitter. */
export const AGREEMENT_MS = 1_000;
/**
 * A delay makes a reading seem too early, so the highest of this many counts. They are more than the
 * pings and pongs that can wait in the sockets of a paused process.
 */
const KEPT_READINGS = 10;

export type ReadingKind = Exclude<keyof ClockReading, "server" | "steps">;

/** The differences between the readings of a peer and the local monotonic clock. */
interface Offsets extends ClockReading {
  /** The peer's wall clock as it was sent. */
  readonly sentAtMs: number;
}

interface Ranking {
  /** The offsets of the other servers that have sent a reading, beginning with the latest. */
  readonly offsets: Readonly<Record<ReadingKind, readonly number[]>>;
  /** The number of all servers, including this one and those that have sent no reading. */
  readonly serverCount: number;
}

export class PeerClocks {
  /** The latest readings of each peer, oldest first. Those of a silent peer remain. */
  private readonly peers = new Map<ReplicaId, Offsets[]>();
  /** It is null until it is needed after a change of `peers`. */
  private cachedRanking: Ranking | null = null;

  constructor(
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly server: string,
  ) {}

  /** Whether no other server has sent a reading. */
  get isEmpty(): boolean {
    return this.ranking.offsets.wallMs.length === 0;
  }

  /** Whether the known clocks are at least two, and are those of most servers. */
  get hasMajority(): boolean {
    const { offsets: { wallMs: { length } }, serverCount } = this.ranking;
    return length > 0 && 1 + length > serverCount / 2;
  }

  /** Whether there are other servers, but the known clocks are not yet those of most servers. */
  get lacksReadings(): boolean {
    return this.ranking.serverCount > 1 && !this.hasMajority;
  }

  /** Returns whether some servers and the own one are at least two, and most of all servers. */
  isMajority(servers: ReadonlySet<string>): boolean {
    const otherCount = servers.size - Number(servers.has(this.server));
    return otherCount > 0 && 1 + otherCount > this.ranking.serverCount / 2;
  }

  /**
   * Returns the latest time that most servers have reached. A server that has sent no reading has
   * not reached any time, or two wrong clocks of five would be a majority of the first three. If the
   * known clocks are no majority, the earliest of them counts.
   */
  lowerMedian(kind: ReadingKind, ownMs: number): number {
    const { offsets: { [kind]: offsets }, serverCount } = this.ranking;
    return this.timeAt(Math.min(Math.floor(serverCount / 2), offsets.length), offsets, ownMs);
  }

  /** Returns the median of the known clocks, or the later middle value of an even number. */
  upperMedian(kind: ReadingKind, ownMs: number): number {
    const offsets = this.ranking.offsets[kind];
    return this.timeAt(Math.floor(offsets.length / 2), offsets, ownMs);
  }

  expect(peer: ReplicaId): void {
    if (this.peers.has(peer)) return;
    this.peers.set(peer, []);
    this.cachedRanking = null;
  }

  record(peer: ReplicaId, { server, wallMs, nowMs, settledMs }: ClockReading): void {
    const atMs = this.clock.monotonicMs();
    // No delay turns a clock back, so the readings from before a correction stop counting at once.
    const readings = (this.peers.get(peer)?.slice(1 - KEPT_READINGS) ?? [])
      .filter(({ sentAtMs }) => sentAtMs <= wallMs + MAX_STEP_MS);
    readings.push({
      server,
      sentAtMs: wallMs,
      wallMs: wallMs - atMs,
      nowMs: nowMs - atMs,
      settledMs: settledMs - atMs,
    });
    // The peer moves to the end, so that the process that spoke last represents its server.
    this.peers.delete(peer);
    this.peers.set(peer, readings);
    this.cachedRanking = null;
  }

  forget(peer: ReplicaId): void {
    if (this.peers.delete(peer)) this.cachedRanking = null;
  }

  /** Returns the time of the clock, which may be the own one, that `rank` others are ahead of. */
  private timeAt(rank: number, offsets: readonly number[], ownMs: number): number {
    const monotonicMs = this.clock.monotonicMs();
    const lowMs = monotonicMs + (offsets[rank] ?? -Infinity);
    const highMs = rank === 0 ? Infinity : monotonicMs + offsets[rank - 1];
    const medianMs = Math.min(Math.max(ownMs, lowMs), highMs);
    return Math.floor(Math.abs(medianMs - ownMs) <= AGREEMENT_MS ? ownMs : medianMs);
  }

  private get ranking(): Ranking {
    if (this.cachedRanking !== null) return this.cachedRanking;
    const heard = [...this.peers.values()].filter((readings) => readings.length > 0);
    const servers = Map.groupBy(heard, (readings) => readings[0].server);
    const ownProcessCount = 1 + (servers.get(this.server)?.length ?? 0);
    servers.delete(this.server);
    const others = [...servers.values()];
    // Only a reading names its server, so the unheard servers are assumed to resemble the others.
    const processCount = Math.min(ownProcessCount, ...others.map(({ length }) => length));
    const unheardCount = Math.ceil((this.peers.size - heard.length) / processCount);
    const highest = others.map((processes) => highestOf(processes.at(-1)!));
    const ranked = (kind: ReadingKind) =>
      highest.map((offsets) => offsets[kind]).sort((left, right) => right - left);
    return this.cachedRanking = {
      offsets: { wallMs: ranked("wallMs"), nowMs: ranked("nowMs"), settledMs: ranked("settledMs") },
      serverCount: 1 + others.length + unheardCount,
    };
  }
}

function highestOf(readings: readonly Offsets[]): Record<ReadingKind, number> {
  let { wallMs, nowMs, settledMs } = readings[0];
  for (let at = 1; at < readings.length; at += 1) {
    wallMs = Math.max(wallMs, readings[at].wallMs);
    nowMs = Math.max(nowMs, readings[at].nowMs);
    settledMs = Math.max(settledMs, readings[at].settledMs);
  }
  return { wallMs, nowMs, settledMs };
}
