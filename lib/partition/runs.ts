/**
 * This module stores runs compactly. A run is a sequence of consecutive log entries that all
 * contain the same number of messages. If a partition's log alternates between batches and commits,
 * every batch is a separate run, and a partition may have millions. They are therefore packed
 * into blocks that need only a few bytes per run.
 *
 * A block stores its first index and offset explicitly. Each run in it is encoded as the varlongs
 * `[entries skipped since the previous run, entries, messages per entry]`, and its offset follows
 * from the previous run. A gap in the offsets starts a new block.
 */

import { binarySearch } from "../base/collections/binary_search.ts";
import { assert } from "../base/assert.ts";
import * as t from "../base/encoding/codec.ts";
import { mixOf } from "../base/encoding/mix.ts";
import { VarintReader, writeVarlong } from "../protocol/batch/varint.ts";
import type { ItemKind } from "./history/pages.ts";

export const storedRun = t.record({
  firstIndex: t.whole,
  entries: t.whole,
  /** The offset of the first message in the first entry. */
  baseOffset: t.whole,
  messagesPerEntry: t.whole,
});
export type Run = t.Decoded<typeof storedRun>;

/** Returns the index after the run's last entry. */
export function endIndexOf(run: Run): number {
  return run.firstIndex + run.entries;
}

/** Returns the offset after the run's last message. */
export function endOffsetOf(run: Run): number {
  return run.baseOffset + run.entries * run.messagesPerEntry;
}

/** Returns the part of a run that starts at entry `index`, or null if the run ends before it. */
export function runFrom(run: Run, index: number): Run | null {
  if (index <= run.firstIndex) return run;
  if (index >= endIndexOf(run)) return null;
  const dropped = index - run.firstIndex;
  return {
    firstIndex: index,
    entries: run.entries - dropped,
    baseOffset: run.baseOffset + dropped * run.messagesPerEntry,
    messagesPerEntry: run.messagesPerEntry,
  };
}

export const storedBlock = t.record({
  firstIndex: t.whole,
  firstOffset: t.whole,
  runs: t.whole,
  bytes: t.binary,
});
type StoredBlock = t.Decoded<typeof storedBlock>;

/**
 * The number of runs in a block. A lookup decodes a whole block, so this trades memory for lookup
 * time.
 */
const RUNS_PER_BLOCK = 64;
/** The maximum size of the three varlongs of a run. */
const RUN_BYTES = 30;

export class RunBlock {
  private bytes: Uint8Array = new Uint8Array(RUN_BYTES);
  private usedBytes = 0;
  private runs = 0;
  /** The index after the last entry. */
  endIndex: number;
  /** The offset after the last message. */
  endOffset: number;

  constructor(readonly firstIndex: number, readonly firstOffset: number) {
    this.endIndex = firstIndex;
    this.endOffset = firstOffset;
  }

  static of(runs: readonly Run[]): RunBlock {
    const block = new RunBlock(runs[0].firstIndex, runs[0].baseOffset);
    for (const run of runs) {
      assert(block.add(run), "the runs of one block must fit into a new block");
    }
    return block;
  }

  static restore({ firstIndex, firstOffset, runs, bytes }: StoredBlock): RunBlock {
    const block = new RunBlock(firstIndex, firstOffset);
    block.bytes = bytes.slice();
    block.usedBytes = bytes.length;
    block.runs = runs;
    assert(runs > 0, "a stored block must contain at least one run");
    const reader = new VarintReader(bytes, 0, bytes.length);
    for (let count = 0; count < runs; count += 1) {
      const skipped = reader.varlong();
      const entries = reader.varlong();
      block.endIndex += skipped + entries;
      block.endOffset += entries * reader.varlong();
    }
    return block;
  }

  store(): StoredBlock {
    const { firstIndex, firstOffset, runs } = this;
    return { firstIndex, firstOffset, runs, bytes: this.bytes.subarray(0, this.usedBytes) };
  }

  checksum(): number {
    return mixOf(this.firstIndex, this.endIndex, this.runs, this.usedBytes);
  }

  /**
   * Appends the next run. Returns false if the block is full or if there is a gap in the offsets.
   */
  add(run: Run, maxRuns = RUNS_PER_BLOCK): boolean {
    if (this.runs >= Math.min(maxRuns, RUNS_PER_BLOCK) || run.baseOffset !== this.endOffset) {
      return false;
    }
    if (this.usedBytes + RUN_BYTES > this.bytes.length) this.grow();
    let at = writeVarlong(this.bytes, this.usedBytes, run.firstIndex - this.endIndex);
    at = writeVarlong(this.bytes, at, run.entries);
    this.usedBytes = writeVarlong(this.bytes, at, run.messagesPerEntry);
    this.runs += 1;
    this.endIndex = endIndexOf(run);
    this.endOffset = endOffsetOf(run);
    return true;
  }

  /** Decodes all runs in order. */
  list(): Run[] {
    const reader = new VarintReader(this.bytes, 0, this.usedBytes);
    const runs: Run[] = [];
    let index = this.firstIndex;
    let baseOffset = this.firstOffset;
    for (let count = 0; count < this.runs; count += 1) {
      const firstIndex = index + reader.varlong();
      const entries = reader.varlong();
      const run: Run = { firstIndex, entries, baseOffset, messagesPerEntry: reader.varlong() };
      runs.push(run);
      index = endIndexOf(run);
      baseOffset = endOffsetOf(run);
    }
    return runs;
  }

  private grow(): void {
    const grown = new Uint8Array(this.bytes.length * 2 + RUN_BYTES);
    grown.set(this.bytes.subarray(0, this.usedBytes));
    this.bytes = grown;
  }
}

const storedBlocks = t.list(storedBlock);

export const BLOCKS: ItemKind<RunBlock> = {
  boundsOf: ({ endIndex, endOffset }) => ({ key: endIndex, low: 0, high: endOffset, sum: 0 }),
  encode: (blocks) => storedBlocks.encode(blocks.map((block) => block.store())),
  decode: (packed) => storedBlocks.decode(packed, "offset index").map(RunBlock.restore),
};

/**
 * Returns the first item that satisfies `test`, using binary search. All later items must satisfy
 * `test` too.
 */
export function firstWhere<T>(items: readonly T[], test: (item: T) => boolean): T | undefined {
  return items[binarySearch(0, items.length, (at) => test(items[at]))];
}
