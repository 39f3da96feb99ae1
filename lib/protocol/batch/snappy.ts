/**
 * This module implements Snappy as Kafka clients use it. librdkafka writes one raw block. The Java
 * client uses the framing of snappy-java, which is a header followed by length-prefixed raw blocks.
 * The decoder reads both. The encoder writes a raw block, which every client can read.
 *
 * A raw block starts with its decoded length as a varint, followed by elements. The lowest two bits
 * of an element's first byte select a literal, or a match with a distance of 11, 16 or 32 bits.
 */

import { int32At, viewOf } from "../../base/encoding/bytes.ts";
import { DecodedBytes, type EncodingSteps, findMatches, runAll } from "./lz77.ts";
import { invalidBatch } from "./varint.ts";

/**
 * The magic bytes of the framing. A version and the lowest compatible version follow, each as an
 * int32.
 */
const FRAMED = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0];
const FRAMED_HEADER_BYTES = 16;
/** A short match has 4 to 11 bytes and an 11-bit distance. */
const SHORT_MATCH_BYTES = 11;
const SHORT_DISTANCE = 2_047;
/** Any other match has at most this many bytes. */
const LONG_MATCH_BYTES = 64;

/** Decodes Snappy data. Throws like `decompress`. */
export function decodeSnappy(bytes: Uint8Array, maxBytes: number): Uint8Array {
  const output = new DecodedBytes(maxBytes, 4 * bytes.length);
  if (!isFramed(bytes)) {
    decodeBlock(bytes, output);
    return output.result();
  }
  const view = viewOf(bytes);
  for (let at = FRAMED_HEADER_BYTES; at < bytes.length;) {
    const start = at + 4;
    const length = start <= bytes.length ? view.getInt32(at) : -1;
    if (length < 0 || length > bytes.length - start) {
      throw invalidBatch("a snappy block is cut off");
    }
    at = start + length;
    decodeBlock(bytes.subarray(start, at), output);
  }
  return output.result();
}

/** Returns whether all clients can read valid data. aiokafka knows only framing version 1. */
export function isPortableSnappy(bytes: Uint8Array): boolean {
  if (!isFramed(bytes)) return true;
  return int32At(bytes, FRAMED.length) === 1 && int32At(bytes, FRAMED.length + 4) === 1;
}

function isFramed(bytes: Uint8Array): boolean {
  return FRAMED.every((byte, at) => bytes[at] === byte);
}

function decodeBlock(block: Uint8Array, output: DecodedBytes): void {
  let at = 0;
  let length = 0;
  for (let factor = 1;; factor *= 128) {
    const byte = block[at++];
    if (byte === undefined || factor > 2 ** 28) throw invalidBatch("a snappy length is wrong");
    length += (byte & 0x7f) * factor;
    if (byte < 0x80) break;
  }
  output.beginBlock(length, false);
  const end = output.length + length;
  // Bytes beyond the end are read as zero, and the block is then refused below.
  while (at < block.length) {
    const tag = block[at++];
    const size = tag >> 2;
    if ((tag & 3) === 0) {
      let last = size;
      if (size >= 60) {
        const lengthBytes = size - 59;
        last = littleEndian(block, at, lengthBytes);
        at += lengthBytes;
      }
      output.literal(block, at, last + 1);
      at += last + 1;
    } else if ((tag & 3) === 1) {
      output.copyMatch(((tag >> 5) << 8) | block[at++], 4 + (size & 7));
    } else if ((tag & 3) === 2) {
      output.copyMatch(block[at] | (block[at + 1] << 8), size + 1);
      at += 2;
    } else {
      output.copyMatch(littleEndian(block, at, 4), size + 1);
      at += 4;
    }
  }
  if (at !== block.length || output.length !== end) {
    throw invalidBatch("a snappy block is cut off");
  }
}

/**
 * Reads a little-endian number as an int32, because other number types make the loop above several
 * times slower.
 */
function littleEndian(bytes: Uint8Array, at: number, count: number): number {
  let number = 0;
  for (let k = 0; k < count; k += 1) number |= bytes[at + k] << (8 * k);
  return number;
}

/** The number of bytes that are encoded in one step. No match reaches into an earlier step. */
const STEP_BYTES = 1024 * 1024;

/** Encodes `bytes` as one raw block. */
export function encodeSnappy(bytes: Uint8Array): Uint8Array {
  return runAll(encodeSnappyInSteps(bytes));
}

export function* encodeSnappyInSteps(bytes: Uint8Array): EncodingSteps {
  const writer = new SnappyWriter(bytes);
  let literalFrom = 0;
  const onMatch = (at: number, count: number, distance: number) => {
    writer.literal(literalFrom, at);
    writer.match(distance, count);
    literalFrom = at + count;
  };
  for (let from = 0; from < bytes.length; from += STEP_BYTES) {
    findMatches(bytes, from, Math.min(bytes.length, from + STEP_BYTES), onMatch);
    yield;
  }
  writer.literal(literalFrom, bytes.length);
  return writer.output.subarray(0, writer.at);
}

class SnappyWriter {
  at = 0;
  readonly output: Uint8Array;

  constructor(private readonly source: Uint8Array) {
    // A literal has at most five bytes of overhead, and there are at least four matched bytes
    // between two literals.
    this.output = new Uint8Array(32 + source.length + Math.ceil(source.length / 6));
    let length = source.length;
    for (; length > 0x7f; length >>>= 7) this.output[this.at++] = (length & 0x7f) | 0x80;
    this.output[this.at++] = length;
  }

  literal(from: number, to: number): void {
    const { output } = this;
    const count = to - from;
    if (count === 0) return;
    const last = count - 1;
    if (last < 60) output[this.at++] = last << 2;
    else {
      const lengthBytes = last < 2 ** 8 ? 1 : last < 2 ** 16 ? 2 : last < 2 ** 24 ? 3 : 4;
      output[this.at++] = (59 + lengthBytes) << 2;
      for (let k = 0; k < lengthBytes; k += 1) output[this.at++] = last >>> (8 * k);
    }
    output.set(this.source.subarray(from, to), this.at);
    this.at += count;
  }

  match(distance: number, count: number): void {
    const { output } = this;
    for (let left = count; left > 0;) {
      // The remainder must not be shorter than the shortest match.
      const part = left <= LONG_MATCH_BYTES
        ? left
        : left < LONG_MATCH_BYTES + 4
        ? LONG_MATCH_BYTES - 4
        : LONG_MATCH_BYTES;
      if (part <= SHORT_MATCH_BYTES && distance <= SHORT_DISTANCE) {
        output[this.at++] = 1 | ((part - 4) << 2) | ((distance >> 8) << 5);
        output[this.at++] = distance;
      } else {
        output[this.at++] = 2 | ((part - 1) << 2);
        output[this.at++] = distance;
        output[this.at++] = distance >> 8;
      }
      left -= part;
    }
  }
}
