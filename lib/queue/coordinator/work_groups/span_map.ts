/**
 * PURE. This module maps each offset in a contiguous range to two numbers, called a tag and a mark,
 * whose meaning the caller defines. The map is run-length encoded. Adjacent offsets with equal
 * values form one span, which takes 20 bytes, so even a million spans fit into 20 MB. Spans are
 * stored in chunks, so that a change shifts only the later spans of one chunk.
 */

import { assert } from "../../../base/assert.ts";
import { binarySearch } from "../../../base/binary_search.ts";

/** A range of offsets [from, to) with the same tag and mark. */
export interface Span {
  readonly from: number;
  readonly to: number;
  /** An integer below 2^32. */
  readonly tag: number;
  /** An integer. */
  readonly mark: number;
}

/** A chunk with more spans than this is split in two. */
const CHUNK_SPANS = 512;

class Chunk {
  size = 0;

  private constructor(
    readonly starts: Float64Array,
    readonly marks: Float64Array,
    readonly tags: Uint32Array,
  ) {}

  static empty(): Chunk {
    // A change adds at most two spans.
    const capacity = CHUNK_SPANS + 2;
    return new Chunk(
      new Float64Array(capacity),
      new Float64Array(capacity),
      new Uint32Array(capacity),
    );
  }

  put(at: number, from: number, tag: number, mark: number): void {
    this.starts[at] = from;
    this.tags[at] = tag;
    this.marks[at] = mark;
  }

  /** Shifts the spans from index `at` on by `distance`, which may be negative. */
  shift(at: number, distance: number): void {
    if (distance !== 0) {
      for (const column of [this.starts, this.marks, this.tags]) {
        column.copyWithin(at + distance, at, this.size);
      }
    }
    this.size += distance;
  }

  hasValues(at: number, tag: number, mark: number): boolean {
    return this.tags[at] === tag && this.marks[at] === mark;
  }

  /** Removes the second half of this chunk and returns it as a new chunk. */
  split(): Chunk {
    const secondHalf = Chunk.empty();
    const half = this.size >>> 1;
    secondHalf.starts.set(this.starts.subarray(half, this.size));
    secondHalf.marks.set(this.marks.subarray(half, this.size));
    secondHalf.tags.set(this.tags.subarray(half, this.size));
    secondHalf.size = this.size - half;
    this.size = half;
    return secondHalf;
  }
}

export class SpanMap {
  private readonly chunks: Chunk[] = [];
  private spanCount = 0;

  /** Creates an empty map that starts at offset `end`. */
  constructor(private end: number = 0) {}

  /** The first covered offset. It equals `to` if the map is empty. */
  get from(): number {
    return this.chunks[0]?.starts[0] ?? this.end;
  }

  /** The offset after the last covered one. */
  get to(): number {
    return this.end;
  }

  /** The number of stored spans. Equal spans on both sides of a chunk boundary count separately. */
  get size(): number {
    return this.spanCount;
  }

  /** Extends the map to cover the offsets from its current end up to but excluding `end`. */
  append(end: number, tag: number, mark: number): void {
    assert(end > this.end, "spans are appended in order");
    const last = this.chunks.at(-1);
    if (last === undefined || !last.hasValues(last.size - 1, tag, mark)) {
      const chunk = last !== undefined && last.size < CHUNK_SPANS ? last : this.addChunk();
      chunk.put(chunk.size, this.end, tag, mark);
      chunk.size += 1;
      this.spanCount += 1;
    }
    this.end = end;
  }

  /** Sets the tag and mark of [from, to), which must be covered. */
  set(from: number, to: number, tag: number, mark: number): void {
    assert(from >= this.from && from < to && to <= this.end, "only covered offsets are changed");
    for (let start = from; start < to;) {
      const chunkIndex = this.chunkAt(start);
      const chunkEnd = this.chunks[chunkIndex + 1]?.starts[0] ?? this.end;
      const stop = Math.min(to, chunkEnd);
      this.setWithin(chunkIndex, start, stop, chunkEnd, tag, mark);
      start = stop;
    }
  }

