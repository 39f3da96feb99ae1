/**
 * This module shares a broker's free disk space among the copies of an unclean recovery. Copies that
 * do not fit together run one after the other, and each may free its old log for the next. The
 * recovery therefore needs room only for its largest log.
 */

import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { TrilogError } from "../../base/errors.ts";
import { roundedSize } from "../../base/text/units.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";

export class CopyRoom {
  /** The size of the logs that are being copied or are waiting for that. */
  private pendingBytes = 0;
  /** The size of the logs that are being copied. */
  private runningBytes = 0;
  private readonly admissions = new KeyedMutex<"admit">(Infinity);
  private onCopyEnded = (): void => {};

  constructor(private readonly disk: Pick<Disk, "freeBytes">) {}

  private get freeBytes(): number {
    return this.disk.freeBytes() ?? Infinity;
  }

  /** Runs `copy` once `bytes` are free for it. Throws `disk_full` if waiting cannot free them. */
  async run(group: string, bytes: number, copy: () => Promise<void>): Promise<void> {
    this.pendingBytes += bytes;
    try {
      await this.admissions.run("admit", () => this.reserve(group, bytes));
      await copy().finally(() => {
        this.runningBytes -= bytes;
        this.onCopyEnded();
      });
    } finally {
      this.pendingBytes -= bytes;
    }
  }

  /**
   * Returns whether the disk can afford to keep an old log. That is the case while all logs would fit
   * into it once more, so that old files never hinder a later copy. `openBytes` is the size of the
   * logs that are in use.
   */
  mayKeepOldLog(openBytes: number): boolean {
    return this.freeBytes >= openBytes + this.pendingBytes;
  }

  private async reserve(group: string, bytes: number): Promise<void> {
    while (this.runningBytes > 0 && this.freeBytes < this.runningBytes + bytes) {
      await new Promise<void>((resolve) => this.onCopyEnded = resolve);
    }
    const { freeBytes } = this;
    // Without this check, every retry of the copy would fill the disk.
    if (freeBytes < bytes) {
      const reason = `the copy needs ${roundedSize(bytes)}, but only ${roundedSize(freeBytes)} ` +
        "are free. Enlarge the disk, or move other files off it";
      throw new TrilogError("disk_full", `Cannot copy the log of ${group}: ${reason}`);
    }
    this.runningBytes += bytes;
  }
}
