/**
 * This module sizes a broker's spare file (`spare_disk.ts`), and decides whether its disk counts as
 * full. That is the case while the file is spent, or while a recent write would not fit beside it.
 * See "Full disks" in DESIGN.md.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import { metric } from "../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { DiskReport } from "../../../consensus/net/reports/disk_report.ts";
import type { Disk } from "../../../consensus/storage/disks/disk.ts";
import { SpareDisk } from "../../../consensus/storage/disks/spare_disk.ts";
import { type DiskUsage, SPARE_SHARE, UNKNOWN_USAGE } from "../../protocol/cluster/disk_room.ts";
import type { Marks } from "../../../base/marks.ts";

const MIB = 1024 * 1024;
/** A broker that stores less has too little to free, and needs no spare file. */
const MIN_STORED_BYTES = MIB;
/** The space for two segments is at least this much, because job outcomes need room as well. */
const MIN_SEGMENTS_BYTES = 4 * MIB;
/** With this much free space, even a broker that stores little reserves {@link MIN_SEGMENTS_BYTES}. */
const AMPLE_FREE_BYTES = 16 * MIN_SEGMENTS_BYTES;
/** The logs are measured again when this fraction of their size has been written. */
const GROWTH_BETWEEN_MEASUREMENTS = 1 / 8;
/** The free space is read again when this fraction of the spare file's size has been admitted. */
const ADMITTED_BETWEEN_READINGS = 1 / 8;
const MIN_ADMITTED_BYTES = 64 * 1024;
/** The time after which a write that did not fit no longer makes the disk count as full. */
const SHORTAGE_MS = 10_000;
/** A reading of the free space is reused for about as long as a write takes to reach the disk. */
const RECENT_READING_MS = 5;

export interface DiskSpaceOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly marks?: Marks | undefined;
  readonly replicas: () => Iterable<Replica>;
  /** Whether a replica still waits to be opened, so that `replicas` omits some of the stored data. */
  readonly hasUnopened: () => boolean;
  /** Called when {@link DiskSpace.isFull} has changed. */
  readonly onChange: () => void;
  readonly onFailed: (error: unknown) => void;
}

export class DiskSpace {
  readonly disk: SpareDisk;
  isFull = false;
  /** The number of writes so far. */
  writeCount = 0;
  /** The size of the logs and their newest checkpoints, as last measured. */
  private storedBytes = 0;
  private wantedSpareBytes = 0;
  private writtenBytes = 0;
  private hasChanged = true;
  private admissibleBytes = 0;
  /** The admitted bytes that have not reached the disk, so that its free space still includes them. */
  private unwrittenBytes = 0;
  /** The last write that did not fit. */
  private shortage: { readonly bytes: number; readonly untilMs: number } | null = null;
  private recentRoom = { bytes: 0, atMs: -Infinity };
  private state: "starting" | "idle" | "check_scheduled" | "stopped" = "starting";

  constructor(private readonly options: DiskSpaceOptions) {
    this.disk = new SpareDisk(options.disk, {
      onWritten: (bytes) => {
        this.writeCount += 1;
        this.writtenBytes += bytes;
        this.recentRoom.bytes -= bytes;
        this.unwrittenBytes = Math.max(0, this.unwrittenBytes - bytes);
        if (this.hasGrown) this.checkSoon();
      },
      onRemoved: () => {
        this.hasChanged = true;
        // The spare file takes the freed space before other writes do.
        if (this.disk.isSpent) this.checkSoon();
      },
      onFull: (bytes) => this.recordShortage(bytes),
    });
  }

  /** Call it once the replicas are open, because their size determines that of the spare file. */
  start(): void {
    this.state = "idle";
    this.check();
  }

  stop(): void {
    this.state = "stopped";
  }

  /** Adjusts the spare file, and notices space that has become free. Call it regularly. */
  check(): void {
    if (this.state === "stopped") return;
    if (this.hasChanged || this.hasGrown) this.measure();
    try {
      if (this.disk.resize(this.wantedSpareBytes)) this.checkSoon();
    } catch (thrown) {
      return this.options.onFailed(thrown);
    }
    const { shortage } = this;
    const isOver = shortage !== null &&
      (this.freeBytes() >= shortage.bytes || this.options.clock.monotonicMs() >= shortage.untilMs);
    if (isOver) this.shortage = null;
    this.admissibleBytes = 0;
    // A proposal that has failed is never written.
    this.unwrittenBytes = 0;
    this.updateIsFull();
  }

  /**
   * Reserves space for `bytes` of new data. If they do not fit without the spare file, it marks the
   * disk as full and returns false. Each of the group's `voters` may be admitting data for this disk
   * at the same time, so this broker gets only its share of the space.
   */
  tryReserve(bytes: number, voters: number): boolean {
    if (this.isFull) return false;
    this.admissibleBytes -= bytes;
    if (this.admissibleBytes < 0) {
      const leftBytes = this.freeBytes() / voters - this.unwrittenBytes - bytes;
      if (leftBytes < 0) {
        this.recordShortage(bytes * voters);
        return false;
      }
      const stepBytes = this.disk.sizeBytes * ADMITTED_BETWEEN_READINGS;
      this.admissibleBytes = Math.min(leftBytes, Math.max(MIN_ADMITTED_BYTES, stepBytes));
    }
    this.unwrittenBytes += bytes;
    return true;
  }

