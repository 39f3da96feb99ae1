/**
 * This module implements a sparse time index with one point per mebibyte of batches. It lets a
 * search by timestamp start near its target, and gives the approximate size of the partition.
 */

import * as t from "../../base/encoding/codec.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";

/** The number of batch bytes after which a new point is added. */
const POINT_BYTES = 1024 * 1024;

export class TimeIndex {
  private points: TimePoint[] = [];

  /**
   * The total size of the retained batches. After a trim it may be too large by the size of one
   * point.
   */
  get sizeBytes(): number {
    return this.sizeBefore(Infinity);
  }

  /** Returns the approximate total size of the batches before entry `index`. */
  sizeBefore(index: number): number {
    return this.points.reduce((sum, point) => point.index < index ? sum + point.sizeBytes : sum, 0);
  }

  /** The latest producer timestamp among the retained batches, or 0 if there are none. */
  get latestTimestampMs(): number {
    return this.points.reduce((latest, point) => Math.max(latest, point.maxTimestampMs), 0);
  }

  /** Records the batch in entry `index`. */
  append(index: number, sizeBytes: number, maxTimestampMs: number): void {
    const last = this.points.at(-1);
    if (last === undefined || last.sizeBytes >= POINT_BYTES) {
      this.points.push({ index, sizeBytes, maxTimestampMs: Math.max(0, maxTimestampMs) });
      return;
    }
    last.sizeBytes += sizeBytes;
    last.maxTimestampMs = Math.max(last.maxTimestampMs, maxTimestampMs);
  }

  /**
   * Removes the points whose batches are all before entry `index`. If `isEmpty` is true, no batch
   * remains, and all points are removed.
   */
  trim(index: number, isEmpty: boolean): void {
    const points = this.points;
    let first = 0;
    while (first + 1 < points.length && points[first + 1].index <= index) first += 1;
    this.points = isEmpty ? [] : points.slice(first);
  }

  /**
   * Returns the log index, at or after `from`, at which to start scanning for the first message
   * with a timestamp of at least `timestampMs`. The message is within the next mebibyte, unless
   * retention has deleted it or a batch header was wrong. Returns null if no message has such a
   * timestamp.
   */
  searchFrom(timestampMs: number, from: number = 0): number | null {
    const { points } = this;
    const point = points.find(({ maxTimestampMs }, at) =>
      maxTimestampMs >= timestampMs && (points[at + 1]?.index ?? Infinity) > from
    );
    return point === undefined ? null : Math.max(point.index, from);
  }

  /**
   * Returns the log index from which on all messages are later than `timestampMs`, or null if there
   * is none. It assumes that timestamps ascend, but tolerates single ones that are too high.
   */
  searchEnd(timestampMs: number): number | null {
    const last = this.points.findLastIndex(({ maxTimestampMs }) => maxTimestampMs <= timestampMs);
    return this.points[last + 2]?.index ?? null;
  }

  store(): Packable {
    return storedPoints.encode(this.points);
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): TimeIndex {
    const index = new TimeIndex();
    index.points = storedPoints.decode(packed, "time index").map((point) => ({ ...point }));
    return index;
  }
}

const timePoint = t.record({
  /** The log index of the first batch. */
  index: t.whole,
  /** The total size of the batches. */
  sizeBytes: t.whole,
  /**
   * The latest producer timestamp in the batches, in milliseconds since 1970. It is never negative.
   */
  maxTimestampMs: t.whole,
});
/** A summary of the batches from one log entry up to the first entry of the next point. */
type TimePoint = { -readonly [Field in keyof t.Decoded<typeof timePoint>]: number };

const storedPoints = t.list(timePoint);
