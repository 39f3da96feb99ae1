/**
 * This module makes large transfers wait for each other, so that only a few of them occupy memory
 * at a time. Reservations are granted in the order of their requests. Each one expires, because a
 * client that stalls during its transfer must not block the others. The limit on the memory of all
 * clients then disconnects stalled clients when that becomes necessary.
 */

import type { Clock } from "../time/clock.ts";

/** The default time after which a reservation no longer counts. */
const EXPIRY_MS = 10_000;

/** Ends a reservation. Further calls have no effect. */
export type Release = () => void;

interface Waiter {
  readonly bytes: number;
  readonly grant: () => void;
}

export class ByteReservations {
  private reservedBytes = 0;
  private readonly waiters = new Set<Waiter>();

  /** A single reservation may exceed `capacityBytes`. */
  constructor(
    private readonly clock: Clock,
    readonly capacityBytes: number,
    private readonly expiryMs = EXPIRY_MS,
  ) {}

  /** Resolves when `bytes` are reserved. If `signal` is aborted first, it resolves with null. */
  reserve(bytes: number, signal?: AbortSignal): Promise<Release | null> {
    if (signal?.aborted) return Promise.resolve(null);
    return new Promise((resolve) => {
      const cancel = () => {
        this.waiters.delete(waiter);
        resolve(null);
        this.grantWaiting();
      };
      const grant = () => {
        signal?.removeEventListener("abort", cancel);
        resolve(this.take(bytes));
      };
      const waiter = { bytes, grant };
      signal?.addEventListener("abort", cancel, { once: true });
      this.waiters.add(waiter);
      this.grantWaiting();
    });
  }

  /** Like {@link reserve}, but also resolves with null after a wait of `maxWaitMs`. */
  async reserveWithin(
    maxWaitMs: number,
    bytes: number,
    signal: AbortSignal,
  ): Promise<Release | null> {
    if (signal.aborted) return null;
    const immediate = this.tryReserve(bytes);
    if (immediate !== null) return immediate;
    const ending = new AbortController();
    const end = () => ending.abort();
    const timer = this.clock.after(maxWaitMs, end);
    signal.addEventListener("abort", end);
    const release = await this.reserve(bytes, ending.signal);
    signal.removeEventListener("abort", end);
    timer.cancel();
    return release;
  }

  /** Reserves `bytes` if that needs no wait, and otherwise returns null. */
  tryReserve(bytes: number): Release | null {
    return this.waiters.size === 0 && this.hasRoom(bytes) ? this.take(bytes) : null;
  }

  private hasRoom(bytes: number): boolean {
    return this.reservedBytes === 0 || this.reservedBytes + bytes <= this.capacityBytes;
  }

  private take(bytes: number): Release {
    let isReserved = true;
    const release = () => {
      if (!isReserved) return;
      isReserved = false;
      expiry.cancel();
      this.reservedBytes -= bytes;
      this.grantWaiting();
    };
    const expiry = this.clock.after(this.expiryMs, release);
    this.reservedBytes += bytes;
    return release;
  }

  private grantWaiting(): void {
    for (const waiter of this.waiters) {
      if (!this.hasRoom(waiter.bytes)) return;
      this.waiters.delete(waiter);
      waiter.grant();
    }
  }
}
