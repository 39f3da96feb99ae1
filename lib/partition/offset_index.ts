/**
 * This module maps message offsets to log entries. An accepted batch receives the next offsets, and
 * all other entries receive none. Readers of the log need the offsets of each entry, so the index
 * is part of the replicated state.
 *
 * The first offsets of a compacted partition are in compacted batches (see `compacted_batches.ts`).
 * All later offsets are in "runs". Completed runs are packed into "blocks" (see `runs.ts`).
 */

import { binarySearch } from "../base/collections/binary_search.ts";
import { assert } from "../base/assert.ts";
import * as t from "../base/encoding/codec.ts";
import { COMPACTION_LEVEL, EXACT_DELETION_LEVEL } from "../base/stored_levels.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { type CompactedBatch, CompactedBatches } from "./compacted_batches.ts";
import {
  BLOCKS,
  endIndexOf,
  endOffsetOf,
  firstWhere,
  type Run,
  RunBlock,
  runFrom,
  storedBlock,
  storedRun,
} from "./runs.ts";
import { PagedList } from "./history/paged_list.ts";

/** The location of a batch in the log. */
export interface Location {
  /** The index of the log entry that contains the batch. */
  readonly index: number;
  /** The offset of the first message in the batch. */
  readonly baseOffset: number;
  /** The number of offsets that the batch occupies. */
  readonly count: number;
}

/** The log entries from `first` to `last`, both included. */
export interface EntryRange {
  readonly first: number;
  readonly last: number;
}

const MAX_KNOWN_OFFSETS = 32_768;

/** The methods without a comment are documented in `machine.ts`, which delegates to them. */
export class OffsetIndex {
  readonly blocks = new PagedList(BLOCKS);
  /** The last run, which can still grow. */
  private openRun: Run | null = null;
  /**
   * The ranges of offsets that have no message, including a range that ends at the start offset.
   */
  gaps: OffsetGap[] = [];
  /** The offset that the next message will get. */
  endOffset = 0;
  /** The offset before which messages are deleted, even if their batch is still stored. */
  private deletedBefore = 0;
  /** The most recently used block, whose runs are kept decoded. */
  private decoded: { readonly block: RunBlock; readonly runs: Run[] } | null = null;
  /** The position in its block of the run that was last found by offset. It is only a hint. */
  private latestRun = 0;
  /** Results of `offsetFrom` that needed a file. Retention asks for each segment at every check. */
  private readonly knownOffsets = new Map<number, number>();
  /** The batches that compaction has appended again. Their offsets precede those of all runs. */
  compactedBatches = new CompactedBatches();

  constructor(private readonly runsPerBlock?: number) {}

  get startOffset(): number {
    return Math.max(
      this.deletedBefore,
      this.compactedBatches.first?.from ?? this.firstUncompactedOffset,
    );
  }

  /** The first offset after the compacted batches, or the end offset if there are no runs. */
  get firstUncompactedOffset(): number {
    return this.blocks.first?.firstOffset ?? this.openRun?.baseOffset ?? this.endOffset;
  }

  /**
   * Assigns the next `count` offsets to the batch in entry `index`, and returns the first of them.
   */
  append(index: number, count: number): number {
    const baseOffset = this.endOffset;
    assert(Number.isSafeInteger(baseOffset + count), "offsets must be safe integers");
    this.endOffset += count;
    const openRun = this.openRun;
    if (openRun !== null && endIndexOf(openRun) === index && openRun.messagesPerEntry === count) {
      const { firstIndex, entries, baseOffset: runOffset } = openRun;
      this.openRun = {
        firstIndex,
        entries: entries + 1,
        baseOffset: runOffset,
        messagesPerEntry: count,
      };
      return baseOffset;
    }
    this.seal();
    this.openRun = { firstIndex: index, entries: 1, baseOffset, messagesPerEntry: count };
    return baseOffset;
  }

  /**
   * Skips offsets so that the next message gets `offset`, which must not be below the end offset.
   */
  advance(offset: number): void {
    assert(offset >= this.endOffset, "offsets must not decrease");
    if (offset === this.endOffset) return;
    this.seal();
    this.gaps.push({ from: this.endOffset, to: offset });
    this.endOffset = offset;
  }

  /** Deletes the messages before `offset`, which must not be beyond the end offset. */
  deleteBefore(offset: number): void {
    this.deletedBefore = Math.max(this.deletedBefore, offset);
    this.compactedBatches.dropBefore(offset);
  }

  /**
   * Replaces consecutive batches with a compacted batch. Returns false and changes nothing unless
   * its offset range starts and ends at batch boundaries.
   */
  replaceWithCompacted(compacted: CompactedBatch): boolean {
    const last = this.locate(compacted.to - 1);
    const isAligned = this.locate(compacted.from)?.baseOffset === compacted.from &&
      last !== null && last.baseOffset + last.count === compacted.to;
    if (!isAligned) return false;
    this.compactedBatches.put(compacted);
    if (this.firstUncompactedOffset < compacted.to) {
      this.trimRuns(this.runLocation(compacted.to)?.index ?? Infinity);
    }
    return true;
  }

