/**
 * PURE. What is known of each offset from a first to a last one: neighbours that are alike share a
 * span. A span takes 20 bytes, so that a million jobs that wait one by one fit into 20 MB. Spans lie
 * in chunks: a change moves the rest of its chunk, not the rest of the map.
 */

import { assert } from "../../base/assert.ts";
import { firstPlace } from "../../base/binary_search.ts";

/** Offsets [from, to) that have the same tag and mark. */
export interface Span {
  readonly from: number;
  readonly to: number;
  /** A whole number below 2^32. */
  readonly tag: number;
  /** A whole number. */
  readonly mark: number;
}

/** A fuller chunk is cut in two. */
const CHUNK_SPANS = 512;

class Chunk {
  size = 0;

  private constructor(
    readonly froms: Float64Array,
    readonly marks: Float64Array,
    readonly tags: Uint32Array,
  ) {}

  static empty(): Chunk {
    // A change adds two spans at most.
    const room = CHUNK_SPANS + 2;
    return new Chunk(new Float64Array(room), new Float64Array(room), new Uint32Array(room));
  }

  put(at: number, from: number, tag: number, mark: number): void {
    this.froms[at] = from;
    this.tags[at] = tag;
    this.marks[at] = mark;
  }

  /** Moves the spans from place `at` on by `places`, either way. */
  shift(at: number, places: number): void {
    if (places !== 0) {
      for (const column of [this.froms, this.marks, this.tags]) {
        column.copyWithin(at + places, at, this.size);
      }
    }
    this.size += places;
  }

  isAlike(at: number, tag: number, mark: number): boolean {
    return this.tags[at] === tag && this.marks[at] === mark;
  }

  /** The later half, which this chunk has no more. */
  cut(): Chunk {
    const later = Chunk.empty();
    const half = this.size >>> 1;
    later.froms.set(this.froms.subarray(half, this.size));
    later.marks.set(this.marks.subarray(half, this.size));
    later.tags.set(this.tags.subarray(half, this.size));
    later.size = this.size - half;
    this.size = half;
    return later;
  }
}

export class SpanMap {
  private readonly chunks: Chunk[] = [];
  private kept = 0;

  /** Covers no offset yet; the first that it will cover is `end`. */
  constructor(private end: number = 0) {}

  /** The first offset that is covered; `to` where none is. */
  get from(): number {
    return this.chunks[0]?.froms[0] ?? this.end;
  }

  /** The offset after the last one that is covered. */
  get to(): number {
    return this.end;
  }

  /** How many spans are kept; neighbours in two chunks may be alike. */
  get size(): number {
    return this.kept;
  }

  /** Covers the offsets from `to` on, up to before `end`. */
  append(end: number, tag: number, mark: number): void {
    assert(end > this.end, "spans are appended in order");
    const last = this.chunks.at(-1);
    if (last === undefined || !last.isAlike(last.size - 1, tag, mark)) {
      const chunk = last !== undefined && last.size < CHUNK_SPANS ? last : this.addChunk();
      chunk.put(chunk.size, this.end, tag, mark);
      chunk.size += 1;
      this.kept += 1;
    }
    this.end = end;
  }

  /** Gives [from, to), all of it covered, a tag and a mark. */
  set(from: number, to: number, tag: number, mark: number): void {
    assert(from >= this.from && from < to && to <= this.end, "only covered offsets are changed");
    for (let start = from; start < to;) {
      const place = this.chunkAt(start);
      const chunkEnd = this.chunks[place + 1]?.froms[0] ?? this.end;
      const stop = Math.min(to, chunkEnd);
      this.setWithin(place, start, stop, chunkEnd, tag, mark);
      start = stop;
    }
  }

  /** Covers nothing before `offset` any more. */
  dropBefore(offset: number): void {
    if (offset >= this.end) {
      this.chunks.length = this.kept = 0;
      this.end = Math.max(this.end, offset);
      return;
    }
    if (offset <= this.from) return;
    for (const { size } of this.chunks.splice(0, this.chunkAt(offset))) this.kept -= size;
    const [first] = this.chunks;
    const at = placeIn(first, offset);
    first.froms[at] = offset;
    first.shift(at, -at);
    this.kept -= at;
  }

  /** Tag and mark of an offset; null where it is not covered. */
  at(offset: number): Pick<Span, "tag" | "mark"> | null {
    if (offset < this.from || offset >= this.end) return null;
    const chunk = this.chunks[this.chunkAt(offset)];
    const at = placeIn(chunk, offset);
    return { tag: chunk.tags[at], mark: chunk.marks[at] };
  }

  /** The spans that touch [from, to), cut to it, in order; neighbours differ. */
  *spans(from: number = this.from, to: number = this.end): Generator<Span, void, void> {
    const first = Math.max(from, this.from);
    const last = Math.min(to, this.end);
    if (first >= last) return;
    let place = this.chunkAt(first);
    let at = placeIn(this.chunks[place], first);
    const { tags, marks } = this.chunks[place];
    let open = { from: first, tag: tags[at], mark: marks[at] };
    for (;; at += 1) {
      if (at === this.chunks[place].size) {
        place += 1;
        at = 0;
      }
      const chunk = this.chunks[place];
      if (chunk === undefined || chunk.froms[at] >= last) break;
      if (chunk.froms[at] <= first || chunk.isAlike(at, open.tag, open.mark)) continue;
      yield { ...open, to: chunk.froms[at] };
      open = { from: chunk.froms[at], tag: chunk.tags[at], mark: chunk.marks[at] };
    }
    yield { ...open, to: last };
  }

  private addChunk(): Chunk {
    const chunk = Chunk.empty();
    this.chunks.push(chunk);
    return chunk;
  }

  /** Place of the chunk that covers `offset`. */
  private chunkAt(offset: number): number {
    return firstPlace(1, this.chunks.length, (at) => this.chunks[at].froms[0] > offset) - 1;
  }

  /** As `set`, for offsets of one chunk, which ends at `chunkEnd`. */
  private setWithin(
    place: number,
    from: number,
    to: number,
    chunkEnd: number,
    tag: number,
    mark: number,
  ): void {
    const chunk = this.chunks[place];
    let first = placeIn(chunk, from);
    const last = placeIn(chunk, to - 1);
    const lastEnd = last + 1 < chunk.size ? chunk.froms[last + 1] : chunkEnd;
    const rest = { tag: chunk.tags[last], mark: chunk.marks[last] };
    // What stays of the first span, or the one before, may go on.
    let start = from;
    if (chunk.froms[first] < from) first += 1;
    if (first > 0 && chunk.isAlike(first - 1, tag, mark)) {
      first -= 1;
      start = chunk.froms[first];
    }
    const hasRest = to < lastEnd;
    let after = last + 1;
    if (!hasRest && after < chunk.size && chunk.isAlike(after, tag, mark)) after += 1;
    const restGoesOn = hasRest && rest.tag === tag && rest.mark === mark;
    const kept = hasRest && !restGoesOn ? 2 : 1;
    chunk.shift(after, first + kept - after);
    this.kept += first + kept - after;
    chunk.put(first, start, tag, mark);
    if (kept === 2) chunk.put(first + 1, to, rest.tag, rest.mark);
    if (chunk.size > CHUNK_SPANS) this.chunks.splice(place + 1, 0, chunk.cut());
  }
}

/** Place of the span in a chunk that covers `offset`. */
function placeIn(chunk: Chunk, offset: number): number {
  return firstPlace(1, chunk.size, (at) => chunk.froms[at] > offset) - 1;
}
