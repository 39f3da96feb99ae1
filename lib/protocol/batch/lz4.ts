/**
 * This module implements the LZ4 frame format (version 1.6.x of its specification). A frame is
 * little-endian:
 *
 *     0    uint32  magic number
 *     4    uint8   flags
 *     5    uint8   maximum block size
 *     6    uint64  content size and uint32 dictionary id, each optional; uint8 header checksum
 *     ...  blocks: uint32 length (highest bit set if uncompressed), data, optional uint32 checksum
 *     end  uint32 0, optional checksum of the whole content
 *
 * A block is a list of sequences. Each has a token with two 4-bit lengths, literals, and a match
 * with a 16-bit distance. The last sequence has only literals.
 */

import { concatBytes, viewOf } from "../../base/encoding/bytes.ts";
import { DecodedBytes, type EncodingSteps, findMatches, LAST_MATCH_BYTES, runAll } from "./lz77.ts";
import { invalidBatch } from "./varint.ts";
import { xxHash32 } from "./xxhash32.ts";

const MAGIC = 0x184d2204;
const SMALLEST_FRAME_BYTES = 11;
const flag = { independent: 0x20, blockSums: 0x10, size: 0x08, contentSum: 0x04, dictionary: 0x01 };
const VERSION = 0x40;
/** The two version bits and a reserved bit. */
const VERSION_BITS = 0xc2;
/** The highest bit of a block's length, which marks an uncompressed block. */
const STORED = 0x80000000;
/** The encoder writes blocks of at most 64 KiB (block size code 4). */
const WRITTEN_BLOCK_BYTES = 64 * 1024;
const MIN_MATCH = 4;

/** The reference decoder needs this many bytes of a block after literals that a match follows. */
const BYTES_AFTER_LITERALS = 8;

/** Decodes one frame. It throws, and uses `isStrict`, like `decompress`. */
export function decodeLz4(frame: Uint8Array, maxBytes: number, isStrict = false): Uint8Array {
  const { flags, blockBytes, headerBytes } = readHeader(frame);
  const view = viewOf(frame);
  const output = new DecodedBytes(maxBytes, 4 * frame.length);
  let at = headerBytes;
  const readUint32 = () => {
    if (frame.length - at < 4) throw invalidBatch("its lz4 frame is cut off");
    at += 4;
    return view.getUint32(at - 4, true);
  };
  for (let length = readUint32(); length !== 0; length = readUint32()) {
    const storedBytes = length % STORED;
    if (storedBytes > frame.length - at) throw invalidBatch("an lz4 block is cut off");
    const block = frame.subarray(at, at + storedBytes);
    at += storedBytes;
    if ((flags & flag.blockSums) !== 0) verifyChecksum(block, readUint32());
    output.beginBlock(blockBytes, (flags & flag.independent) === 0);
    if (length >= STORED) output.literal(block, 0, storedBytes);
    else decodeBlock(block, output, isStrict ? blockBytes : null);
  }
  const content = output.result();
  if ((flags & flag.contentSum) !== 0) verifyChecksum(content, readUint32());
  if (at !== frame.length) throw invalidBatch("bytes follow its lz4 frame");
  const hasSize = isStrict && (flags & flag.size) !== 0;
  // The reference decoder takes a content size of 0 to mean that the size is unknown.
  if (hasSize && ![0, content.length].includes(Number(view.getBigUint64(6, true)))) {
    throw invalidBatch("the content size in its lz4 header is wrong");
  }
  return content;
}

/**
 * Returns whether the Java client can read a valid frame. It refuses linked blocks, the header
 * checksum of message format 0, and a block that compression has made longer than the maximum. It
 * takes an empty uncompressed block for the end of the frame.
 */
export function isPortableLz4(frame: Uint8Array): boolean {
  const flags = frame[4];
  const sumAt = headerChecksumAt(flags);
  if ((flags & flag.independent) === 0 || frame[sumAt] !== headerChecksum(frame, 4, sumAt)) {
    return false;
  }
  const blockBytes = blockBytesOf(frame[5]);
  const overheadBytes = (flags & flag.blockSums) === 0 ? 4 : 8;
  for (let at = sumAt + 1;;) {
    const storedBytes = frame[at] | (frame[at + 1] << 8) | (frame[at + 2] << 16) |
      ((frame[at + 3] & 0x7f) << 24);
    if (storedBytes === 0) return frame[at + 3] === 0;
    if (storedBytes > blockBytes) return false;
    at += overheadBytes + storedBytes;
  }
}

function headerChecksumAt(flags: number): number {
  return (flags & flag.size) === 0 ? 6 : 14;
}

function headerChecksum(frame: Uint8Array, from: number, to: number): number {
  return (xxHash32(frame.subarray(from, to)) >>> 8) & 0xff;
}

