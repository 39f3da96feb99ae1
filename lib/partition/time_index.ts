/**
 * This module implements a sparse time index with one point per mebibyte of batches. It lets a
 * search by timestamp start near its target, and gives the approximate size of the partition.
 */

import * as t from "../base/encoding/codec.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { DEFAULT_LIMITS } from "../base/server_limits.ts";
import { PagedList } from "./history/paged_list.ts";
import type { ItemKind } from "./history/pages.ts";

/** The number of batch bytes after which a new point is added. */
const POINT_BYTES = 1024 * 1024;

export class TimeIndex {
  readonly points = new PagedList(POINTS);
  private readonly pointBytes: number;

  constructor(historyItems = DEFAULT_LIMITS.historyItems) {
    this.pointBytes = POINT_BYTES * historyItems / DEFAULT_LIMITS.historyItems;
  }

  /**
   * The total size of the retained batches. After a trim it may be too large by the size of one
   * point.
   */
  get sizeBytes(): number {
    return this.sizeBefore(Infinity);
  }

  /** Returns the approximate total size of the batches before entry `index`. */
  sizeBefore(index: number): number {
    const { points } = this;
    return points.boundsOf(points.start, points.search(({ key }) => key >= index)).sum;
  }

  /** The latest producer timestamp among the retained batches, or 0 if there are none. */
  get latestTimestampMs(): number {
    return this.points.boundsOf().high;
  }

  /** Records the batch in entry `index`. */
  append(index: number, sizeBytes: number, maxTimestampMs: number): void {
    const { last } = this.points;
    if (last === undefined || last.sizeBytes >= this.pointBytes) {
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
    this.points.dropBefore(isEmpty ? this.points.end : this.positionOf(index));
  }

  /** Returns the position of the last point that begins at or before entry `index`. */
  private positionOf(index: number): number {
    return this.points.search(({ key }) => key > index) - 1;
  }

  /**
   * Returns the log index, at or after `from`, at which to start scanning for the first message
   * with a timestamp of at least `timestampMs`. The message is within the next mebibyte, unless
   * retention has deleted it or a batch header was wrong. Returns null if no message has such a
   * timestamp.
   */
  searchFrom(timestampMs: number, from: number = 0): number | null {
    const { points } = this;
    const point = points.at(points.find(({ high }) => high >= timestampMs, this.positionOf(from)));
    return point === undefined ? null : Math.max(point.index, from);
  }

  /**
   * Returns the log index from which on all messages are later than `timestampMs`, or null if there
   * is none. It assumes that timestamps ascend, but tolerates single ones that are too high.
   */
  searchEnd(timestampMs: number): number | null {
    const last = this.points.findLast(({ low }) => low <= timestampMs);
    return this.points.at(last + 2)?.index ?? null;
  }

  store(includesList = true): Packable {
    return storedPoints.encode(includesList ? this.points.slice() : []);
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, historyItems?: number): TimeIndex {
    const index = new TimeIndex(historyItems);
    for (const point of POINTS.decode(packed)) index.points.push(point);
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

const POINTS: ItemKind<TimePoint> = {
  boundsOf: ({ index, sizeBytes, maxTimestampMs }) => ({
    key: index,
    low: maxTimestampMs,
    high: maxTimestampMs,
    sum: sizeBytes,
  }),
  encode: (points) => storedPoints.encode(points),
  decode: (packed) => storedPoints.decode(packed, "time index").map((point) => ({ ...point })),
};
