/**
 * PURE. This module lets the event loop turn during an application's loop whose awaits all resolve
 * without I/O, such as a loop over messages that are already fetched. Such a loop would otherwise
 * keep the process from sending heartbeats, renewing leases and committing offsets.
 */

import { type Clock, yieldToEventLoop } from "../time/clock.ts";

/**
 * How long all such loops together may run between two turns. A turn costs about 0.25 ms, and the
 * shortest session and the shortest lease last a second.
 */
export const BUSY_SLICE_MS = 50;

/** Returns an implementation of {@link Clock.yieldIfBusy}, which all loops of a process share. */
export function busyLoopYielder(
  clock: Pick<Clock, "monotonicMs" | "nextTurn">,
): () => Promise<void> | null {
  let sliceEndMs = clock.monotonicMs() + BUSY_SLICE_MS;
  let turn: Promise<void> | null = null;
  const startSlice = () => {
    turn = null;
    sliceEndMs = clock.monotonicMs() + BUSY_SLICE_MS;
  };
  return () =>
    clock.monotonicMs() < sliceEndMs ? null : turn ??= yieldToEventLoop(clock).then(startSlice);
}
