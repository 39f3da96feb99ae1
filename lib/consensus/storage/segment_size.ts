/**
 * This module determines the size at which a segment is full. Only whole segments are deleted, so a
 * log must have several before any data can be deleted. The segment size is therefore limited to a
 * fraction of the log's size limit or of the available disk space, whichever is smaller.
 */

import { limits } from "../../base/limits.ts";
import type { Disk } from "./disks/disk.ts";

/**
 * The minimum number of segments into which the size limit or the available disk space is divided.
 */
export const MIN_SEGMENTS = 8;
/** A small disk or size limit does not reduce the segment size below this. */
const MIN_BYTES = 1024 * 1024;

export class SegmentSize {
  private availableBytes = Infinity;

  /** `logBytes` is the log's current size on disk. */
  constructor(
    private readonly disk: Disk,
    private readonly configuredBytes: number,
    logBytes: number,
  ) {
    this.measure(logBytes);
  }

  /**
   * Measures the disk space that is available to a log of `logBytes` bytes. It is called at each
   * roll.
   */
  measure(logBytes: number): void {
    const freeBytes = this.disk.freeBytes();
    this.availableBytes = freeBytes === null ? Infinity : freeBytes + logBytes;
  }

  /** Returns the size at which a segment is full. See `SegmentLimits` for `retainedBytes`. */
  bytesFor(retainedBytes: number): number {
    const retained = retainedBytes === 0 ? Infinity : retainedBytes;
    const part = Math.floor(Math.min(retained, this.availableBytes) / MIN_SEGMENTS);
    return Math.min(this.configuredBytes, limits.segmentBytes, Math.max(part, MIN_BYTES));
  }
}
