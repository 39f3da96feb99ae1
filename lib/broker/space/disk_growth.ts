/**
 * PURE. This module alone decides when a disk will be full at its present growth, and which topic
 * causes that. `explain`, the dashboard and the alert all read the result from one metric.
 *
 * The present growth is the lowest of the last three periods, so a burst no longer than one period
 * counts for nothing. A topic grows only where it exceeds its recent peak, because under retention
 * its size rises most of the time, and falls by a segment at once. Copies of old messages come to an
 * end by themselves, so they are no growth.
 */

const PERIOD_MS = 5 * 60_000;
const PERIODS = 3;
/** A peak is remembered for between one and two of these. */
const PEAK_MS = 86_400_000;
/** The name that stands for everything on the disk but logs. */
const OTHER_FILES = "";
/** The indexes and checkpoints that accompany copies take at most this share of their size. */
const COPY_OVERHEAD_SHARE = 1 / 8;

type Sizes = ReadonlyMap<string, number>;

interface Period {
  readonly bytesPerMs: number;
  readonly grownBytes: Sizes;
}

export interface Forecast {
  readonly fullInMs: number;
  /** It is empty if other files grow faster than any topic. */
  readonly topic: string;
}

export class DiskGrowth {
  private periods: Period[] = [];
  private last: Readonly<Record<"atMs" | "freeBytes" | "copiedBytes", number>> | null = null;
  private peaks: Sizes = new Map();
  private earlierPeaks: Sizes = new Map();
  private peaksSinceMs = -Infinity;

  isDue(nowMs: number): boolean {
    return this.last === null || nowMs - this.last.atMs >= PERIOD_MS;
  }

  /** The sizes in `topics` exclude all copies, whose total is `copiedBytes`. */
  record(atMs: number, freeBytes: number, topics: Sizes, copiedBytes = 0): void {
    // Only differences matter, so the size of the other files may lack that of the disk.
    const otherBytes = topics.values().reduce((rest, bytes) => rest - bytes, -freeBytes) -
      copiedBytes;
    const sizes = new Map(topics).set(OTHER_FILES, otherBytes);
    const [grownBytes, peaks] = [new Map<string, number>(), new Map<string, number>()];
    for (const [name, bytes] of sizes) {
      const peak = this.peaks.get(name) ?? Math.min(0, bytes);
      const excess = bytes - Math.max(peak, this.earlierPeaks.get(name) ?? peak);
      if (excess > 0) grownBytes.set(name, excess);
      peaks.set(name, Math.max(peak, bytes));
    }
    if (this.last !== null) {
      const overheadBytes = (copiedBytes - this.last.copiedBytes) * COPY_OVERHEAD_SHARE;
      if ((grownBytes.get(OTHER_FILES) ?? 0) <= overheadBytes) grownBytes.delete(OTHER_FILES);
      const totalBytes = grownBytes.values().reduce((sum, bytes) => sum + bytes, 0);
      const lostBytes = Math.min(totalBytes, this.last.freeBytes - freeBytes);
      const period = { bytesPerMs: lostBytes / (atMs - this.last.atMs), grownBytes };
      this.periods = [...this.periods, period].slice(-PERIODS);
    }
    this.last = { atMs, freeBytes, copiedBytes };
    if (atMs - this.peaksSinceMs < PEAK_MS) this.peaks = peaks;
    else [this.earlierPeaks, this.peaks, this.peaksSinceMs] = [peaks, sizes, atMs];
  }

  /** Returns null unless the disk has been filling steadily. */
  forecast(roomBytes: number): Forecast | null {
    if (this.periods.length < PERIODS) return null;
    // The slowest period also names the cause, because no burst distorts it.
    const { bytesPerMs, grownBytes } = this.periods
      .reduce((slowest, next) => next.bytesPerMs <= slowest.bytesPerMs ? next : slowest);
    if (bytesPerMs <= 0) return null;
    const [topic] = grownBytes.entries().reduce((most, next) => next[1] > most[1] ? next : most);
    return { fullInMs: Math.max(0, roomBytes) / bytesPerMs, topic };
  }
}
