/**
 * PURE. A disk's margin is the free space that streams leave for jobs and keys. A margin begins or
 * grows only while twice its size is free, so that doing so refuses no write.
 */

const DEFAULT_SHARE = 0.05;
const MIN_DEFAULT_BYTES = 32 * 2 ** 20;
const MAX_DEFAULT_BYTES = 2 * 2 ** 30;
/**
 * A margin is kept for this long after it was last needed. Locks come and go, and a broker that has
 * just started does not know yet whether the cluster has work groups.
 */
const LINGER_MS = 60_000;

export class MarginSize {
  /** The margin in force. */
  bytes: number;
  /** The further free space without which the margin cannot begin, or reach a configured size. */
  missingBytes = 0;

  constructor(
    storedBytes: number,
    private readonly configuredBytes: number | undefined,
    private neededAtMs: number,
  ) {
    this.bytes = Math.min(storedBytes, configuredBytes ?? MAX_DEFAULT_BYTES);
  }

  /** `freeBytes` is infinite on a disk without a fixed size. */
  update(nowMs: number, isNeeded: boolean, usedBytes: number, freeBytes: number): void {
    this.missingBytes = 0;
    if (isNeeded) {
      this.neededAtMs = nowMs;
      const wantedBytes = this.configuredBytes ?? defaultBytes(usedBytes + freeBytes);
      if (wantedBytes <= this.bytes || freeBytes >= 2 * wantedBytes) this.bytes = wantedBytes;
      else if (this.bytes < (this.configuredBytes ?? 1)) {
        this.missingBytes = 2 * wantedBytes - freeBytes;
      }
    } else if (nowMs - this.neededAtMs >= LINGER_MS) this.bytes = 0;
  }
}

function defaultBytes(availableBytes: number): number {
  if (availableBytes === Infinity) return 0;
  const shareBytes = Math.floor(availableBytes * DEFAULT_SHARE);
  return Math.min(MAX_DEFAULT_BYTES, Math.max(MIN_DEFAULT_BYTES, shareBytes));
}
