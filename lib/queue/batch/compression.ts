/**
 * How the records of a batch may be compressed, by the number that the format gives each way.
 * Decompression is bounded: a batch that claims more than it may hold is refused before memory is
 * set aside for it.
 */

import * as zlib from "node:zlib";
import { concatBytes } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { decodeLz4, encodeLz4 } from "./lz4.ts";
import { decodeSnappy, encodeSnappy } from "./snappy.ts";
import { invalidBatch, tooLarge, UNPACKED_TOO_LARGE } from "./varint.ts";

/** The numbers are stored in the attributes of batches: never change one. */
export const compressionCodes = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
/** Ways in which the messages of a batch may be compressed. */
export type Compression = keyof typeof compressionCodes;

const BYTES_FOLLOW = "other bytes follow its compressed data";

/** Names in the order in which help texts show them. */
export const compressions = Object.keys(compressionCodes) as readonly Compression[];

/** The compression that a batch's attributes name; throws `invalid_batch` for any other bits. */
export function compressionOf(attributes: number): Compression {
  for (const name of compressions) {
    if (compressionCodes[name] === attributes) return name;
  }
  throw invalidBatch(`attributes 0x${(attributes & 0xffff).toString(16)} are not supported`);
}

/** The compressed form of `bytes`; with `none` the very same array. */
export function compress(compression: Compression, bytes: Uint8Array): Uint8Array {
  switch (compression) {
    case "none":
      return bytes;
    case "gzip":
      return zlib.gzipSync(bytes);
    case "snappy":
      return encodeSnappy(bytes);
    case "lz4":
      return encodeLz4(bytes);
    case "zstd":
      requireZstd();
      return zlib.zstdCompressSync(bytes, { chunkSize: longestZstd(bytes.length) });
  }
}

/**
 * The bytes that were compressed. Throws `message_too_large` where there are more than `maxBytes`,
 * and `invalid_batch` where they cannot be had.
 */
export function decompress(
  compression: Compression,
  bytes: Uint8Array,
  maxBytes: number,
): Uint8Array {
  const options = { maxOutputLength: maxBytes, info: true };
  try {
    switch (compression) {
      case "none":
        return bytes;
      case "gzip":
        return whole(zlib.gunzipSync(bytes, options), bytes);
      case "snappy":
        return decodeSnappy(bytes, maxBytes);
      case "lz4":
        return decodeLz4(bytes, maxBytes);
      case "zstd":
        requireZstd();
        return whole(zlib.zstdDecompressSync(bytes, options), bytes);
    }
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    if (isOverflow(thrown)) throw tooLarge(UNPACKED_TOO_LARGE);
    throw invalidBatch(`its ${compression} data cannot be decompressed`, thrown);
  }
}

/** Bytes that are unpacked in one turn of the event loop. */
const PART_BYTES = 128 * 1024;

/**
 * What {@link decompress} gives, unpacked a part at a time with a `pause` after each. A rejected
 * `pause` ends it. The runtime's functions with a callback would unpack all in one turn.
 */
export async function decompressInParts(
  compression: "gzip" | "zstd",
  bytes: Uint8Array,
  maxBytes: number,
  pause: () => Promise<void>,
): Promise<Uint8Array> {
  // A stream goes on only when its last part was taken.
  const options = { chunkSize: PART_BYTES, readableHighWaterMark: 1 };
  const isGzip = compression === "gzip";
  if (!isGzip) requireZstd();
  const stream = isGzip ? zlib.createGunzip(options) : zlib.createZstdDecompress(options);
  const parts: Uint8Array[] = [];
  let length = 0;
  stream.end(bytes);
  try {
    for await (const part of stream) {
      length += part.length;
      if (length > maxBytes) throw tooLarge(UNPACKED_TOO_LARGE);
      parts.push(part);
      await pause();
    }
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    throw invalidBatch(`its ${compression} data cannot be decompressed`, thrown);
  }
  if (stream.bytesWritten === bytes.length) return concatBytes(parts);
  throw invalidBatch(BYTES_FOLLOW);
}

/**
 * Room for the compressed form of so many bytes. Where the output fills a chunk of the runtime, Deno
 * adds an empty frame to it, which {@link decompress} refuses as bytes that follow the data.
 */
function longestZstd(bytes: number): number {
  return bytes + (bytes >> 8) + 1_024;
}

/** Whether the runtime stopped at `maxOutputLength`. */
function isOverflow(thrown: unknown): boolean {
  return thrown instanceof Error && "code" in thrown && thrown.code === "ERR_BUFFER_TOO_LARGE";
}

/** Node.js has zstd from 22.15 on only. */
function requireZstd(): void {
  if ("zstdCompressSync" in zlib) return;
  const state = "this runtime has no zstd";
  throw new TrilogError("invalid_argument", `Cannot use compression zstd: ${state}`);
}

/** What was decompressed; throws where bytes of the input are left over. */
function whole(result: unknown, input: Uint8Array): Uint8Array {
  // The types of the runtime lack what `info` adds.
  const { buffer, engine } = result as { buffer: Uint8Array; engine: { bytesWritten: number } };
  if (engine.bytesWritten !== input.length) throw invalidBatch(BYTES_FOLLOW);
  // The runtime's buffers slice and compare otherwise than the arrays that all else here uses.
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}
