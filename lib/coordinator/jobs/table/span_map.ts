/**
 * PURE. This module maps each offset in a contiguous range to two numbers, called a tag and a
 * value, whose meaning the caller defines. The map is run-length encoded. Adjacent offsets with
 * equal numbers form one span, which takes 24 bytes, so even a million spans fit into 24 MB. Spans
 * are stored in chunks, so that a change shifts only the later spans of one chunk.
 *
 * The caller may sort tags into up to 31 classes. Each chunk caches the lowest value of each class,
 * so that a search for some classes skips most chunks. A set of classes is a bit mask.
 */

import { assert } from "../../../base/assert.ts";
import { binarySearch } from "../../../base/collections/binary_search.ts";

/** A range of offsets [from, to) with the same tag and value. */
export interface Span {
  readonly from: number;
  readonly to: number;
  /** A whole number. Its lowest eight bits determine its class. */
  readonly tag: number;
  /** An integer, by which spans can be searched. */
  readonly value: number;
}

/** A chunk with more spans than this is split in two. */
const CHUNK_SPANS = 512;
const ONE_CLASS = new Uint8Array(256);

/** Selects the spans that belong to one of some classes and whose value is at most `maxValue`. */
export interface SpanFilter {
  readonly classes: number;
  readonly maxValue: number;
  /** Only {@link SpanMap.find} reads it. The values up to this one do not match. */
  readonly aboveValue?: number;
}

/**
 * The table of a queue without a backlog empties after every job, and a chunk takes 12 KB. All maps
 * share the spare chunks, so that an idle queue holds none. Their old content is never read.
 */
const spareChunks: Chunk[] = [];
const MAX_SPARE_CHUNKS = 32;

class Chunk {
  size = 0;
  /** The classes that occur in this chunk, or null if it has changed since they were computed. */
  private classes: number | null = null;
  private readonly lowestValues: number[] = [];

  private constructor(
    readonly starts: Float64Array,
    readonly values: Float64Array,
    readonly tags: Float64Array,
  ) {}

  static empty(): Chunk {
    if (spareChunks.length > 0) return spareChunks.pop()!;
    // A change adds at most two spans.
    const capacity = CHUNK_SPANS + 2;
    return new Chunk(
      new Float64Array(capacity),
      new Float64Array(capacity),
      new Float64Array(capacity),
    );
  }

  /** Nothing may refer to this chunk afterwards. */
  release(): void {
    this.size = 0;
    this.classes = null;
    if (spareChunks.length < MAX_SPARE_CHUNKS) spareChunks.push(this);
  }

  put(at: number, from: number, tag: number, value: number): void {
    this.starts[at] = from;
    this.tags[at] = tag;
    this.values[at] = value;
    this.classes = null;
  }

  /** Shifts the spans from index `at` on by `distance`, which may be negative. */
  shift(at: number, distance: number): void {
    if (distance !== 0 && at < this.size) {
      for (const column of [this.starts, this.values, this.tags]) {
        column.copyWithin(at + distance, at, this.size);
      }
    }
    this.size += distance;
    this.classes = null;
  }

  /** Returns the lowest value in some classes, or infinity if the chunk has no span of them. */
  lowestValue(classes: number, classOfTag: Uint8Array): number {
    let lowest = Infinity;
    this.classes ??= this.summarize(classOfTag);
    for (let left = classes & this.classes; left !== 0; left &= left - 1) {
      lowest = Math.min(lowest, this.lowestValues[31 - Math.clz32(left & -left)]);
    }
    return lowest;
  }

  private summarize(classOfTag: Uint8Array): number {
    const { tags, values, lowestValues } = this;
    let classes = 0;
    for (let at = 0; at < this.size; at += 1) {
      const spanClass = classOfTag[tags[at] & 0xff];
      const isFirst = (classes >>> spanClass & 1) === 0;
      if (isFirst || values[at] < lowestValues[spanClass]) lowestValues[spanClass] = values[at];
      classes |= 1 << spanClass;
    }
    return classes;
  }