function blockBytesOf(blockSizeCode: number): number {
  return 1 << (8 + 2 * (blockSizeCode >> 4));
}

function readHeader(frame: Uint8Array) {
  const [flags, blockSizeCode] = [frame[4], frame[5]];
  if (frame.length < SMALLEST_FRAME_BYTES || viewOf(frame).getUint32(0, true) !== MAGIC) {
    throw invalidBatch("its data is no lz4 frame");
  }
  const isSupported = (flags & VERSION_BITS) === VERSION && (flags & flag.dictionary) === 0;
  if (!isSupported || (blockSizeCode & 0x8f) !== 0 || blockSizeCode < 0x40) {
    throw invalidBatch("its lz4 frame is of a kind that is not supported");
  }
  const sumAt = headerChecksumAt(flags);
  // Clients that write message format 0 include the magic number in the checksum.
  const sums = [4, 0].map((from) => headerChecksum(frame, from, sumAt));
  if (!sums.includes(frame[sumAt])) throw invalidBatch("the checksum of its lz4 header is wrong");
  return { flags, blockBytes: blockBytesOf(blockSizeCode), headerBytes: sumAt + 1 };
}

function verifyChecksum(bytes: Uint8Array, sum: number): void {
  if (xxHash32(bytes) !== sum) throw invalidBatch("a checksum in its lz4 frame is wrong");
}

/**
 * Decodes a block. If `strictBlockBytes`, the frame's maximum block size, is given, a match too
 * close to the end of the block is refused, as the reference decoder does.
 */
function decodeBlock(
  block: Uint8Array,
  output: DecodedBytes,
  strictBlockBytes: number | null,
): void {
  const isStrict = strictBlockBytes !== null;
  const lastMatchInput = block.length - (isStrict ? BYTES_AFTER_LITERALS : 0);
  const lastMatchOutput = isStrict ? output.length + strictBlockBytes - LAST_MATCH_BYTES : 2 ** 30;
  let at = 0;
  const next = () => {
    if (at >= block.length) throw invalidBatch("an lz4 block ends too early");
    return block[at++];
  };
  const lengthFrom = (bits: number) => {
    let length = bits;
    for (let byte = bits === 15 ? 255 : 0; byte === 255; length += byte) byte = next();
    return length;
  };
  for (;;) {
    const token = next();
    const literals = lengthFrom(token >> 4);
    output.literal(block, at, literals);
    at += literals;
    if (at === block.length) return;
    if (at > lastMatchInput || output.length > lastMatchOutput) {
      throw invalidBatch("an lz4 block has a match too close to its end");
    }
    const distance = next() | (next() << 8);
    output.copyMatch(distance, lengthFrom(token & 15) + MIN_MATCH);
  }
}

/** Encodes `bytes` as a frame of independent blocks. */
export function encodeLz4(bytes: Uint8Array): Uint8Array {
  return runAll(encodeLz4InSteps(bytes));
}

export function* encodeLz4InSteps(bytes: Uint8Array): EncodingSteps {
  const header = Uint8Array.of(0x04, 0x22, 0x4d, 0x18, VERSION | flag.independent, 0x40, 0);
  header[6] = xxHash32(header.subarray(4, 6)) >>> 8;
  const parts: Uint8Array[] = [header];
  for (let from = 0; from < bytes.length; from += WRITTEN_BLOCK_BYTES) {
    const plain = bytes.subarray(from, from + WRITTEN_BLOCK_BYTES);
    const packed = encodeBlock(plain);
    const smaller = packed.length < plain.length;
    const block = smaller ? packed : plain;
    const length = new Uint8Array(4);
    viewOf(length).setUint32(0, smaller ? block.length : block.length + STORED, true);
    parts.push(length, block);
    yield;
  }
  parts.push(new Uint8Array(4));
  return concatBytes(parts);
}

function encodeBlock(bytes: Uint8Array): Uint8Array {
  const output = new Uint8Array(16 + bytes.length + Math.ceil(bytes.length / 255));
  let at = 0;
  let literalFrom = 0;
  const writeLength = (length: number) => {
    let remaining = length - 15;
    for (; remaining >= 255; remaining -= 255) output[at++] = 255;
    if (remaining >= 0) output[at++] = remaining;
  };
  const writeLiterals = (to: number, matchBits: number) => {
    const count = to - literalFrom;
    output[at++] = (Math.min(15, count) << 4) | matchBits;
    writeLength(count);
    output.set(bytes.subarray(literalFrom, to), at);
    at += count;
  };
  findMatches(bytes, 0, bytes.length, (start, count, distance) => {
    writeLiterals(start, Math.min(15, count - MIN_MATCH));
    output[at++] = distance;
    output[at++] = distance >> 8;
    writeLength(count - MIN_MATCH);
    literalFrom = start + count;
  });
  writeLiterals(bytes.length, 0);
  return output.subarray(0, at);
}
