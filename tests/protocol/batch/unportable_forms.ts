/** This helper compresses records in the forms that trilog accepts and some client cannot read. */

import * as zlib from "node:zlib";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import {
  BATCH_HEADER_BYTES,
  readBatchHeader,
  writeBatchHeader,
} from "../../../lib/protocol/batch/batch_header.ts";
import { compress, type Compression } from "../../../lib/protocol/batch/compression.ts";
import { xxHash32 } from "../../../lib/protocol/batch/xxhash32.ts";

const BLOCK_BYTES = 64 * 1024;
export const LINKED = 0x40;
export const INDEPENDENT = 0x60;
const STORED = 0x80000000;

const bytesOf = (...parts: (number[] | Uint8Array)[]) =>
  concatBytes(parts.map((part) => Uint8Array.from(part)));
export const littleEndian = (value: number) => [0, 8, 16, 24].map((bits) => value >>> bits & 0xff);

/** Returns the bytes that continue an lz4 length of at least 15. */
const longLength = (length: number) => [
  ...Array(Math.floor((length - 15) / 255)).fill(255),
  (length - 15) % 255,
];
export const lz4Block = (...parts: (number[] | Uint8Array)[]) =>
  bytesOf(littleEndian(bytesOf(...parts).length), ...parts);
export const lz4Stored = (data: Uint8Array) => bytesOf(littleEndian(data.length + STORED), data);
export const lz4Literals = (data: Uint8Array) => bytesOf([0xf0, ...longLength(data.length)], data);

export function chunksOf(bytes: Uint8Array, size = BLOCK_BYTES): Uint8Array[] {
  const length = Math.ceil(bytes.length / size);
  return Array.from({ length }, (_, index) => bytes.subarray(index * size, (index + 1) * size));
}

/** `descriptor` is the header from the flags on. Its checksum covers the header from `sumFrom`. */
export function lz4Frame(descriptor: number[], blocks: Uint8Array[], sumFrom = 4): Uint8Array {
  const header = bytesOf([0x04, 0x22, 0x4d, 0x18], descriptor);
  return bytesOf(header, [xxHash32(header.subarray(sumFrom)) >>> 8], ...blocks, [0, 0, 0, 0]);
}

/** Returns linked blocks. A block is one match if it repeats the bytes `period` before it. */
export function linkedLz4(records: Uint8Array, period = 60_000): Uint8Array {
  const blocks = chunksOf(records).map((chunk, index) => {
    const from = index * BLOCK_BYTES - period;
    const repeats = chunk.length > 50 && chunk.every((byte, at) => byte === records[from + at]);
    if (!repeats) return lz4Stored(chunk);
    const match = [0x0f, period & 0xff, period >> 8, ...longLength(chunk.length - 24)];
    return lz4Block(match, lz4Literals(chunk.subarray(-20)));
  });
  return lz4Frame([LINKED, 0x40], blocks);
}

export function framedSnappy(version: number, chunks: Uint8Array[]): Uint8Array {
  const blocks = chunks.map((chunk) => compress("snappy", chunk))
    .map((block) => bytesOf(littleEndian(block.length).reverse(), block));
  const versions = [0, 0, 0, version, 0, 0, 0, version];
  return bytesOf([0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0], versions, ...blocks);
}

/** Returns a zstd frame of uncompressed blocks. `header` starts with the flags. */
function rawZstd(header: number[], records: Uint8Array, hasLastBlock = true): Uint8Array {
  const blocks = chunksOf(records).map((chunk, index, { length }) => {
    const isLast = hasLastBlock && index === length - 1;
    return bytesOf(littleEndian(chunk.length << 3 | Number(isLast)).slice(0, 3), chunk);
  });
  return bytesOf([0x28, 0xb5, 0x2f, 0xfd], header, ...blocks);
}

export function checksummedZstd(records: Uint8Array): Uint8Array {
  return zlib.zstdCompressSync(records, { params: { [zlib.constants.ZSTD_c_checksumFlag]: 1 } });
}

export interface Form {
  readonly compression: Compression;
  /** The size of the messages that shows the form. */
  readonly valueBytes: number;
  readonly encode: (records: Uint8Array) => Uint8Array;
}

function form(compression: Compression, valueBytes: number, encode: Form["encode"]): Form {
  return { compression, valueBytes, encode };
}

export const UNPORTABLE_FORMS: Readonly<Record<string, Form>> = {
  "lz4 with linked blocks": form("lz4", 200_000, linkedLz4),
  "lz4 with the header checksum of format 0": form(
    "lz4",
    100,
    (records) => lz4Frame([INDEPENDENT, 0x40], [lz4Stored(records)], 0),
  ),
  "lz4 with an empty block": form("lz4", 100, (records) => {
    const blocks = [records.subarray(0, 9), records.subarray(0, 0), records.subarray(9)];
    return lz4Frame([INDEPENDENT, 0x40], blocks.map(lz4Stored));
  }),
  "lz4 with a block above the maximum": form("lz4", 70_000, (records) => {
    const [first, ...rest] = chunksOf(records);
    return lz4Frame([INDEPENDENT, 0x40], [lz4Block(lz4Literals(first)), ...rest.map(lz4Stored)]);
  }),
  "snappy of version 0": form("snappy", 100, (records) => framedSnappy(0, [records])),
  "gzip with several members": form(
    "gzip",
    100,
    (records) => bytesOf(...chunksOf(records, 150).map((chunk) => compress("gzip", chunk))),
  ),
  "zstd without its last block": form("zstd", 100, (records) => rawZstd([0, 0x50], records, false)),
  "zstd without its checksum": form(
    "zstd",
    100,
    (records) => checksummedZstd(records).subarray(0, -4),
  ),
  "zstd with a window of 1 GiB": form(
    "zstd",
    5_000,
    (records) => rawZstd([0x80, 20 << 3, ...littleEndian(records.length)], records),
  ),
  "zstd with a block above its window": form(
    "zstd",
    5_000,
    (records) => rawZstd([0x80, 0, ...littleEndian(records.length)], records),
  ),
};

/** Returns an uncompressed batch with its records in another form. */
export function compressedAs(
  plain: Uint8Array,
  { compression, encode }: Omit<Form, "valueBytes">,
): Uint8Array {
  const records = encode(plain.subarray(BATCH_HEADER_BYTES));
  const batch = concatBytes([plain.subarray(0, BATCH_HEADER_BYTES), records]);
  const header = readBatchHeader(plain);
  writeBatchHeader(batch, { ...header, compression }, header.offsets);
  return batch;
}