  /** Appends the spans of the following chunk. Returns how many spans that has saved. */
  absorb(next: Chunk): number {
    const saved = this.matches(this.size - 1, next.tags[0], next.values[0]) ? 1 : 0;
    for (let at = saved; at < next.size; at += 1) {
      this.put(this.size, next.starts[at], next.tags[at], next.values[at]);
      this.size += 1;
    }
    return saved;
  }

  matches(at: number, tag: number, value: number): boolean {
    return this.tags[at] === tag && this.values[at] === value;
  }

  /** Removes the second half of this chunk and returns it as a new chunk. */
  split(): Chunk {
    const secondHalf = Chunk.empty();
    const half = this.size >>> 1;
    secondHalf.starts.set(this.starts.subarray(half, this.size));
    secondHalf.values.set(this.values.subarray(half, this.size));
    secondHalf.tags.set(this.tags.subarray(half, this.size));
    secondHalf.size = this.size - half;
    this.size = half;
    this.classes = null;
    return secondHalf;
  }
}

export class SpanMap {
  private readonly chunks: Chunk[] = [];
  private spanCount = 0;

  /**
   * Creates an empty map that starts at offset `end`. `classOfTag` is indexed by the lowest eight
   * bits of a tag.
   */
  constructor(private end: number = 0, private readonly classOfTag: Uint8Array = ONE_CLASS) {}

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
  append(end: number, tag: number, value: number): void {
    assert(end > this.end, "spans are appended in order");
    const last = this.chunks.at(-1);
    if (last === undefined || !last.matches(last.size - 1, tag, value)) {
      const chunk = last !== undefined && last.size < CHUNK_SPANS ? last : this.addChunk();
      chunk.put(chunk.size, this.end, tag, value);
      chunk.size += 1;
      this.spanCount += 1;
    }
    this.end = end;
  }

  /** Sets the tag and value of [from, to), which must be covered. */
  set(from: number, to: number, tag: number, value: number): void {
    assert(from >= this.from && from < to && to <= this.end, "only covered offsets are changed");
    for (let start = from; start < to;) {
      const chunkIndex = this.chunkAt(start);
      const chunkEnd = this.endOfChunk(chunkIndex);
      const stop = Math.min(to, chunkEnd);
      this.setWithin(chunkIndex, start, stop, chunkEnd, tag, value);
      this.mergeIfSmall(chunkIndex);
      if (chunkIndex > 0) this.mergeIfSmall(chunkIndex - 1);
      start = stop;
    }
  }

