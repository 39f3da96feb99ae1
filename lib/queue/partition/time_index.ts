/**
 * Sparse points along a partition's batches, one for each mebibyte: enough to begin a search by
 * time near its goal, and to say how large the partition is.
 */

import * as t from "../../base/codec.ts";
import type { Packable } from "../../base/msgpack.ts";

/** Bytes of batches after which a new point is set. */
const POINT_BYTES = 1024 * 1024;

export class TimeIndex {
  private points: TimePoint[] = [];

  /** Bytes of all batches that are kept; after a trim it may be too large by one point's. */
  get sizeBytes(): number {
    return this.sizeBefore(Infinity);
  }

  /** The same of those before entry `index`. */
  sizeBefore(index: number): number {
    return this.points.reduce((sum, one) => one.index < index ? sum + one.sizeBytes : sum, 0);
  }

  /** Latest of the producers' timestamps that are kept; 0 without any. */
  get latestTimestampMs(): number {
    return this.points.reduce((latest, point) => Math.max(latest, point.maxTimestampMs), 0);
  }

  /** Notes the batch in entry `index`. */
  append(index: number, sizeBytes: number, maxTimestampMs: number): void {
    const last = this.points.at(-1);
    if (last === undefined || last.sizeBytes >= POINT_BYTES) {
      this.points.push({ index, sizeBytes, maxTimestampMs: Math.max(0, maxTimestampMs) });
      return;
    }
    last.sizeBytes += sizeBytes;
    last.maxTimestampMs = Math.max(last.maxTimestampMs, maxTimestampMs);
  }

  /** Forgets points whose batches all lie below entry `index`. */
  trim(index: number, isEmpty: boolean): void {
    const points = this.points;
    let first = 0;
    while (first + 1 < points.length && points[first + 1].index <= index) first += 1;
    this.points = isEmpty ? [] : points.slice(first);
  }

  /**
   * Log index, at or after `from`, from which to search, batch by batch, for the first message at or
   * after `timestampMs`: it lies within the mebibyte that follows, unless retention took it away or a
   * batch's header was wrong. Null: no message is that late.
   */
  searchFrom(timestampMs: number, from: number = 0): number | null {
    const { points } = this;
    const point = points.find(({ maxTimestampMs }, at) =>
      maxTimestampMs >= timestampMs && (points[at + 1]?.index ?? Infinity) > from
    );
    return point === undefined ? null : Math.max(point.index, from);
  }

  store(): Packable {
    return storedPoints.encode(this.points);
  }

  /** The index that `store` described; throws `malformed`. */
  static restore(packed: Packable): TimeIndex {
    const index = new TimeIndex();
    index.points = storedPoints.decode(packed, "time index").map((point) => ({ ...point }));
    return index;
  }
}

const timePoint = t.record({
  /** Log index of the first batch. */
  index: t.whole,
  /** Bytes of the batches. */
  sizeBytes: t.whole,
  /** Latest of the producers' timestamps in them, milliseconds since 1970; at least 0. */
  maxTimestampMs: t.whole,
});
/** Describes the batches from one entry up to the next point's. */
type TimePoint = { -readonly [Field in keyof t.Decoded<typeof timePoint>]: number };

const storedPoints = t.list(timePoint);
