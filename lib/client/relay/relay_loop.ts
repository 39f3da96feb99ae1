/** This module repeats one task of a relay at an interval, on request, and after failures. */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";

const FIRST_BACKOFF_MS = 500;
const LONGEST_BACKOFF_MS = 15_000;

export class RelayLoop {
  private readonly ended: Promise<void>;
  /** Settles with the next run that has not started yet. */
  private nextRun: PromiseWithResolvers<void> | null = null;
  private isWoken = false;
  private isStopped = false;
  private failures = 0;
  private endPause: () => void = () => {};

  /** `step` returns whether the run needs another step. */
  constructor(
    private readonly clock: Clock,
    private readonly intervalMs: number,
    private readonly step: () => Promise<boolean>,
    private readonly onFailure: (thrown: unknown) => void,
  ) {
    this.ended = this.repeat();
  }

  /** Starts a run soon. A backoff is kept, or a busy application would flood a failing server. */
  wake(): void {
    this.isWoken = true;
    if (this.failures === 0) this.endPause();
  }

  /** Starts a run soon, and settles with it. */
  run(): Promise<void> {
    if (this.isStopped) return Promise.reject(stoppedError());
    this.endPause();
    return (this.nextRun ??= Promise.withResolvers()).promise;
  }

  stop(): Promise<void> {
    this.isStopped = true;
    this.endPause();
    return this.ended;
  }

  private async repeat(): Promise<void> {
    while (!this.isStopped) {
      const { nextRun } = this;
      this.nextRun = null;
      this.isWoken = false;
      try {
        let hasMore = true;
        while (hasMore && !this.isStopped) {
          hasMore = await this.step();
          // A synchronous driver would otherwise never let the event loop turn.
          await this.clock.yieldIfBusy?.();
        }
        this.failures = 0;
        if (hasMore) nextRun?.reject(stoppedError());
        else nextRun?.resolve();
      } catch (thrown) {
        this.failures += 1;
        nextRun?.reject(thrown);
        this.onFailure(thrown);
      }
      await this.pause();
    }
    this.nextRun?.reject(stoppedError());
  }

  private async pause(): Promise<void> {
    const { failures } = this;
    if (this.isStopped || this.nextRun !== null || (this.isWoken && failures === 0)) return;
    const delayMs = failures === 0
      ? this.intervalMs
      : Math.min(LONGEST_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** (failures - 1));
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = this.clock.after(delayMs, this.endPause = () => resolve());
    await promise;
    timer.cancel();
  }
}

function stoppedError(): TrilogError {
  return new TrilogError("cancelled", "Cannot flush the relay: it was stopped");
}
