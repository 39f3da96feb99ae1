/** This module wraps a disk and records the duration of its syncs as a metric. */

import type { Clock } from "../../../base/time/clock.ts";
import { limits } from "../../../base/limits.ts";
import { Histogram } from "../../../base/metrics.ts";
import type { Disk, DiskFile } from "./disk.ts";
import { DiskLayer, FileLayer } from "./disk_layer.ts";

/** Three such syncs in a row, as at the start of a segment, would put a leader's heartbeats at risk. */
const LONG_SYNC_MS = 50;
/** The weight of the latest sync in the moving share of long ones. */
const LATEST_WEIGHT = 1 / 8;
/** A late event loop makes some background syncs seem long, but rarely this share of them. */
const MOSTLY_LONG_SHARE = 3 / 4;

interface RunningSync {
  readonly startMs: number;
}

/** The durations of the syncs that have ended, and the time that the disk has spent in slow ones. */
export class SyncTimes extends Histogram {
  /** The total time for which slow syncs have blocked the process. */
  blockedMs = 0;
  /** The number of syncs that have ended. */
  ended = 0;
  /** The syncs in progress, oldest first. */
  private readonly running: RunningSync[] = [];
  private slowMs = 0;
  private countedUntilMs = -Infinity;
  private longShare = 0;

  /** Whether the recent syncs have taken so long that the process should not block for optional ones. */
  get areMostlyLong(): boolean {
    return this.longShare > MOSTLY_LONG_SHARE;
  }

  begin(startMs: number): RunningSync {
    const sync = { startMs };
    this.running.push(sync);
    return sync;
  }

  end(sync: RunningSync, nowMs: number, mode: "background" | "blocking"): void {
    const durationMs = nowMs - sync.startMs;
    this.longShare += LATEST_WEIGHT * (Number(durationMs > LONG_SYNC_MS) - this.longShare);
    if (durationMs > limits.slowSyncMs) {
      this.countSlowTime(nowMs);
      if (mode === "blocking") this.blockedMs += durationMs;
    }
    if (this.running.at(-1) === sync) this.running.pop();
    else this.running.splice(this.running.indexOf(sync), 1);
    this.ended += 1;
    this.observeMs(durationMs);
  }

  /** Returns the total time during which a slow sync was running, including one that still hangs. */
  countSlowTime(nowMs: number): number {
    const oldest = this.running.at(0);
    if (oldest !== undefined && nowMs - oldest.startMs > limits.slowSyncMs) {
      this.slowMs += nowMs - Math.max(oldest.startMs, this.countedUntilMs);
      this.countedUntilMs = nowMs;
    }
    return this.slowMs;
  }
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
    const sync = this.syncTimes.begin(this.clock.monotonicMs());
    try {
      await super.sync();
    } finally {
      this.syncTimes.end(sync, this.clock.monotonicMs(), "background");
    }
  }

  override syncNow(): void {
    const sync = this.syncTimes.begin(this.clock.monotonicMs());
    try {
      super.syncNow();
    } finally {
      this.syncTimes.end(sync, this.clock.monotonicMs(), "blocking");
    }
  }
}
