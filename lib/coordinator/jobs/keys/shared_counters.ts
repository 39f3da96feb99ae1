/**
 * PURE. This module keeps the recent starts of any number of keys in a fixed amount of memory. It
 * has one count-min sketch for each quarter of the rate's period. A sketch may report too many
 * starts for a key, and too late ones, but never too few.
 */

import { murmur2 } from "../../../protocol/batch/murmur2.ts";
import { xxHash32 } from "../../../protocol/batch/xxhash32.ts";
import type { Rate, Starts } from "../limits/rate_limit.ts";
import { keyOfName } from "./key_names.ts";

const INTERVALS_PER_PERIOD = 4;
/** One period overlaps this many intervals. */
const MAX_SKETCHES = INTERVALS_PER_PERIOD + 1;
const MIN_SKETCH_BYTES = 256;
const CELLS_PER_KEY = 4;
const WORD_BITS = 32;

/** Two independent hashes of a key, from which all its cells are derived. */
type Hashes = readonly [number, number];

export class SharedCounters {
  bytes = 0;
  /** The sketches by the numbers of their intervals. */
  private readonly sketches = new Map<number, Sketch>();

  constructor(private readonly rate: Rate) {}

  /** Stores all recent starts of a key, including those that {@link startsOf} has reported. */
  store(name: string, starts: readonly Starts[], maxBytes: number): void {
    const { rateLimit, ratePeriodMs } = this.rate;
    const hashes = hashesOf(name);
    const intervalOf = ({ lastMs }: Starts) =>
      Math.floor(lastMs * INTERVALS_PER_PERIOD / ratePeriodMs);
    for (const [interval, own] of Map.groupBy(starts, intervalOf)) {
      const sketch = this.sketches.getOrInsertComputed(interval, () => {
        const created = new Sketch(interval, rateLimit, maxBytes / MAX_SKETCHES);
        this.bytes += created.bytes;
        return created;
      });
      sketch.lastMs = Math.max(sketch.lastMs, own.at(-1)!.lastMs);
      sketch.raise(hashes, Math.min(rateLimit, own.reduce((sum, { count }) => sum + count, 0)));
    }
  }

  /** Returns the starts that a key may have had, oldest first. */
  startsOf(name: string): Starts[] {
    if (this.sketches.size === 0) return [];
    const hashes = hashesOf(name);
    return this.sketches.values()
      .map((sketch) => ({ lastMs: sketch.lastMs, count: sketch.countOf(hashes) }))
      .filter(({ count }) => count > 0).toArray()
      .sort((left, right) => left.lastMs - right.lastMs);
  }

  /** Forgets the sketches whose starts are all at least one period old. */
  expire(nowMs: number): void {
    for (const [interval, { lastMs, bytes }] of this.sketches) {
      if (lastMs + this.rate.ratePeriodMs > nowMs) continue;
      this.sketches.delete(interval);
      this.bytes -= bytes;
    }
  }
}

/** The starts of one interval. A cell holds the highest count among the keys that share it. */
class Sketch {
  /** The time of the last start. */
  lastMs = -Infinity;
  private readonly words: Uint32Array;
  /** The bits of a cell. They are a power of two, so that no cell spans two words. */
  private readonly cellBits: number;

  constructor(private readonly interval: number, maxCount: number, maxBytes: number) {
    const bytes = Math.max(MIN_SKETCH_BYTES, maxBytes);
    this.words = new Uint32Array(Math.floor(bytes / Uint32Array.BYTES_PER_ELEMENT));
    this.cellBits = [1, 2, 4, 8, 16].find((bits) => maxCount < 2 ** bits) ?? WORD_BITS;
  }

  get bytes(): number {
    return this.words.byteLength;
  }

  countOf(hashes: Hashes): number {
    return Math.min(...this.cellsOf(hashes).map((bit) => this.valueAt(bit)));
  }

  raise(hashes: Hashes, count: number): void {
    for (const bit of this.cellsOf(hashes)) {
      const missing = count - this.valueAt(bit);
      if (missing > 0) this.words[Math.floor(bit / WORD_BITS)] += missing * 2 ** (bit % WORD_BITS);
    }
  }

  /** Returns the first bit of each cell. Keys that collide in one interval rarely do in the next. */
  private cellsOf([first, step]: Hashes): number[] {
    const cellCount = this.words.length * WORD_BITS / this.cellBits;
    const cells: number[] = [];
    for (let at = 0; at < CELLS_PER_KEY; at += 1) {
      const hash = first + Math.imul(this.interval * CELLS_PER_KEY + at, step) >>> 0;
      cells.push(Math.floor(hash / 2 ** WORD_BITS * cellCount) * this.cellBits);
    }
    return cells;
  }

  private valueAt(bit: number): number {
    return (this.words[Math.floor(bit / WORD_BITS)] >>> bit % WORD_BITS) % 2 ** this.cellBits;
  }
}

function hashesOf(name: string): Hashes {
  const key = keyOfName(name)!;
  return [xxHash32(key), murmur2(key)];
}