  /**
   * Appends a restored batch with its original offsets. Restoring the same batch twice has no
   * effect. Returns false if the batch overlaps existing offsets or the partition contains produced
   * batches.
   */
  restore(compacted: CompactedBatch): boolean {
    const { from, to, sizeBytes } = compacted;
    const existing = this.compactedBatches.at(from);
    if (existing?.from === from && existing.to === to && existing.sizeBytes === sizeBytes) {
      return true;
    }
    if (compacted.from < this.endOffset || this.firstUncompactedOffset < this.endOffset) {
      return false;
    }
    this.advance(compacted.from);
    this.compactedBatches.put(compacted);
    this.endOffset = compacted.to;
    return true;
  }

  get lowestIndex(): number {
    const lowestInRuns = this.blocks.first?.firstIndex ?? this.openRun?.firstIndex ?? Infinity;
    return Math.min(lowestInRuns, this.compactedBatches.lowestIndex());
  }

  /** Removes all entries before `index`. An index below an earlier trim has no effect. */
  trim(index: number): void {
    this.trimRuns(index);
    this.gaps = this.gaps.filter((gap) => gap.to > this.startOffset);
  }

  /**
   * Records that the entries before `index` are lost. Any of their offsets that lie after the new
   * start offset become gaps.
   */
  markLost(index: number): void {
    const lost: OffsetGap[] = [...this.compactedBatches].filter((compacted) =>
      compacted.index < index
    );
    const { firstUncompactedOffset } = this;
    this.compactedBatches.removeLost((entry) => entry < index);
    this.trimRuns(index);
    lost.push({ from: firstUncompactedOffset, to: this.firstUncompactedOffset });
    this.gaps = [...this.gaps, ...lost.map(({ from, to }) => ({ from, to }))]
      .filter((gap) => gap.to > Math.max(gap.from, this.startOffset))
      .sort(byStart);
  }

  keepOnly(intact: readonly EntryRange[], startOffset: number): OffsetGap[] {
    const runs = allRuns(this.blocks.slice(), this.openRun);
    const accounted = [...this.gaps];
    this.trimRuns(Infinity);
    for (const run of runs) {
      for (const { first, last } of intact) {
        const rest = runFrom(run, first);
        if (rest === null || rest.firstIndex > last) continue;
        this.openRun = { ...rest, entries: Math.min(rest.entries, last + 1 - rest.firstIndex) };
        const from = accounted.at(-1)?.to === rest.baseOffset
          ? accounted.pop()!.from
          : rest.baseOffset;
        accounted.push({ from, to: endOffsetOf(this.openRun) });
        this.seal();
      }
    }
    this.compactedBatches.removeLost((index) =>
      !intact.some(({ first, last }) => first <= index && index <= last)
    );
    const end = { from: this.endOffset, to: this.endOffset };
    const lost: OffsetGap[] = [];
    let next = startOffset;
    for (const { from, to } of [...accounted, ...this.compactedBatches, end].sort(byStart)) {
      if (from > next) lost.push({ from: next, to: from });
      next = Math.max(next, to);
    }
    this.gaps = [...this.gaps, ...lost].sort(byStart);
    return lost;
  }

  private trimRuns(index: number): void {
    const { blocks, knownOffsets } = this;
    blocks.dropBefore(blocks.search(({ key }) => key > index));
    const { first } = blocks;
    if (first !== undefined && first.firstIndex < index) {
      blocks.replaceFirst(RunBlock.of(first.list().flatMap((run) => runFrom(run, index) ?? [])));
    }
    this.decoded = null;
    for (const known of knownOffsets.keys()) if (known < index) knownOffsets.delete(known);
    if (this.openRun !== null) this.openRun = runFrom(this.openRun, index);
  }

  locate(offset: number): Location | null {
    const compacted = this.compactedBatches.at(offset);
    if (compacted === undefined) return this.runLocation(offset);
    return {
      index: compacted.index,
      baseOffset: compacted.from,
      count: compacted.to - compacted.from,
    };
  }

  /** Does the same as `locate`, but considers only batches that have not been compacted. */
  runLocation(offset: number): Location | null {
    const run = this.runAtOffset(offset);
    if (run === null) return null;
    const skipped = Math.floor(Math.max(0, offset - run.baseOffset) / run.messagesPerEntry);
    return {
      index: run.firstIndex + skipped,
      baseOffset: run.baseOffset + skipped * run.messagesPerEntry,
      count: run.messagesPerEntry,
    };
  }

  baseOffsetOf(index: number): number | null {
    const run = this.runAtIndex(index);
    if (run === null || index < run.firstIndex) return null;
    return run.baseOffset + (index - run.firstIndex) * run.messagesPerEntry;
  }