  report(): DiskReport {
    // Under a quota, the file system reports space that the spare file could not get.
    const freeBytes = this.disk.isSpent ? 0 : this.freeBytes();
    return { isFull: this.isFull, roomBytes: freeBytes + this.disk.sizeBytes };
  }

  /** Everything written since the last measurement counts as stored, so the result errs on the high side. */
  usage(): DiskUsage {
    const freeBytes = this.disk.isSpent ? 0 : this.disk.freeBytes();
    if (freeBytes === null) return UNKNOWN_USAGE;
    return { usedBytes: this.storedBytes + this.writtenBytes + this.disk.sizeBytes, freeBytes };
  }

  /** Returns the room that {@link report} shows, without a system call for each of many steps. */
  recentRoomBytes(): number {
    const atMs = this.options.clock.monotonicMs();
    if (atMs - this.recentRoom.atMs >= RECENT_READING_MS) {
      this.recentRoom = { bytes: this.report().roomBytes, atMs };
    }
    return this.recentRoom.bytes;
  }

  metricFamilies(): MetricFamily[] {
    const usedBytes = sizesOf(this.options.replicas()).storedBytes + this.disk.sizeBytes;
    return [
      metric("trilog_disk_used_ratio", usedBytes / Math.max(1, usedBytes + this.freeBytes())),
      metric("trilog_disk_spare_bytes", this.disk.sizeBytes),
      metric("trilog_disk_full", Number(this.isFull)),
    ];
  }

  private freeBytes(): number {
    return this.disk.freeBytes() ?? Infinity;
  }

  private get hasGrown(): boolean {
    const stepBytes = Math.max(MIN_STORED_BYTES, this.storedBytes) * GROWTH_BETWEEN_MEASUREMENTS;
    return this.writtenBytes > stepBytes;
  }

  private measure(): void {
    const { storedBytes, segmentBytes, checkpointBytes } = sizesOf(this.options.replicas());
    const neededBytes = Math.max(MIN_SEGMENTS_BYTES, 2 * segmentBytes) + checkpointBytes;
    // The coordinators need their room however little is stored, and keep it while the disk fills.
    const isAffordable = this.disk.targetBytes >= MIN_SEGMENTS_BYTES ||
      (this.disk.freeBytes() ?? 0) >= AMPLE_FREE_BYTES;
    const allowedBytes = Math.max(
      Math.floor(storedBytes * SPARE_SHARE),
      isAffordable ? MIN_SEGMENTS_BYTES : 0,
    );
    this.wantedSpareBytes = storedBytes < MIN_STORED_BYTES
      ? 0
      : Math.min(neededBytes, allowedBytes);
    this.storedBytes = storedBytes;
    this.writtenBytes = 0;
    this.hasChanged = false;
    if (this.wantedSpareBytes < this.disk.targetBytes && this.options.hasUnopened()) {
      // The measurement is incomplete, and another program would keep whatever the file releases.
      this.wantedSpareBytes = this.disk.targetBytes;
      this.hasChanged = true;
    }
  }

  private checkSoon(): void {
    if (this.state !== "idle") return;
    this.state = "check_scheduled";
    this.options.clock.nextTurn(() => {
      if (this.state === "check_scheduled") this.state = "idle";
      this.check();
    });
  }

  /** Makes the disk count as full until `bytes` fit, or for a few seconds. */
  recordShortage(bytes: number): void {
    this.shortage = { bytes, untilMs: this.options.clock.monotonicMs() + SHORTAGE_MS };
    if (this.state !== "starting") this.updateIsFull();
  }

  private updateIsFull(): void {
    const isFull = this.disk.isSpent || this.shortage !== null;
    if (isFull === this.isFull) return;
    this.isFull = isFull;
    const { logger, onChange } = this.options;
    if (isFull) {
      this.options.marks?.reach("disk_full");
      logger.warn("the disk is full; new messages and keys are refused until space is freed");
    } else logger.info("the disk has space for new messages and keys again");
    onChange();
  }
}

/** Returns the size of all logs and checkpoints, and of the largest segment and checkpoint. */
function sizesOf(replicas: Iterable<Replica>) {
  let [storedBytes, segmentBytes, checkpointBytes] = [0, 0, 0];
  for (const { store, checkpoints } of replicas) {
    storedBytes += store.bytes() + checkpoints.newestBytes;
    checkpointBytes = Math.max(checkpointBytes, checkpoints.newestBytes);
    for (const { bytes } of store.segmentStarts()) segmentBytes = Math.max(segmentBytes, bytes);
  }
  return { storedBytes, segmentBytes, checkpointBytes };
}
