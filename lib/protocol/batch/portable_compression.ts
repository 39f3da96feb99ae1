/**
 * This module recognises and rewrites compressed batches that trilog accepts, but that one of
 * Kafka's clients would refuse or misread. A batch that all of them can read is called portable. The
 * checks never decompress anything, because they run for every batch that is fetched.
 */

import { int32At, viewOf } from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  field,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "./batch_header.ts";
import { compressionCodes } from "./compression.ts";
import { compressLarge } from "./large_compression.ts";
import { decompressedRecords } from "./large_validation.ts";
import { isPortableLz4 } from "./lz4.ts";
import { isPortableSnappy } from "./snappy.ts";

const COMPRESSION_BITS = 0x07;

/** Returns whether a batch that has passed validation is portable. */
export function isPortable(batch: Uint8Array): boolean {
  const code = batch[field.attributes + 1] & COMPRESSION_BITS;
  if (code === compressionCodes.none) return true;
  const data = batch.subarray(BATCH_HEADER_BYTES);
  if (code === compressionCodes.lz4) return isPortableLz4(data);
  if (code === compressionCodes.snappy) return isPortableSnappy(data);
  return code === compressionCodes.zstd ? isPortableZstd(data) : isPortableGzip(data);
}

/**
 * Returns a portable batch with the same header fields and records, and the size of those records.
 * It may be larger than the original, but never larger than its uncompressed form.
 */
export async function portableCopy(
  batch: Uint8Array,
  yieldNow: () => Promise<void>,
): Promise<{ readonly batch: Uint8Array; readonly recordBytes: number }> {
  const header = readBatchHeader(batch);
  const records = await decompressedRecords(batch, header, yieldNow);
  const copy = await compressLarge(
    uncompressedBatch(header, records),
    header.compression,
    yieldNow,
  );
  return { batch: copy, recordBytes: records.length };
}

/** Returns an uncompressed batch with the given header fields and encoded records. */
export function uncompressedBatch(header: BatchHeader, records: Uint8Array): Uint8Array {
  const plain = new Uint8Array(BATCH_HEADER_BYTES + records.length);
  plain.set(records, BATCH_HEADER_BYTES);
  writeBatchHeader(plain, { ...header, compression: "none" }, header.offsets);
  patchBaseOffset(plain, header.baseOffset, header.leaderEpoch);
  return plain;
}

/** The size of a gzip member without data (RFC 1952). */
const MIN_GZIP_MEMBER_BYTES = 20;
const GZIP_MAGIC = Uint8Array.of(0x1f, 0x8b, 0x08);
/** The position of each byte value in `GZIP_MAGIC`, or -1. */
const GZIP_MAGIC_INDEXES = Int8Array.from({ length: 256 }, (_, byte) => GZIP_MAGIC.indexOf(byte));

/**
 * librdkafka reads only the first member of a gzip stream. The end of a member is known only after
 * decompression, so a second magic number counts as a member if a possible size precedes it, as the
 * last field of a member. That excludes the gzip files that messages contain. Testing every third
 * byte finds each magic number, and is many times faster than the runtime's `Buffer.indexOf`.
 */
function isPortableGzip(data: Uint8Array): boolean {
  const view = viewOf(data);
  for (let probe = MIN_GZIP_MEMBER_BYTES; probe < data.length; probe += 3) {
    const index = GZIP_MAGIC_INDEXES[data[probe]];
    if (index < 0) continue;
    const at = probe - index;
    const isMagic = data[at] === GZIP_MAGIC[0] && data[at + 1] === GZIP_MAGIC[1] &&
      data[at + 2] === GZIP_MAGIC[2];
    if (isMagic && view.getUint32(at - 4, true) <= limits.largeBatchBytes) return false;
  }
  return true;
}

/** The magic number of a zstd frame, when it is read in big-endian order. */
const ZSTD_MAGIC = 0x28b52ffd;
const zstdFlag = { singleSegment: 0x20, checksum: 0x04, dictionary: 0x03 };
/** The largest window that the reference decoder accepts by default when it streams. */
const MAX_ZSTD_WINDOW_BYTES = 2 ** 27;
const ZSTD_BLOCK_HEADER_BYTES = 3;
const ZSTD_RUN_BLOCK = 1;

/**
 * Checks the headers of a zstd frame (RFC 8878). The runtime's decoder accepts a frame without its
 * last block or its checksum, and ignores the window of a short one.
 */
function isPortableZstd(frame: Uint8Array): boolean {
  const flags = frame[4];
  if (int32At(frame, 0) !== ZSTD_MAGIC || (flags & zstdFlag.dictionary) !== 0) return false;
  const hasWindow = (flags & zstdFlag.singleSegment) === 0;
  const windowBytes = hasWindow
    ? 2 ** (10 + (frame[5] >> 3)) * (1 + (frame[5] & 7) / 8)
    : MAX_ZSTD_WINDOW_BYTES;
  if (windowBytes > MAX_ZSTD_WINDOW_BYTES) return false;
  const sizeCode = flags >> 6;
  let at = 5 + (sizeCode === 0 ? 1 : (1 << sizeCode) + Number(hasWindow));
  while (at + ZSTD_BLOCK_HEADER_BYTES <= frame.length) {
    const block = frame[at] | (frame[at + 1] << 8) | (frame[at + 2] << 16);
    if (block >> 3 > windowBytes) return false;
    at += ZSTD_BLOCK_HEADER_BYTES + (((block >> 1) & 3) === ZSTD_RUN_BLOCK ? 1 : block >> 3);
    const isLast = (block & 1) !== 0;
    if (isLast) return at + ((flags & zstdFlag.checksum) === 0 ? 0 : 4) === frame.length;
  }
  return false;
}
