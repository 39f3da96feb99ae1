/**
 * PURE. This module lets all bulk work of a process share one time slice between two polls of the
 * network. Bulk work is compaction, and the large requests and responses of clients. If each such task
 * yielded on its own, the others would use up its wait, and small requests would stay unread.
 */

import { type Clock, TIME_SLICE_MS, yieldToEventLoop } from "../time/clock.ts";

/** Returns an implementation of {@link Clock.bulkTurn}. Tasks resume in the order of their calls. */
export function bulkTurns(clock: Pick<Clock, "monotonicMs" | "nextTurn">): () => Promise<void> {
  const waiting: (() => void)[] = [];
  let sliceEndMs = -Infinity;
  let isServing = false;
  const resumeOne = () => {
    waiting.shift()!();
    // The task's time is known only in the next turn, because it runs in a microtask.
    clock.nextTurn(serve);
  };
  const startSlice = () => {
    sliceEndMs = clock.monotonicMs() + TIME_SLICE_MS;
    resumeOne();
  };
  const serve = () => {
    if (waiting.length === 0) isServing = false;
    else if (clock.monotonicMs() < sliceEndMs) resumeOne();
    else clock.nextTurn(startSlice, true);
  };
  return () =>
    new Promise((resolve) => {
      waiting.push(resolve);
      if (!isServing) clock.nextTurn(serve);
      isServing = true;
    });
}

/** Like `yieldToEventLoop`, for a task that may also wait for other bulk work. */
export function yieldFromBulkWork(clock: Pick<Clock, "nextTurn" | "bulkTurn">): Promise<void> {
  return clock.bulkTurn?.() ?? yieldToEventLoop(clock);
}

/** A smaller request or response is no bulk work. */
const MIN_BULK_BYTES = 64 * 1024;
const TURN_BYTES = 512 * 1024;

/** Makes a client's connection wait for its turn after each half megabyte of bulk work. */
export class BulkPacer {
  private bytes = 0;

  constructor(private readonly clock: Pick<Clock, "bulkTurn">) {}

  /** Records the size of a request or a response. */
  charge(bytes: number): void {
    if (bytes >= MIN_BULK_BYTES) this.bytes += bytes;
  }

  /** Returns a promise if the connection must wait before it reads its next request. */
  pause(): Promise<void> | undefined {
    if (this.bytes < TURN_BYTES) return undefined;
    this.bytes = 0;
    return this.clock.bulkTurn?.();
  }
}
