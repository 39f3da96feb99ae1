/**
 * This module compresses and decompresses the records of a batch. Decompression is bounded, so a
 * batch that would exceed the size limit is refused before that memory is allocated.
 */

import * as zlib from "node:zlib";
import { concatBytes } from "../../base/encoding/bytes.ts";
import { isError, TrilogError } from "../../base/errors.ts";
import { decodeLz4, encodeLz4, encodeLz4InSteps } from "./lz4.ts";
import { decodeSnappy, encodeSnappy, encodeSnappyInSteps } from "./snappy.ts";
import { invalidBatch, tooLarge, UNPACKED_TOO_LARGE } from "./varint.ts";

/** Maps each compression codec to the number that stands for it in stored batches. */
export const compressionCodes = { none: 0, gzip: 1, snappy: 2, lz4: 3, zstd: 4 } as const;
/** The compression codec of a batch: `none`, `gzip`, `snappy`, `lz4` or `zstd`. */
export type Compression = keyof typeof compressionCodes;

const BYTES_FOLLOW = "other bytes follow its compressed data";

/** The codec names, in the order in which help texts list them. */
export const compressions = Object.keys(compressionCodes) as readonly Compression[];

/**
 * Returns the codec that a batch's attributes select. Throws `invalid_batch` if any other bit is
 * set.
 */
export function compressionOf(attributes: number): Compression {
  for (const name of compressions) {
    if (compressionCodes[name] === attributes) return name;
  }
  throw invalidBatch(`attributes 0x${(attributes & 0xffff).toString(16)} are not supported`);
}

/** Compresses `bytes`. With `none`, it returns the same array. */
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
      return zlib.zstdCompressSync(bytes, { chunkSize: maxZstdBytes(bytes.length) });
  }
}

/**
 * Decompresses `bytes`. Throws `message_too_large` if the result exceeds `maxBytes`, and
 * `invalid_batch` if the data is invalid. `isStrict` is for a producer's data. It also refuses the
 * violations of the lz4 format that stored batches may have and that only decompression reveals.
 */
export function decompress(
  compression: Compression,
  bytes: Uint8Array,
  maxBytes: number,
  isStrict = false,
): Uint8Array {
  const options = { maxOutputLength: maxBytes, info: true };
  try {
    switch (compression) {
      case "none":
        return bytes;
      case "gzip":
        return requireFullyConsumed(zlib.gunzipSync(bytes, options), bytes);
      case "snappy":
        return decodeSnappy(bytes, maxBytes);
      case "lz4":
        return decodeLz4(bytes, maxBytes, isStrict);
      case "zstd":
        return requireFullyConsumed(zlib.zstdDecompressSync(bytes, options), bytes);
    }
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    if (isOverflow(thrown)) throw tooLarge(UNPACKED_TOO_LARGE);
    throw invalidBatch(`its ${compression} data cannot be decompressed`, thrown);
  }
}

/** The number of bytes that are compressed or decompressed in one turn of the event loop. */
const PART_BYTES = 128 * 1024;

/**
 * Like {@link decompress}, but works in chunks and awaits `yieldNow` after each. If `yieldNow` rejects,
 * the work stops. The runtime's callback-based functions would decompress everything in one turn.
 */
export async function decompressInParts(
  compression: "gzip" | "zstd",
  bytes: Uint8Array,
  maxBytes: number,
  yieldNow: () => Promise<void>,
): Promise<Uint8Array> {
  // The stream continues only after its last chunk has been consumed.
  const options = { chunkSize: PART_BYTES, readableHighWaterMark: 1 };
  const isGzip = compression === "gzip";
  const stream = isGzip ? zlib.createGunzip(options) : zlib.createZstdDecompress(options);
  const parts: Uint8Array[] = [];
  let length = 0;
  stream.end(bytes);
  try {
    for await (const part of stream) {
      length += part.length;
      if (length > maxBytes) throw tooLarge(UNPACKED_TOO_LARGE);
      parts.push(part);
      await yieldNow();
    }
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    throw invalidBatch(`its ${compression} data cannot be decompressed`, thrown);
  }
  if (stream.bytesWritten === bytes.length) return concatBytes(parts);
  throw invalidBatch(BYTES_FOLLOW);
}

/** Like {@link compress}, but awaits `yieldNow` after each chunk. */
export async function compressInParts(
  compression: Compression,
  bytes: Uint8Array,
  yieldNow: () => Promise<void>,
): Promise<Uint8Array> {
  if (compression === "none") return bytes;
  if (compression === "lz4" || compression === "snappy") {
    const steps = compression === "lz4" ? encodeLz4InSteps(bytes) : encodeSnappyInSteps(bytes);
    for (let step = steps.next();; step = steps.next()) {
      if (step.done) return step.value;
      await yieldNow();
    }
  }
  const options = { chunkSize: maxZstdBytes(bytes.length) };
  const stream = compression === "gzip" ? zlib.createGzip() : zlib.createZstdCompress(options);
  const parts: Uint8Array[] = [];
  stream.on("data", (part: Uint8Array) => parts.push(part));
  const ended = new Promise((resolve, reject) => stream.on("end", resolve).on("error", reject));
  for (let at = 0; at < bytes.length; at += PART_BYTES) {
    const chunk = bytes.subarray(at, at + PART_BYTES);
    await Promise.race([ended, new Promise((resolve) => stream.write(chunk, resolve))]);
    await yieldNow();
  }
  stream.end();
  await ended;
  return concatBytes(parts);
}

/**
 * Returns an upper bound on the zstd output size. If the output exactly fills a chunk, Deno appends
 * an empty frame, which {@link decompress} would refuse as trailing bytes.
 */
function maxZstdBytes(bytes: number): number {
  return bytes + (bytes >> 8) + 1_024;
}

/** Whether the runtime stopped at `maxOutputLength`. */
function isOverflow(thrown: unknown): boolean {
  return isError(thrown) && "code" in thrown && thrown.code === "ERR_BUFFER_TOO_LARGE";
}

/** Returns the decompressed bytes. Throws if part of the input was not consumed. */
function requireFullyConsumed(result: unknown, input: Uint8Array): Uint8Array {
  // The runtime's type declarations lack the fields that `info` adds.
  const { buffer, engine } = result as { buffer: Uint8Array; engine: { bytesWritten: number } };
  if (engine.bytesWritten !== input.length) throw invalidBatch(BYTES_FOLLOW);
  // Convert to a plain `Uint8Array`, because a Node.js `Buffer` slices and compares differently.
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength);
}
