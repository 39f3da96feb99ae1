/**
 * A broker's margin is the free space that streams leave for jobs and keys. A margin begins or grows
 * only while twice its size is free, so that doing so refuses no write. Its size is stored, because
 * a stream that the margin has stopped could otherwise fill that space after a restart.
 */

import type { Clock } from "../../base/time/clock.ts";
import { MARGIN_FILE } from "../../consensus/storage/directory/layout.ts";
import { type Disk, tryWrite, withFile } from "../../consensus/storage/disks/disk.ts";

const DEFAULT_SHARE = 0.05;
const MIN_DEFAULT_BYTES = 32 * 2 ** 20;
const MAX_DEFAULT_BYTES = 2 * 2 ** 30;
/**
 * A margin is kept for this long after it was last needed. Locks come and go, and a broker that has
 * just started does not know yet whether the cluster has work groups.
 */
const LINGER_MS = 60_000;
/** The default follows the available space, so only a change by this fraction is stored. */
const STORED_CHANGE = 1 / 8;
/** The file has the size twice. It is never synced, and copies that differ mean no margin. */
const FILE_BYTES = 16;

export class MarginSize {
  /** The margin in force. */
  bytes: number;
  /** The further free space without which the margin cannot begin, or reach a configured size. */
  missingBytes = 0;
  private storedBytes: number;
  private neededAtMs: number;

  constructor(
    private readonly disk: Disk,
    private readonly clock: Clock,
    private readonly configuredBytes: number | undefined,
  ) {
    this.storedBytes = readSize(disk);
    this.bytes = Math.min(this.storedBytes, configuredBytes ?? MAX_DEFAULT_BYTES);
    this.neededAtMs = clock.monotonicMs();
  }

  /** `freeBytes` is infinite on a disk without a fixed size. */
  update(isNeeded: boolean, usedBytes: number, freeBytes: number): void {
    const nowMs = this.clock.monotonicMs();
    this.missingBytes = 0;
    if (isNeeded) {
      this.neededAtMs = nowMs;
      const wantedBytes = this.configuredBytes ?? defaultBytes(usedBytes + freeBytes);
      if (wantedBytes <= this.bytes || freeBytes >= 2 * wantedBytes) this.bytes = wantedBytes;
      else if (this.bytes < (this.configuredBytes ?? 1)) {
        this.missingBytes = 2 * wantedBytes - freeBytes;
      }
    } else if (nowMs - this.neededAtMs >= LINGER_MS) this.bytes = 0;
    const toleranceBytes = this.configuredBytes === undefined ? this.bytes * STORED_CHANGE : 0;
    if (Math.abs(this.bytes - this.storedBytes) <= toleranceBytes) return;
    if (tryWrite(() => writeSize(this.disk, this.bytes))) this.storedBytes = this.bytes;
  }
}

function defaultBytes(availableBytes: number): number {
  if (availableBytes === Infinity) return 0;
  const shareBytes = Math.floor(availableBytes * DEFAULT_SHARE);
  return Math.min(MAX_DEFAULT_BYTES, Math.max(MIN_DEFAULT_BYTES, shareBytes));
}

function readSize(disk: Disk): number {
  if (!disk.exists(MARGIN_FILE)) return 0;
  const content = new Uint8Array(FILE_BYTES);
  withFile(disk, MARGIN_FILE, "read", (file) => file.readAt(0, content));
  const [bytes, copy] = new Float64Array(content.buffer);
  return bytes === copy && Number.isSafeInteger(bytes) && bytes > 0 ? bytes : 0;
}

function writeSize(disk: Disk, bytes: number): void {
  const content = new Uint8Array(Float64Array.of(bytes, bytes).buffer);
  withFile(disk, MARGIN_FILE, "either", (file) => file.writeAt(0, content));
}