  offsetFrom(index: number): number {
    // Every request asks for the start of the log. Decoding the first block for that would evict
    // the last block, which consumers read.
    const first = this.blocks.first;
    if (first !== undefined && index <= first.firstIndex) return first.firstOffset;
    const { knownOffsets } = this;
    const known = knownOffsets.get(index);
    if (known !== undefined) return known;
    const run = this.runAtIndex(index);
    if (run === null) return this.endOffset;
    const offset = run.baseOffset + Math.max(0, index - run.firstIndex) * run.messagesPerEntry;
    if (knownOffsets.size === MAX_KNOWN_OFFSETS) knownOffsets.clear();
    if (index < (this.blocks.spans.at(-1)?.bounds.key ?? 0)) knownOffsets.set(index, offset);
    return offset;
  }

  messagesFrom(from: number): number {
    const start = Math.max(from, this.startOffset);
    let missing = 0;
    for (const gap of this.gaps) {
      if (gap.to > start) missing += gap.to - Math.max(gap.from, start);
    }
    return Math.max(0, this.endOffset - start - missing);
  }

  /** Returns a checksum of the retained offset range and of the last runs. */
  checksum(): number {
    const { endOffset, startOffset, openRun, blocks, compactedBatches } = this;
    const sealed = blocks.last?.checksum() ?? 0;
    const sum = mixOf(
      endOffset,
      startOffset,
      openRun?.firstIndex ?? 0,
      openRun?.entries ?? 0,
      sealed,
    );
    return compactedBatches.isUnused ? sum : mixOf(sum, compactedBatches.checksum());
  }

  store(includesList = true): Packable {
    return storedIndex.encode({
      next: this.endOffset,
      blocks: includesList ? this.blocks.slice().map((block) => block.store()) : [],
      openRun: this.openRun,
      gaps: this.gaps,
      deletedBefore: this.deletedBefore,
      compactedBatches: this.compactedBatches.isUnused ? null : this.compactedBatches.store(),
    });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, runsPerBlock?: number): OffsetIndex {
    const stored = storedIndex.decode(packed, "offset index");
    const index = new OffsetIndex(runsPerBlock);
    index.endOffset = stored.next;
    for (const block of stored.blocks) index.blocks.push(RunBlock.restore(block));
    index.openRun = stored.openRun;
    index.gaps = [...stored.gaps];
    index.deletedBefore = stored.deletedBefore;
    if (stored.compactedBatches !== null) {
      index.compactedBatches = CompactedBatches.restore(stored.compactedBatches);
    }
    return index;
  }

  /** Moves the open run, if there is one, into the blocks. */
  private seal(): void {
    if (this.openRun === null) return;
    const { last } = this.blocks;
    if (last?.add(this.openRun, this.runsPerBlock) !== true) {
      this.blocks.push(RunBlock.of([this.openRun]));
    } else if (this.decoded?.block === last) this.decoded.runs.push(this.openRun);
    this.openRun = null;
  }

  /** Returns the first run that ends after `offset`. */
  private runAtOffset(offset: number): Run | null {
    const last = this.blocks.last;
    if (last === undefined || last.endOffset <= offset) {
      return this.openRun !== null && endOffsetOf(this.openRun) > offset ? this.openRun : null;
    }
    const recent = this.decoded?.block ?? last;
    const block = recent.firstOffset <= offset && offset < recent.endOffset
      ? recent
      : this.blocks.at(this.blocks.search(({ high }) => high > offset))!;
    const runs = this.runsOf(block);
    // A reader asks for one batch after the other, so the search is rarely needed.
    for (let at = this.latestRun; at <= this.latestRun + 1 && at < runs.length; at += 1) {
      if (runs[at].baseOffset > offset || endOffsetOf(runs[at]) <= offset) continue;
      return runs[this.latestRun = at];
    }
    this.latestRun = binarySearch(0, runs.length, (at) => endOffsetOf(runs[at]) > offset);
    return runs[this.latestRun] ?? null;
  }

  /** Returns the first run that ends after entry `index`. */
  private runAtIndex(index: number): Run | null {
    const block = this.blocks.at(this.blocks.search(({ key }) => key > index));
    if (block === undefined) {
      return this.openRun !== null && endIndexOf(this.openRun) > index ? this.openRun : null;
    }
    return firstWhere(this.runsOf(block), (run) => endIndexOf(run) > index) ?? null;
  }

  private runsOf(block: RunBlock): readonly Run[] {
    if (this.decoded?.block !== block) this.decoded = { block, runs: block.list() };
    return this.decoded.runs;
  }
}

function* allRuns(blocks: readonly RunBlock[], openRun: Run | null): Generator<Run, void, void> {
  for (const block of blocks) yield* block.list();
  if (openRun !== null) yield openRun;
}

const offsetGap = t.record({
  from: t.whole,
  /** The offset after the last missing one. */
  to: t.whole,
});
/** A range of offsets without messages, such as those that an unclean recovery has skipped. */
type OffsetGap = t.Decoded<typeof offsetGap>;

function byStart(left: OffsetGap, right: OffsetGap): number {
  return left.from - right.from;
}

const storedIndex = t.record({
  next: t.whole,
  blocks: t.list(storedBlock),
  openRun: t.nullable(storedRun),
  gaps: t.list(offsetGap),
  deletedBefore: t.since(EXACT_DELETION_LEVEL, t.whole, 0),
  compactedBatches: t.since(COMPACTION_LEVEL, t.packed, null),
});
