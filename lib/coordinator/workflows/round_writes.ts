/**
 * This module queues the writes that join the next dispatch round besides the workers' reports: steps,
 * signals, notices and acknowledgements. It keeps their size within that of one entry.
 */

import type { Round } from "../jobs/dispatch/round.ts";

interface QueuedWrite {
  readonly bytes: number;
  readonly record: (round: Round) => () => unknown;
  readonly resolve: (result: unknown) => void;
  readonly reject: (reason: unknown) => void;
}

/** A round takes writes of up to this size, or one larger write. */
const ROUND_BYTES = 256 * 1024;

export class RoundWrites {
  private readonly queued: QueuedWrite[] = [];
  private inRound: { readonly write: QueuedWrite; readonly read: () => unknown }[] = [];
  private stopReason: Error | null = null;

  constructor(private readonly schedule: () => void) {}

  get isEmpty(): boolean {
    return this.queued.length === 0;
  }

  /** The size of the writes that the next round would take. */
  get nextBytes(): number {
    return this.queued.slice(0, this.nextCount).reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Calls `record` at the start of a round, when the state shows all earlier rounds. The function that
   * it returns is called right after the commit, and gives the result. Neither may throw. `bytes`
   * bounds what `record` adds to the entry.
   */
  submit<Result>(bytes: number, record: (round: Round) => () => Result): Promise<Result> {
    if (this.stopReason !== null) return Promise.reject(this.stopReason);
    return new Promise<Result>((resolve, reject) => {
      this.queued.push({ bytes, record, resolve: resolve as QueuedWrite["resolve"], reject });
      this.schedule();
    });
  }

  collect(round: Round): void {
    this.inRound = this.queued.splice(0, this.nextCount)
      .map((write) => ({ write, read: write.record(round) }));
  }

  onCommitted(): void {
    for (const { write, read } of this.inRound.splice(0)) write.resolve(read());
  }

  onFailed(reason: unknown): void {
    for (const { write } of this.inRound.splice(0)) write.reject(reason);
  }

  stop(reason: Error): void {
    this.stopReason = reason;
    for (const { reject } of this.queued.splice(0)) reject(reason);
  }

  private get nextCount(): number {
    let bytes = 0;
    const firstOver = this.queued.findIndex((write) => (bytes += write.bytes) > ROUND_BYTES);
    return firstOver < 0 ? this.queued.length : Math.max(1, firstOver);
  }
}
