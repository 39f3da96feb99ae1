/**
 * This module writes a snapshot in slices, so that a large snapshot blocks neither the process nor
 * the disk for long. The file is synced every few MiB, because a log sync may have to wait for its
 * unsynced data.
 */

import { type Clock, type Timer, yieldToEventLoop } from "../../../base/time/clock.ts";
import type { SnapshotWriter } from "../../storage/store.ts";

/** The number of bytes that are written between two syncs. */
export const SYNC_BYTES = 4 * 1024 * 1024;
/** The delay between two slices. */
const SLICE_DELAY_MS = 1;

export class SnapshotTask {
  private cancelled = false;
  private paused: { readonly timer: Timer; readonly resume: () => void } | null = null;
  private unsynced = 0;

  constructor(readonly writer: SnapshotWriter, private readonly clock: Clock) {}

  /**
   * Writes all parts, `sliceBytes` at a time. Resolves to false if the task was cancelled, and
   * rejects with the writer's errors.
   */
  async writeAll(parts: Iterable<Uint8Array>, sliceBytes: number): Promise<boolean> {
    let remainingBytes = sliceBytes;
    for (const part of parts) {
      for (let at = 0; at < part.length;) {
        const slice = part.subarray(at, at + remainingBytes);
        this.write(slice);
        at += slice.length;
        remainingBytes -= slice.length;
        if (remainingBytes > 0) continue;
        remainingBytes = sliceBytes;
        await this.pause();
        if (this.wantsSync) await this.sync();
        if (this.cancelled) return false;
      }
    }
    return true;
  }

  write(part: Uint8Array): void {
    this.writer.write(part);
    this.unsynced += part.length;
  }

  /** Whether the file should be synced before more is written. */
  get wantsSync(): boolean {
    return this.unsynced >= SYNC_BYTES;
  }

  /** Syncs the data written so far. Resolves to false if the task was cancelled. */
  async sync(): Promise<boolean> {
    if (this.cancelled) return false;
    this.unsynced = 0;
    try {
      await this.writer.sync();
    } catch (error) {
      if (!this.cancelled) throw error;
    }
    return !this.cancelled;
  }

  /**
   * Finishes the snapshot, verifies it by reading it back, and gives it its final name. Resolves
   * like {@link writeAll}. The last step blocks the process, and `measure` may record its duration.
   */
  async store(measure = (publish: () => void): void => publish()): Promise<boolean> {
    if (this.cancelled) return false;
    this.writer.end();
    // The task may have been cancelled after the sync finished.
    if (!await this.sync() || this.cancelled) return false;
    while (!this.writer.check()) {
      await yieldToEventLoop(this.clock);
      if (this.cancelled) return false;
    }
    measure(() => this.writer.publish());
    return true;
  }

  /** Waits for the next event-loop turn. Resolves to false if the task was cancelled. */
  async yieldToOthers(): Promise<boolean> {
    await yieldToEventLoop(this.clock);
    return !this.cancelled;
  }

  /** Discards the partial file. It has no effect once the snapshot is stored. */
  cancel(): void {
    this.cancelled = true;
    this.writer.abort();
    // Resume the write loop so that it exits and releases the source of its parts.
    this.paused?.timer.cancel();
    this.paused?.resume();
  }

  private async pause(): Promise<void> {
    await new Promise<void>((resume) => {
      this.paused = { timer: this.clock.after(SLICE_DELAY_MS, resume), resume };
    });
    this.paused = null;
  }
}
