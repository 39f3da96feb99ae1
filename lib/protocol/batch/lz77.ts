/**
 * This module holds the LZ77 logic that snappy and lz4 share. Data is encoded as literals and as
 * matches, which copy bytes from at most 64 KiB earlier. It is implemented here because the
 * libraries that can be bundled do not validate their input, and one of them loops forever on a
 * six-byte input.
 */

import { invalidBatch, tooLarge, UNPACKED_TOO_LARGE } from "./varint.ts";

/** The maximum distance of a match. */
const MAX_DISTANCE = 65_535;
/** Shorter matches cost more than they save. */
const MIN_MATCH = 4;
/** Below this size, a loop copies faster than a function call. */
const SHORT_COPY_BYTES = 24;

/**
 * The output buffer of a decoder. It is bounded, and grows to at most twice the size of its
 * content.
 */
export class DecodedBytes {
  /** The number of bytes written so far. */
  length = 0;
  /** No match may refer to bytes before this position. */
  private windowStart = 0;
  private end: number;
  private bytes: Uint8Array;

  /** Output beyond `maxBytes` is refused. `expectedBytes` is the initial buffer size. */
  constructor(private readonly maxBytes: number, expectedBytes: number) {
    this.end = maxBytes;
    this.bytes = new Uint8Array(Math.min(maxBytes, expectedBytes));
  }

  /**
   * Starts a block of at most `blockBytes`. If `linked` is true, its matches may refer to earlier
   * blocks.
   */
  beginBlock(blockBytes: number, linked: boolean): void {
    this.end = Math.min(this.maxBytes, this.length + blockBytes);
    if (!linked) this.windowStart = this.length;
  }

  /** Appends `source` from `from` up to `from + count`. */
  literal(source: Uint8Array, from: number, count: number): void {
    if (count < 0 || count > source.length - from) {
      throw invalidBatch("its compressed data is cut off");
    }
    const at = this.extend(count);
    if (count > SHORT_COPY_BYTES) this.bytes.set(source.subarray(from, from + count), at);
    else for (let k = 0; k < count; k += 1) this.bytes[at + k] = source[from + k];
  }

  /**
   * Appends a match of `count` bytes that starts `distance` bytes before the end. It may overlap
   * the new bytes.
   */
  copyMatch(distance: number, count: number): void {
    if (distance < 1 || distance > this.length - this.windowStart) {
      throw invalidBatch("its compressed data repeats what was not there");
    }
    const at = this.extend(count);
    const from = at - distance;
    const { bytes } = this;
    if (distance >= count && count > SHORT_COPY_BYTES) bytes.copyWithin(at, from, from + count);
    else for (let k = 0; k < count; k += 1) bytes[at + k] = bytes[from + k];
  }

  /** Returns everything that was written. */
  result(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /** Reserves `count` more bytes and returns their position. */
  private extend(count: number): number {
    const at = this.length;
    const length = at + count;
    if (length > this.maxBytes) throw tooLarge(UNPACKED_TOO_LARGE);
    if (length > this.end) throw invalidBatch("a block of its compressed data holds too much");
    if (length > this.bytes.length) {
      const grown = new Uint8Array(Math.min(this.maxBytes, Math.max(length, 2 * at)));
      grown.set(this.bytes.subarray(0, at));
      this.bytes = grown;
    }
    this.length = length;
    return at;
  }
}

/** An encoder that yields between its steps, so that its caller can let other work run. */
export type EncodingSteps = Generator<void, Uint8Array, undefined>;

/** Runs all steps of an encoder without a break. */
export function runAll(steps: EncodingSteps): Uint8Array {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/**
 * LZ4 requires that the last match starts at least 12 bytes before the end, and that the last 5
 * bytes are literals.
 */
export const LAST_MATCH_BYTES = 12;
const LAST_LITERAL_BYTES = 5;
const HASH_BITS = 14;
/** The last position of each hash, plus one. Only one call uses the table at a time. */
const lastSeen = new Int32Array(1 << HASH_BITS);

/**
 * Finds matches greedily in `bytes` from `from` up to `to`, and calls `onMatch` for each in order.
 * The `count` bytes at `at` equal those at `at - distance`. The bytes between matches are literals.
 */
export function findMatches(
  bytes: Uint8Array,
  from: number,
  to: number,
  onMatch: (at: number, count: number, distance: number) => void,
): void {
  lastSeen.fill(0);
  const lastStart = to - LAST_MATCH_BYTES;
  const matchEnd = to - LAST_LITERAL_BYTES;
  let misses = 0;
  for (let at = from; at <= lastStart;) {
    const word = wordAt(bytes, at);
    const hash = Math.imul(word, 0x9e3779b1) >>> (32 - HASH_BITS);
    const candidate = lastSeen[hash] - 1;
    lastSeen[hash] = at + 1;
    if (
      candidate < from || at - candidate > MAX_DISTANCE || wordAt(bytes, candidate) !== word
    ) {
      // The step grows while no match is found, so that incompressible data is skipped quickly.
      misses += 1;
      at += 1 + (misses >> 5);
      continue;
    }
    let count = MIN_MATCH;
    while (at + count < matchEnd && bytes[at + count] === bytes[candidate + count]) count += 1;
    onMatch(at, count, at - candidate);
    at += count;
    misses = 0;
  }
}

function wordAt(bytes: Uint8Array, at: number): number {
  return bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24);
}
