/**
 * This module assigns the sequence numbers of one session's commands. The state machine remembers
 * `limits.responsesPerSession` responses per session and refuses commands beyond that. Such a refusal of
 * a retried command would make its outcome unknown. The limit is therefore enforced here, before a
 * command gets a number, and excess commands wait in order.
 *
 * The window also limits the bytes of the outstanding commands. A burst would otherwise queue up in
 * the connections, where its commands time out and are sent again, and where it delays heartbeats.
 * A batch that expires leaves the window, but not the connection. A large batch therefore keeps
 * waiting if it would probably expire after its admission.
 */

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** A batch is admitted while less than this is outstanding, so one of any size can pass. */
export const WINDOW_BYTES = 2 * 1024 * 1024;
/** A smaller batch costs a link so little that it is admitted however soon it expires. */
const LARGE_BYTES = 1024;
/** Below this many outstanding bytes, a delay says little about a link's speed. */
const BUSY_BYTES = WINDOW_BYTES / 8;
/** A large batch needs this many times its expected delay before its deadline. */
const DELAY_MARGIN = 1.5;

interface Batch {
  readonly bytes: number;
  /** The monotonic deadline. */
  readonly endMs: number;
}

interface OutstandingBatch extends Batch {
  readonly admittedMs: number;
  /** The outstanding bytes after its admission. */
  readonly loadBytes: number;
}

interface Waiter extends Batch {
  readonly resolve: (sequence: number) => void;
  readonly timer: Timer;
}

export class SessionWindow {
  private last = 0;
  /** The outstanding batches by number. A map keeps insertion order, so the first is the lowest. */
  private readonly used = new Map<number, OutstandingBatch>();
  private outstandingBytes = 0;
  /** How long the last large batch was outstanding, for each byte of its load. */
  private msPerByte = 0;
  /** The waiting batches in order of arrival. While there is capacity, all are short of time. */
  private readonly waiting = new Set<Waiter>();

  /** `size` is the maximum span from the lowest number in use to the newest, inclusive. */
  constructor(
    private readonly clock: Clock,
    private readonly size: number = limits.responsesPerSession,
  ) {}

  /** The lowest number in use. All commands below it are finished. */
  get lowest(): number {
    const [lowest] = this.used.keys();
    return lowest ?? this.last + 1;
  }

  /**
   * Resolves with the next number once a batch of `bytes` fits into the window. If that does not
   * happen by the monotonic time `endMs`, it rejects with `overloaded` for lack of numbers, and
   * otherwise with `unavailable`. Both guarantee that the batch has no effect.
   */
  async acquire(endMs: number, bytes: number): Promise<number> {
    const batch = { bytes, endMs };
    if (this.hasCapacity() && (!this.isBusy || this.hasTime(batch))) return this.next(batch);
    return await new Promise((resolve, reject) => {
      const timer = this.clock.after(Math.max(0, endMs - this.clock.monotonicMs()), () => {
        this.waiting.delete(waiter);
        const [code, reason] = this.hasFreeNumber()
          ? ["unavailable", "earlier commands of this node are still being replicated"] as const
          : ["overloaded", "too many other commands are pending on this node"] as const;
        reject(new TrilogError(code, `Cannot run command: ${reason}`));
      });
      const waiter: Waiter = { ...batch, resolve, timer };
      this.waiting.add(waiter);
    });
  }

  /** Releases the number of a command that has finished or was abandoned. */
  release(sequence: number): void {
    const batch = this.used.get(sequence);
    if (batch === undefined) return;
    const nowMs = this.clock.monotonicMs();
    this.used.delete(sequence);
    this.outstandingBytes -= batch.bytes;
    if (batch.bytes >= LARGE_BYTES) {
      const msPerByte = (nowMs - batch.admittedMs) / Math.max(BUSY_BYTES, batch.loadBytes);
      // An expiry gives only a lower bound for the delay.
      this.msPerByte = Math.max(msPerByte, nowMs >= batch.endMs ? this.msPerByte : 0);
    }
    this.admitWaiters();
  }

  /** Admits batches in order, but passes over those that are short of time. */
  private admitWaiters(): void {
    let probe: Waiter | null = null;
    for (const waiter of this.waiting) {
      if (!this.hasCapacity()) return;
      if (this.hasTime(waiter)) this.admit(waiter);
      else if (probe === null || waiter.endMs > probe.endMs) probe = waiter;
    }
    // The delay may stem from a pause or a failover, so the batch with the most time measures it again.
    if (probe !== null && !this.isBusy && this.hasCapacity()) this.admit(probe);
  }

  private admit(waiter: Waiter): void {
    this.waiting.delete(waiter);
    waiter.timer.cancel();
    waiter.resolve(this.next(waiter));
  }

  private hasTime({ bytes, endMs }: Batch): boolean {
    if (bytes < LARGE_BYTES) return true;
    const delayMs = this.msPerByte * Math.max(BUSY_BYTES, this.outstandingBytes + bytes);
    return this.clock.monotonicMs() + DELAY_MARGIN * delayMs <= endMs;
  }

  private hasCapacity(): boolean {
    return this.hasFreeNumber() && this.outstandingBytes < WINDOW_BYTES;
  }

  private get isBusy(): boolean {
    return this.outstandingBytes >= BUSY_BYTES;
  }

  private hasFreeNumber(): boolean {
    return this.last + 1 - this.lowest < this.size;
  }

  private next({ bytes, endMs }: Batch): number {
    assert(this.outstandingBytes < WINDOW_BYTES, "at most one batch exceeds the window");
    this.outstandingBytes += bytes;
    this.last += 1;
    const admittedMs = this.clock.monotonicMs();
    this.used.set(this.last, { bytes, endMs, admittedMs, loadBytes: this.outstandingBytes });
    return this.last;
  }
}
