/**
 * This module measures how long the process was prevented from running, whether by other processes,
 * by SIGSTOP, or by its own long event-loop turns. The measure is how late its ticks are. The
 * process must not count that time towards the timeouts of its peers, because their messages may be
 * waiting unread.
 */

import type { Starvation } from "../../raft/types.ts";

/**
 * The timeout extension shrinks by this fraction of the elapsed time. It therefore persists only
 * while more than this fraction of the time is lost, and a single stall is forgotten after four
 * times its length.
 */
const EXTENSION_DECAY = 0.25;

/** Timeouts grow by one election timeout for every this many groups, up to `MAX_TIMEOUTS`. */
const GROUPS_PER_TIMEOUT = 200;
const MAX_TIMEOUTS = 8;
/** Frames queue longer in a starved process, so that growth is multiplied by up to this factor. */
const STARVED_FACTOR = 4;

/**
 * Returns the timeout extension for a process with `groups` groups. Without it, a process that is
 * merely slow would lose thousands of leaderships at once, and the elections would slow down all
 * processes. A process that exits is detected by its closed connections, regardless of this
 * extension. `starvedShare` is that of {@link StarvationMonitor}.
 */
export function extensionForGroupCountMs(
  groups: number,
  electionTimeoutMs: number,
  starvedShare = 0,
): number {
  const timeouts = Math.floor(groups / GROUPS_PER_TIMEOUT) *
    (1 + (STARVED_FACTOR - 1) * starvedShare);
  return Math.min(timeouts, MAX_TIMEOUTS) * electionTimeoutMs;
}

export class StarvationMonitor {
  /**
   * The total time in which this process did not run, for replicas that do not receive every tick.
   */
  totalPausedMs = 0;
  /**
   * The time by which timeouts are currently extended because of recent pauses. It is passed to the
   * Raft core as `Starvation.patienceMs`.
   */
  timeoutExtensionMs = 0;
  /**
   * The time by which timeouts are extended because the process hosts many groups, which compete
   * for its time. See {@link extensionForGroupCountMs}.
   */
  loadExtensionMs = 0;
  /** The planned delay between the last tick and the next. */
  plannedDelayMs: number;
  private lastTickMs: number;

  /**
   * `intervalMs` is the shortest tick interval. A tick that is delayed by no more than that counts
   * as on time. `maxExtensionMs` is the maximum timeout extension.
   */
  constructor(
    private readonly intervalMs: number,
    private readonly maxExtensionMs: number,
    nowMs: number,
  ) {
    this.lastTickMs = nowMs;
    this.plannedDelayMs = intervalMs;
  }

  /** How much of its greatest extension for pauses the process has, from 0 to 1. */
  get starvedShare(): number {
    return this.timeoutExtensionMs === 0 ? 0 : this.timeoutExtensionMs / this.maxExtensionMs;
  }

  /** Whether the next tick is overdue. If so, it must run before any timeout is checked. */
  isLate(nowMs: number): boolean {
    return nowMs - this.lastTickMs > this.plannedDelayMs + this.intervalMs;
  }

  /** Returns the length of a pause that has just ended, and that no tick has recorded yet. */
  overdueMs(nowMs: number): number {
    return this.isLate(nowMs) ? nowMs - this.lastTickMs - this.plannedDelayMs : 0;
  }

  /** Records that a tick which was not due yet has been moved, so that the wait is no pause. */
  replan(nowMs: number, dueMs: number): void {
    this.lastTickMs = nowMs;
    this.plannedDelayMs = dueMs - nowMs;
  }

  /** Records a tick. Returns the adjustment to apply to timeouts, or undefined if there is none. */
  tick(nowMs: number): Starvation | undefined {
    const pausedMs = this.overdueMs(nowMs);
    const decayedMs = this.timeoutExtensionMs - (nowMs - this.lastTickMs) * EXTENSION_DECAY;
    this.timeoutExtensionMs = Math.min(Math.max(0, decayedMs) + pausedMs, this.maxExtensionMs);
    this.lastTickMs = nowMs;
    this.totalPausedMs += pausedMs;
    return this.timeoutExtensionMs > 0
      ? { pausedMs, patienceMs: this.timeoutExtensionMs }
      : undefined;
  }
}