  dropBefore(offset: number): void {
    if (offset >= this.end) {
      this.chunks.pop()?.release();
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

  /** Returns the tag and value of an offset, or null if it is not covered. */
  at(offset: number): Pick<Span, "tag" | "value"> | null {
    if (offset < this.from || offset >= this.end) return null;
    const chunk = this.chunks[this.chunkAt(offset)];
    const at = spanIndexIn(chunk, offset);
    return { tag: chunk.tags[at], value: chunk.values[at] };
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
    const { tags, values } = this.chunks[chunkIndex];
    let current = { from: first, tag: tags[at], value: values[at] };
    for (;; at += 1) {
      if (at === this.chunks[chunkIndex].size) {
        chunkIndex += 1;
        at = 0;
      }
      const chunk = this.chunks[chunkIndex];
      if (chunk === undefined || chunk.starts[at] >= last) break;
      if (chunk.starts[at] <= first || chunk.matches(at, current.tag, current.value)) continue;
      yield { from: current.from, to: chunk.starts[at], tag: current.tag, value: current.value };
      current = { from: chunk.starts[at], tag: chunk.tags[at], value: chunk.values[at] };
    }
    yield { from: current.from, to: last, tag: current.tag, value: current.value };
  }

  /** Returns the first value of {@link spans}, or null, without the cost of a generator. */
  firstSpan(from: number, to: number): Span | null {
    const first = Math.max(from, this.from);
    const last = Math.min(to, this.end);
    if (first >= last) return null;
    const { chunks } = this;
    let index = this.chunkAt(first);
    let at = spanIndexIn(chunks[index], first);
    const tag = chunks[index].tags[at];
    const value = chunks[index].values[at];
    for (; index < chunks.length; index += 1, at = 0) {
      for (const chunk = chunks[index]; at < chunk.size; at += 1) {
        if (chunk.starts[at] < last && chunk.matches(at, tag, value)) continue;
        return { from: first, to: Math.min(last, chunk.starts[at]), tag, value };
      }
    }
    return { from: first, to: last, tag, value };
  }

  /**
   * Returns the first span in [from, to) that matches a filter, clipped to that range, or null. A
   * span ends at a chunk boundary even if an equal one follows.
   */
  find(filter: SpanFilter, from: number, to: number): Span | null {
    const { classes, maxValue, aboveValue = -Infinity } = filter;
    const { chunks, classOfTag } = this;
    const first = Math.max(from, this.from);
    if (first >= Math.min(to, this.end)) return null;
    const firstIndex = this.chunkAt(first);
    for (let index = firstIndex; index < chunks.length; index += 1) {
      const chunk = chunks[index];
      if (chunk.starts[0] >= to) break;
      // The first chunk often has a match at once, and its summary is often out of date.
      if (index > firstIndex && !this.mayMatch(chunk, classes, maxValue)) continue;
      const { starts, tags, values, size } = chunk;
      for (let at = index > firstIndex ? 0 : spanIndexIn(chunk, first); at < size; at += 1) {
        if (starts[at] >= to) return null;
        if ((classes >>> classOfTag[tags[at] & 0xff] & 1) === 0 || values[at] > maxValue) continue;
        if (values[at] <= aboveValue) continue;
        const end = Math.min(to, at + 1 < size ? starts[at + 1] : this.endOfChunk(index));
        return { from: Math.max(first, starts[at]), to: end, tag: tags[at], value: values[at] };
      }
    }
    return null;
  }

  /** Returns the `limit` matching spans with the lowest values, ordered by value and offset. */
  lowest({ classes, maxValue }: SpanFilter, limit: number): Span[] {
    const { chunks, classOfTag } = this;
    const candidates: { readonly index: number; readonly value: number }[] = [];
    for (let index = 0; index < chunks.length; index += 1) {
      const value = chunks[index].lowestValue(classes, classOfTag);
      if (value <= maxValue && value < Infinity) candidates.push({ index, value });
    }
    candidates.sort((left, right) => left.value - right.value);
    const found: Span[] = [];
    // Only spans that precede this one can be in the result. Each candidate has at least one span.
    let last = { value: candidates[limit - 1]?.value ?? maxValue, from: Infinity };
    const follows = (value: number, from: number) =>
      value > last.value || (value === last.value && from > last.from);
    for (const { index, value: lowestValue } of candidates) {
      const { starts, tags, values, size } = chunks[index];
      if (follows(lowestValue, starts[0])) break;
      for (let at = 0; at < size; at += 1) {
        if ((classes >>> classOfTag[tags[at] & 0xff] & 1) === 0) continue;
        if (follows(values[at], starts[at])) continue;
        const to = at + 1 < size ? starts[at + 1] : this.endOfChunk(index);
        found.push({ from: starts[at], to, tag: tags[at], value: values[at] });
      }
      if (found.length < 2 * limit) continue;
      found.sort(byValueAndOffset).length = limit;
      last = found[limit - 1];
    }
    return found.sort(byValueAndOffset).slice(0, limit);
  }

  /** Returns the lowest value in some classes, or infinity if they have no span. */
  lowestValue(classes: number): number {
    let lowest = Infinity;
    for (const chunk of this.chunks) {
      lowest = Math.min(lowest, chunk.lowestValue(classes, this.classOfTag));
    }
    return lowest;
  }

  /** Returns the number of offsets whose spans match a filter, and their highest value. */
  measure({ classes, maxValue }: SpanFilter): { count: number; highestValue: number } {
    const { chunks, classOfTag } = this;
    let count = 0;
    let highestValue = 0;
    for (let index = 0; index < chunks.length; index += 1) {
      if (!this.mayMatch(chunks[index], classes, maxValue)) continue;
      const { starts, tags, values, size } = chunks[index];
      for (let at = 0; at < size; at += 1) {
        if ((classes >>> classOfTag[tags[at] & 0xff] & 1) === 0 || values[at] > maxValue) continue;
        count += (at + 1 < size ? starts[at + 1] : this.endOfChunk(index)) - starts[at];
        highestValue = Math.max(highestValue, values[at]);
      }
    }
    return { count, highestValue };
  }

  /** The number of bytes that the spans occupy in memory, including unused capacity. */
  get allocatedBytes(): number {
    return this.chunks.length * 3 * (this.chunks[0]?.starts.byteLength ?? 0);
  }

  private mayMatch(chunk: Chunk, classes: number, maxValue: number): boolean {
    const lowest = chunk.lowestValue(classes, this.classOfTag);
    return lowest <= maxValue && lowest < Infinity;
  }

  private endOfChunk(index: number): number {
    return index + 1 < this.chunks.length ? this.chunks[index + 1].starts[0] : this.end;
  }

  /**
   * Merges a chunk with the next one if both are nearly empty. Otherwise one unfinished job would
   * keep all the chunks after it in memory.
   */
  private mergeIfSmall(index: number): void {
    const { chunks } = this;
    if (index + 1 >= chunks.length) return;
    if (chunks[index].size + chunks[index + 1].size > CHUNK_SPANS / 2) return;
    this.spanCount -= chunks[index].absorb(chunks[index + 1]);
    chunks.splice(index + 1, 1);
  }

  private addChunk(): Chunk {
    const chunk = Chunk.empty();
    this.chunks.push(chunk);
    return chunk;
  }

  /** Returns the index of the chunk that covers `offset`. */
  private chunkAt(offset: number): number {
    return this.chunks.length === 1 ? 0 : chunkIndexIn(this.chunks, offset);
  }

  /** Like `set`, for offsets within one chunk, which ends at `chunkEnd`. */
  private setWithin(
    chunkIndex: number,
    from: number,
    to: number,
    chunkEnd: number,
    tag: number,
    value: number,
  ): void {
    const chunk = this.chunks[chunkIndex];
    let first = spanIndexIn(chunk, from);
    const last = spanIndexIn(chunk, to - 1);
    const lastEnd = last + 1 < chunk.size ? chunk.starts[last + 1] : chunkEnd;
    const remainder = { tag: chunk.tags[last], value: chunk.values[last] };
    // Merge with the preceding span, or with the remainder of the first one, if the values are
    // equal.
    let start = from;
    if (chunk.starts[first] < from) first += 1;
    if (first > 0 && chunk.matches(first - 1, tag, value)) {
      first -= 1;
      start = chunk.starts[first];
    }
    const hasRemainder = to < lastEnd;
    let after = last + 1;
    if (!hasRemainder && after < chunk.size && chunk.matches(after, tag, value)) after += 1;
    const isRemainderEqual = hasRemainder && remainder.tag === tag && remainder.value === value;
    const spanCount = hasRemainder && !isRemainderEqual ? 2 : 1;
    chunk.shift(after, first + spanCount - after);
    this.spanCount += first + spanCount - after;
    chunk.put(first, start, tag, value);
    if (spanCount === 2) chunk.put(first + 1, to, remainder.tag, remainder.value);
    if (chunk.size > CHUNK_SPANS) this.chunks.splice(chunkIndex + 1, 0, chunk.split());
  }
}

function chunkIndexIn(chunks: readonly Chunk[], offset: number): number {
  return binarySearch(1, chunks.length, (at) => chunks[at].starts[0] > offset) - 1;
}

/** Returns the index of the span in a chunk that covers `offset`. */
function spanIndexIn(chunk: Chunk, offset: number): number {
  // `binarySearch` would allocate a closure for each of the many lookups of a job.
  let low = 1;
  for (let high = chunk.size; low < high;) {
    const middle = (low + high) >>> 1;
    if (chunk.starts[middle] > offset) high = middle;
    else low = middle + 1;
  }
  return low - 1;
}

function byValueAndOffset(left: Span, right: Span): number {
  return left.value - right.value || left.from - right.from;
}
