/**
 * This module makes the large requests of clients wait for each other in a server with little
 * memory. A request is copied several times until it is stored, so a burst would otherwise fill the
 * process. A request that waits stays in its socket, which slows its sender down.
 *
 * Each protocol ends the wait before its clients time out. Otherwise a long line would consist of
 * requests that their senders have already abandoned, and no request would succeed.
 */

import { ByteReservations, type Release } from "./byte_reservations.ts";
import type { Clock } from "../time/clock.ts";
import { limits } from "../limits.ts";

/** A request up to this size never waits, because it is no larger than a connection's read buffer. */
export const UNTHROTTLED_BYTES = 64 * 1024;
/** A request in JSON takes about this many times its size while it is handled. */
const COPIES = 6;

/**
 * Returns the reservations for the requests above {@link UNTHROTTLED_BYTES}, or null if the memory
 * for clients is not below its fixed limit. A request stops delaying others after `expiryMs`.
 */
export function requestThrottle(
  clock: Clock,
  maxClientBufferBytes: number | undefined,
  expiryMs: number,
): ByteReservations | null {
  const bytes = maxClientBufferBytes ?? Infinity;
  if (bytes >= limits.clientsBufferBytes) return null;
  return new ByteReservations(clock, bytes / COPIES, expiryMs);
}

/** Waits for a reservation, and resolves with null if that takes too long or `signal` aborts. */
export type WaitForTurn = (bytes: number, signal: AbortSignal) => Promise<Release | null>;

/**
 * Returns the wait of a protocol whose requests wait much longer than the others of a throttle. They
 * first wait among themselves, so that only as many as fit into the throttle are in the shared line.
 * Otherwise a burst of them would make that line too long for every other request.
 */
export function separateLine(
  clock: Clock,
  throttle: ByteReservations,
  maxWaitMs: number,
): WaitForTurn {
  const line = new ByteReservations(clock, throttle.capacityBytes, maxWaitMs);
  return async (bytes, signal) => {
    const endMs = clock.monotonicMs() + maxWaitMs;
    const leave = await line.reserveWithin(maxWaitMs, bytes, signal);
    if (leave === null) return null;
    const remainingMs = Math.max(0, Math.ceil(endMs - clock.monotonicMs()));
    return await throttle.reserveWithin(remainingMs, bytes, signal).finally(leave);
  };
}
