/**
 * Which log entry holds which offsets. A batch that is accepted takes the next offsets, all other
 * entries take none. A reader of the log needs the offset of each entry, so this index is a part of
 * the replicated state.
 *
 * Offsets of a compacted partition lie in places first (`places.ts`), and behind them in runs of entries.
 */

import { assert } from "../../base/assert.ts";
import * as t from "../../base/codec.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import { type Place, Places } from "./places.ts";
import {
  endIndexOf,
  endOffsetOf,
  firstWhere,
  type Run,
  RunBlock,
  runFrom,
  storedBlock,
  storedRun,
} from "./runs.ts";

/** Where an offset is to be found. */
export interface Location {
  /** Index of the log entry that holds it. */
  readonly index: number;
  /** Offset of the first message of that entry. */
  readonly baseOffset: number;
  /** Offsets that it takes. */
  readonly count: number;
}

/** `machine.ts` documents the look-ups that it passes on. */
export class OffsetIndex {
  private blocks: RunBlock[] = [];
  /** The run that may still grow. */
  private open: Run | null = null;
  /** Offsets that no message has, up to the start and behind it. */
  gaps: OffsetGap[] = [];
  /** Offset that the next message will get. */
  endOffset = 0;
  /** Messages before this offset are deleted, though their batch may be kept. */
  private least = 0;
  /** The block that was looked at last, whose runs stay decoded. */
  private warm: RunBlock | null = null;
  /** What a compaction has appended again, all of it before the runs. */
  places = new Places();

  get startOffset(): number {
    return Math.max(this.least, this.places.first?.from ?? this.firstOfRuns);
  }

  /** The first offset behind the places, or the end offset. */
  get firstOfRuns(): number {
    return this.blocks[0]?.firstOffset ?? this.open?.baseOffset ?? this.endOffset;
  }

  /** Gives the next `count` offsets to the batch in entry `index`; returns the first of them. */
  append(index: number, count: number): number {
    const baseOffset = this.endOffset;
    assert(Number.isSafeInteger(baseOffset + count), "offsets are exact numbers");
    this.endOffset += count;
    const open = this.open;
    if (open !== null && endIndexOf(open) === index && open.messagesPerEntry === count) {
      this.open = { ...open, entries: open.entries + 1 };
      return baseOffset;
    }
    this.seal();
    this.open = { firstIndex: index, entries: 1, baseOffset, messagesPerEntry: count };
    return baseOffset;
  }

  /** The next message gets `offset`, which must not lie below the end offset. */
  advance(offset: number): void {
    assert(offset >= this.endOffset, "offsets never go back");
    if (offset === this.endOffset) return;
    this.seal();
    this.gaps.push({ from: this.endOffset, to: offset });
    this.endOffset = offset;
  }

  /** The messages before `offset`, which is at most the end, are deleted. */
  beginAt(offset: number): void {
    this.least = Math.max(this.least, offset);
    this.places.dropBefore(offset);
  }

  /**
   * An entry holds what is left of some batches that follow each other, and stands for them. Returns
   * false, and changes nothing, where its offsets do not begin and end with a batch.
   */
  place(place: Place): boolean {
    const last = this.locate(place.to - 1);
    const isWhole = this.locate(place.from)?.baseOffset === place.from &&
      last !== null && last.baseOffset + last.count === place.to;
    if (!isWhole) return false;
    this.places.put(place);
    if (this.firstOfRuns < place.to) this.trimRuns(this.runLocation(place.to)?.index ?? Infinity);
    return true;
  }

  /** A batch with offsets of its own follows; false where others than such are there. It may come twice. */
  restore(place: Place): boolean {
    const { from, to, sizeBytes } = place;
    const known = this.places.at(from);
    if (known?.from === from && known.to === to && known.sizeBytes === sizeBytes) return true;
    if (place.from < this.endOffset || this.firstOfRuns < this.endOffset) return false;
    this.advance(place.from);
    this.places.put(place);
    this.endOffset = place.to;
    return true;
  }

  get lowestIndex(): number {
    const ofRuns = this.blocks[0]?.firstIndex ?? this.open?.firstIndex ?? Infinity;
    return Math.min(ofRuns, this.places.lowestIndex());
  }

  /** Forgets all entries below `index`; going back changes nothing. */
  trim(index: number): void {
    this.trimRuns(index);
    this.gaps = this.gaps.filter((gap) => gap.to > this.startOffset);
  }

  /** What lay in entries below `index` is lost: offsets before others that are there have no message. */
  lose(index: number): void {
    const lost: OffsetGap[] = [...this.places].filter((place) => place.index < index);
    const { firstOfRuns } = this;
    this.places.lose(index);
    this.trimRuns(index);
    lost.push({ from: firstOfRuns, to: this.firstOfRuns });
    this.gaps = [...this.gaps, ...lost.map(({ from, to }) => ({ from, to }))]
      .filter((gap) => gap.to > Math.max(gap.from, this.startOffset))
      .sort((left, right) => left.from - right.from);
  }