  /** Removes all offsets before `offset`. */
  dropBefore(offset: number): void {
    if (offset >= this.end) {
      this.chunks.length = this.spanCount = 0;
      this.end = Math.max(this.end, offset);
      return;
    }
    if (offset <= this.from) return;
    for (const { size } of this.chunks.splice(0, this.chunkAt(offset))) this.spanCount -= size;
    const [first] = this.chunks;
    const at = spanIndexIn(first, offset);
    first.starts[at] = offset;
    first.shift(at, -at);
    this.spanCount -= at;
  }

  /** Returns the tag and mark of an offset, or null if it is not covered. */
  at(offset: number): Pick<Span, "tag" | "mark"> | null {
    if (offset < this.from || offset >= this.end) return null;
    const chunk = this.chunks[this.chunkAt(offset)];
    const at = spanIndexIn(chunk, offset);
    return { tag: chunk.tags[at], mark: chunk.marks[at] };
  }

  /**
   * Yields the spans that overlap [from, to) in order, clipped to that range. Equal adjacent spans
   * are merged.
   */
  *spans(from: number = this.from, to: number = this.end): Generator<Span, void, void> {
    const first = Math.max(from, this.from);
    const last = Math.min(to, this.end);
    if (first >= last) return;
    let chunkIndex = this.chunkAt(first);
    let at = spanIndexIn(this.chunks[chunkIndex], first);
    const { tags, marks } = this.chunks[chunkIndex];
    let current = { from: first, tag: tags[at], mark: marks[at] };
    for (;; at += 1) {
      if (at === this.chunks[chunkIndex].size) {
        chunkIndex += 1;
        at = 0;
      }
      const chunk = this.chunks[chunkIndex];
      if (chunk === undefined || chunk.starts[at] >= last) break;
      if (chunk.starts[at] <= first || chunk.hasValues(at, current.tag, current.mark)) continue;
      yield { ...current, to: chunk.starts[at] };
      current = { from: chunk.starts[at], tag: chunk.tags[at], mark: chunk.marks[at] };
    }
    yield { ...current, to: last };
  }

  private addChunk(): Chunk {
    const chunk = Chunk.empty();
    this.chunks.push(chunk);
    return chunk;
  }

  /** Returns the index of the chunk that covers `offset`. */
  private chunkAt(offset: number): number {
    return binarySearch(1, this.chunks.length, (at) => this.chunks[at].starts[0] > offset) - 1;
  }

  /** Like `set`, for offsets within one chunk, which ends at `chunkEnd`. */
  private setWithin(
    chunkIndex: number,
    from: number,
    to: number,
    chunkEnd: number,
    tag: number,
    mark: number,
  ): void {
    const chunk = this.chunks[chunkIndex];
    let first = spanIndexIn(chunk, from);
    const last = spanIndexIn(chunk, to - 1);
    const lastEnd = last + 1 < chunk.size ? chunk.starts[last + 1] : chunkEnd;
    const remainder = { tag: chunk.tags[last], mark: chunk.marks[last] };
    // Merge with the preceding span, or with the remainder of the first one, if the values are
    // equal.
    let start = from;
    if (chunk.starts[first] < from) first += 1;
    if (first > 0 && chunk.hasValues(first - 1, tag, mark)) {
      first -= 1;
      start = chunk.starts[first];
    }
    const hasRemainder = to < lastEnd;
    let after = last + 1;
    if (!hasRemainder && after < chunk.size && chunk.hasValues(after, tag, mark)) after += 1;
    const isRemainderEqual = hasRemainder && remainder.tag === tag && remainder.mark === mark;
    const spanCount = hasRemainder && !isRemainderEqual ? 2 : 1;
    chunk.shift(after, first + spanCount - after);
    this.spanCount += first + spanCount - after;
    chunk.put(first, start, tag, mark);
    if (spanCount === 2) chunk.put(first + 1, to, remainder.tag, remainder.mark);
    if (chunk.size > CHUNK_SPANS) this.chunks.splice(chunkIndex + 1, 0, chunk.split());
  }
}

/** Returns the index of the span in a chunk that covers `offset`. */
function spanIndexIn(chunk: Chunk, offset: number): number {
  return binarySearch(1, chunk.size, (at) => chunk.starts[at] > offset) - 1;
}
