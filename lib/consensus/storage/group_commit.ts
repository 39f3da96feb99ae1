/**
 * This module implements group commit. At most one sync is in flight, and all requests made in the
 * meantime share the next one. A failure is permanent, because the kernel drops the dirty pages
 * after a failed fsync, and a later fsync would report success for lost data.
 */

import { TrilogError } from "../../base/errors.ts";

export class GroupCommit {
  private running: Promise<void> | null = null;
  private queued: Promise<void> | null = null;
  private failure: TrilogError | null = null;

  /** `flush` makes everything durable that was written before it was called. */
  constructor(private readonly flush: () => Promise<void>) {}

  inFlight(): boolean {
    return this.running !== null;
  }

  get hasFailed(): boolean {
    return this.failure !== null;
  }

  /** Resolves when everything written before this call is durable. */
  sync(): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    // The previous sync may just have finished. The queued one has not started yet, so it covers
    // this call.
    if (this.queued !== null) return this.queued;
    if (this.running === null) return this.start();
    this.queued = this.running.then(() => {
      this.queued = null;
      return this.start();
    });
    return this.queued;
  }

  /** Throws the error that made this log unusable, if there was one. */
  check(): void {
    if (this.failure !== null) throw this.failure;
  }

  /** Marks this log as permanently failed, and returns the error to throw. */
  poison(thrown: unknown): TrilogError {
    this.failure ??= thrown instanceof TrilogError && thrown.code === "disk_failed"
      ? thrown
      : new TrilogError("disk_failed", `Cannot use log: ${String(thrown)}`, { cause: thrown });
    return this.failure;
  }

  /** Runs an essential operation. Any error from it marks the log as permanently failed. */
  runOrPoison(operation: () => void): void {
    try {
      operation();
    } catch (thrown) {
      throw this.poison(thrown);
    }
  }

  private start(): Promise<void> {
    if (this.failure !== null) return Promise.reject(this.failure);
    return this.running = this.flush().then(
      () => {
        this.running = null;
      },
      (thrown) => {
        this.running = null;
        throw this.poison(thrown);
      },
    );
  }
}
