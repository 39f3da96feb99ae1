/** This module wraps a disk and records the duration of its syncs as a metric. */

import type { Clock } from "../../base/clock.ts";
import { Histogram } from "../../base/metrics.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { DiskLayer, FileLayer } from "./disk_layer.ts";

/** The durations of the syncs that have ended. */
export class SyncTimes extends Histogram {
  /** The number of syncs in progress. A sync that hangs appears nowhere else. */
  running = 0;
}

export class TimedDisk extends DiskLayer {
  constructor(
    disk: Disk,
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly syncTimes: SyncTimes,
  ) {
    super(disk);
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    return new TimedFile(super.open(path, mode), this.clock, this.syncTimes);
  }
}

class TimedFile extends FileLayer {
  constructor(
    file: DiskFile,
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly syncTimes: SyncTimes,
  ) {
    super(file);
  }

  override async sync(): Promise<void> {
    const startMs = this.clock.monotonicMs();
    this.syncTimes.running += 1;
    try {
      await super.sync();
    } finally {
      this.syncTimes.running -= 1;
    }
    this.syncTimes.observeMs(this.clock.monotonicMs() - startMs);
  }

  override syncNow(): void {
    const startMs = this.clock.monotonicMs();
    super.syncNow();
    this.syncTimes.observeMs(this.clock.monotonicMs() - startMs);
  }
}
