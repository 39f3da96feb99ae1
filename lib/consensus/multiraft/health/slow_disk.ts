/**
 * This module decides whether a disk is too slow for a leader. The measure is its share of time in
 * slow syncs, because a disk that stalls now and then has many fast syncs in between.
 */

import { PROBE_INTERVAL_MS } from "../../net/peers.ts";
import type { SyncTimes } from "../../storage/disks/timed_disk.ts";

const WINDOW_MS = 30_000;
/** The shares of the window at which a disk is suspected, stays slow, and becomes slow. */
const SHARE = { suspected: 0.03, staysSlow: 0.1, becomesSlow: 0.2 } as const;
/** A fault has probably ended after this many checks without a slow sync. */
const RECENT_CHECKS = 10;
/** One long pause of the process during a blocking sync must not condemn the disk. */
const MAX_MS_PER_CHECK = 2 * PROBE_INTERVAL_MS;

export class SlowDisk {
  isSlow = false;
  /** Whether the disk has been slow for long enough to have cost a leader its leadership. */
  isSuspected = false;
  /** The time in slow syncs before each check of the window, oldest first. */
  private readonly window: number[] = [];
  private last = { slowMs: 0, blockedMs: 0, pausedMs: 0 };

  constructor(private readonly syncTimes: SyncTimes) {}

  /** The verdict outlasts its fault, and a transfer would gain nothing during that time. */
  get isStillSlow(): boolean {
    return this.isSlow && this.window.slice(-RECENT_CHECKS).some((slowMs) => slowMs > 0);
  }

  /**
   * `pausedMs` is the total time for which the event loop has been late. A background sync only
   * seems slow during that time, because its result waits unread.
   */
  check(nowMs: number, pausedMs: number): void {
    const { last, syncTimes, syncTimes: { blockedMs }, window } = this;
    const slowMs = syncTimes.countSlowTime(nowMs);
    this.last = { slowMs, blockedMs, pausedMs };
    const backgroundMs = Math.max(0, slowMs - last.slowMs - (pausedMs - last.pausedMs));
    window.push(Math.min(backgroundMs + (blockedMs - last.blockedMs), MAX_MS_PER_CHECK));
    if (window.length > WINDOW_MS / PROBE_INTERVAL_MS) window.shift();
    const share = window.reduce((sum, ms) => sum + ms) / WINDOW_MS;
    this.isSuspected = share >= SHARE.suspected;
    this.isSlow = share >= (this.isSlow ? SHARE.staysSlow : SHARE.becomesSlow);
  }
}