  private trimRuns(index: number): void {
    const kept = this.blocks.filter((block) => block.endIndex > index);
    if (kept.length > 0 && kept[0].firstIndex < index) {
      const runs = kept[0].list().map((run) => runFrom(run, index)).filter((run) => run !== null);
      kept[0] = RunBlock.of(runs);
    }
    this.blocks = kept;
    if (this.open !== null) this.open = runFrom(this.open, index);
  }

  locate(offset: number): Location | null {
    const place = this.places.at(offset);
    if (place === undefined) return this.runLocation(offset);
    return { index: place.index, baseOffset: place.from, count: place.to - place.from };
  }

  /** As `locate`, among the batches that no compaction has touched. */
  runLocation(offset: number): Location | null {
    const run = this.runAtOffset(offset);
    if (run === null) return null;
    const passed = Math.floor(Math.max(0, offset - run.baseOffset) / run.messagesPerEntry);
    return {
      index: run.firstIndex + passed,
      baseOffset: run.baseOffset + passed * run.messagesPerEntry,
      count: run.messagesPerEntry,
    };
  }

  baseOffsetOf(index: number): number | null {
    const run = this.runAtIndex(index);
    if (run === null || index < run.firstIndex) return null;
    return run.baseOffset + (index - run.firstIndex) * run.messagesPerEntry;
  }

  offsetFrom(index: number): number {
    const run = this.runAtIndex(index);
    if (run === null) return this.endOffset;
    return run.baseOffset + Math.max(0, index - run.firstIndex) * run.messagesPerEntry;
  }

  messagesFrom(from: number): number {
    const start = Math.max(from, this.startOffset);
    let missing = 0;
    for (const gap of this.gaps) {
      if (gap.to > start) missing += gap.to - Math.max(gap.from, start);
    }
    return Math.max(0, this.endOffset - start - missing);
  }

  /** A checksum of the offsets that are kept, and of the entries with the last of them. */
  checksum(): number {
    const { endOffset, startOffset, open, blocks, places } = this;
    const sealed = blocks.at(-1)?.checksum() ?? 0;
    const sum = mixOf(endOffset, startOffset, open?.firstIndex ?? 0, open?.entries ?? 0, sealed);
    return places.isBlank ? sum : mixOf(sum, places.checksum());
  }

  store(): Packable {
    return storedIndex.encode({
      next: this.endOffset,
      blocks: this.blocks.map((block) => block.store()),
      open: this.open,
      gaps: this.gaps,
      least: this.least,
      places: this.places.isBlank ? null : this.places.store(),
    });
  }

  /** The index that `store` described; throws `malformed`. */
  static restore(packed: Packable): OffsetIndex {
    const stored = storedIndex.decode(packed, "offset index");
    const index = new OffsetIndex();
    index.endOffset = stored.next;
    index.blocks = stored.blocks.map((block) => RunBlock.restore(block));
    index.open = stored.open;
    index.gaps = [...stored.gaps];
    index.least = stored.least;
    if (stored.places !== null) index.places = Places.restore(stored.places);
    return index;
  }

  /** Moves the open run, if any, into the blocks. */
  private seal(): void {
    if (this.open === null) return;
    if (this.blocks.at(-1)?.add(this.open) !== true) this.blocks.push(RunBlock.of([this.open]));
    this.open = null;
  }

  /** The first run that ends beyond `offset`. */
  private runAtOffset(offset: number): Run | null {
    const block = firstWhere(this.blocks, (one) => one.endOffset > offset);
    if (block === undefined) {
      return this.open !== null && endOffsetOf(this.open) > offset ? this.open : null;
    }
    return firstWhere(this.runsOf(block), (run) => endOffsetOf(run) > offset) ?? null;
  }

  /** The first run that ends beyond entry `index`. */
  private runAtIndex(index: number): Run | null {
    const block = firstWhere(this.blocks, (one) => one.endIndex > index);
    if (block === undefined) {
      return this.open !== null && endIndexOf(this.open) > index ? this.open : null;
    }
    return firstWhere(this.runsOf(block), (run) => endIndexOf(run) > index) ?? null;
  }

  private runsOf(block: RunBlock): readonly Run[] {
    if (this.warm !== block) {
      this.warm?.forgetDecoded();
      this.warm = block;
    }
    return block.list();
  }
}

const offsetGap = t.record({
  from: t.whole,
  /** Offset after the last one missing. */
  to: t.whole,
});
/** Offsets that no message has: what a recovery with loss passed over. */
type OffsetGap = t.Decoded<typeof offsetGap>;

const storedIndex = t.record({
  next: t.whole,
  blocks: t.list(storedBlock),
  open: t.nullable(storedRun),
  gaps: t.list(offsetGap),
  least: t.since(2, t.whole, 0),
  places: t.since(2, t.packed, null),
});
