/**
 * This module calls `Replica.mark` for the log of each active group once per second, but on at most
 * about a hundred logs per second. A "mark" records how far the log has been synced. Writing a mark
 * opens and writes a file, which costs as much as a small batch of messages. An idle group marks
 * its log once, when it stops its timers ("quiesces"). A group that can be written without waking
 * requests a mark instead, then and after such writes. It too gets at most one mark per second.
 * A mark that finds no disk space or no file descriptor is requested again.
 */

import type { Replica } from "../replica.ts";

const MARK_INTERVAL_MS = 1_000;
const MAX_MARKS_PER_SECOND = 100;

/** A mark that is due is written after this time at the latest, however many there are. */
export const MAX_REQUEST_DELAY_MS = 5_000;
/** After this long without a request, the process is idle and catches up at the higher rate. */
const IDLE_MS = 200;
const CATCH_UP_MARKS_PER_SECOND = 1_000;
/** A late tick does not make up for more than this time, because marks block the process. */
const MAX_TICK_MS = 100;

interface RecentMark {
  readonly atMs: number;
  isRequestedAgain: boolean;
}

export class LogMarks {
  private roundStartMs = -Infinity;
  /** Replicas that are still to be marked in this round. */
  private waiting: Replica[] = [];
  private perSecond = 0;
  /** The time of each replica's first request since its last mark, oldest first. */
  private readonly requested = new Map<Replica, number>();
  /** The replicas that were marked on request within the last interval, oldest first. */
  private readonly recent = new Map<Replica, RecentMark>();
  private lastRequestMs = -Infinity;
  private lastTickMs = -Infinity;

  constructor(private readonly active: ReadonlySet<Replica>, private readonly tickMs: number) {}

  get isIdle(): boolean {
    return this.waiting.length + this.requested.size + this.recent.size === 0;
  }

  get hasRequests(): boolean {
    return this.requested.size > 0;
  }

  request(replica: Replica, nowMs: number): void {
    const recent = this.recent.get(replica);
    if (recent !== undefined) recent.isRequestedAgain = true;
    else if (!this.requested.has(replica)) this.requested.set(replica, nowMs);
    this.lastRequestMs = nowMs;
  }

  /** Forgets a replica that was closed. */
  forget(replica: Replica): void {
    this.requested.delete(replica);
    this.recent.delete(replica);
  }

  tick(nowMs: number, intervalMs: number = this.tickMs): void {
    this.releaseRepeatedRequests(nowMs);
    this.markRequested(nowMs);
    if (this.waiting.length === 0 && nowMs - this.roundStartMs >= MARK_INTERVAL_MS) {
      this.roundStartMs = nowMs;
      this.waiting = [...this.active];
      this.perSecond = Math.min(this.waiting.length, MAX_MARKS_PER_SECOND);
    }
    const count = Math.ceil(this.perSecond * intervalMs / MARK_INTERVAL_MS);
    for (const replica of this.waiting.splice(0, count)) {
      if (this.active.has(replica)) replica.mark();
    }
  }

  private releaseRepeatedRequests(nowMs: number): void {
    for (const [replica, { atMs, isRequestedAgain }] of this.recent) {
      if (nowMs - atMs < MARK_INTERVAL_MS) return;
      this.recent.delete(replica);
      if (isRequestedAgain) this.requested.set(replica, nowMs);
    }
  }

  private markRequested(nowMs: number): void {
    const isIdle = nowMs - this.lastRequestMs >= IDLE_MS;
    const perSecond = isIdle ? CATCH_UP_MARKS_PER_SECOND : MAX_MARKS_PER_SECOND;
    let allowed = perSecond * Math.min(nowMs - this.lastTickMs, MAX_TICK_MS) / 1_000;
    this.lastTickMs = nowMs;
    for (const [replica, sinceMs] of this.requested) {
      if (allowed < 0.5 && nowMs - sinceMs < MAX_REQUEST_DELAY_MS) return;
      allowed -= 1;
      this.requested.delete(replica);
      this.recent.set(replica, { atMs: nowMs, isRequestedAgain: !replica.mark() });
    }
  }
}
