/**
 * This module replaces `node:zlib` in the browser. It provides the same CRC-32 checksum for log
 * records as the native module. The lab never compresses anything.
 */

import { TrilogError } from "../../../base/errors.ts";

const TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let sum = byte;
  for (let bit = 0; bit < 8; bit += 1) sum = sum & 1 ? (sum >>> 1) ^ 0xedb88320 : sum >>> 1;
  return sum;
});

/** Returns the CRC-32 (ISO 3309) of `bytes`, continuing from the checksum `start`. */
export function crc32(bytes: Uint8Array, start: number = 0): number {
  let sum = ~start;
  for (let at = 0; at < bytes.length; at += 1) {
    sum = (sum >>> 8) ^ TABLE[(sum ^ bytes[at]) & 0xff];
  }
  return ~sum >>> 0;
}

function refuse(): never {
  throw new TrilogError(
    "invalid_argument",
    "Cannot compress: zlib is not available in the browser",
  );
}

export const gzipSync = refuse;
export const gunzipSync = refuse;
export const zstdCompressSync = refuse;
export const zstdDecompressSync = refuse;
