/**
 * This module reads untrusted record batches (see `batch_header.ts` for the format). Every function
 * uses bounded memory, and either returns a value or throws `invalid_batch` or `message_too_large`.
 * Each error reason follows the prefix "Cannot read record batch:", so "it" refers to the batch.
 */

import { displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  CRC_START,
  readBatchHeader,
  requireContiguous,
} from "./batch_header.ts";
import type { RecordHeader } from "./batch_writer.ts";
import { type Compression, decompress } from "./compression.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { LARGEST_LIMITS, type SizeLimits, STANDARD_LIMITS } from "./size_limits.ts";
import {
  CorruptBatchError,
  invalidBatch,
  TimestampOutOfRange,
  tooLarge,
  VarintReader,
} from "./varint.ts";

/** The size of the smallest record, which is its length and six one-byte fields. */
const MIN_RECORD_BYTES = 7;

/** One message of a batch. Its key and value are views, not copies. */
export interface BatchRecord {
  /** The message's offset in its partition, counted from 0. */
  readonly offset: number;
  /** The producer's timestamp, in milliseconds since 1970. */
  readonly timestampMs: number;
  /**
   * The key, or null if there is none. Messages with the same key are stored in order in one
   * partition.
   */
  readonly key: Uint8Array | null;
  /** The message's payload. */
  readonly value: Uint8Array | null;
  /** The headers in the order in which they were sent. Most messages have none. */
  readonly headers: readonly RecordHeader[];
  /** The compression of the message's batch. */
  readonly compression: Compression;
}

const NO_HEADERS: readonly RecordHeader[] = [];

/**
 * Fully validates one produced batch that must fill `bytes` exactly, including its header,
 * checksum, record fields, count and offsets. Returns its header with the true maximum timestamp of
 * the records, because some clients write a different one. Throws `message_too_large` for a large
 * batch, which `large_validation.ts` validates. `keyless` receives the index of each record that
 * has no key.
 */
export function validateBatch(bytes: Uint8Array, keyless?: number[]): BatchHeader {
  const header = readBatchHeader(bytes);
  requireContiguous(header);
  requireIntact(bytes, header, STANDARD_LIMITS);
  if (Math.abs(header.maxTimestampMs) > limits.timestampMs) throw new TimestampOutOfRange();
  const reader = openRecords(bytes, header, STANDARD_LIMITS, true);
  let maxTimestampMs = -Infinity;
  for (let delta = 0; delta < header.count; delta += 1) {
    const timestampMs = checkRecord(reader, header, delta, delta, STANDARD_LIMITS, keyless);
    maxTimestampMs = Math.max(maxTimestampMs, timestampMs);
  }
  if (reader.at !== reader.end) throw invalidBatch("bytes follow its last record");
  return maxTimestampMs === header.maxTimestampMs ? header : { ...header, maxTimestampMs };
}

/** Throws unless a batch fills `bytes` exactly, is within the limit, and has a correct checksum. */
export function requireIntact(bytes: Uint8Array, header: BatchHeader, max: SizeLimits): void {
  if (header.sizeBytes !== bytes.length) throw invalidBatch("bytes follow it");
  if (bytes.length > max.batchBytes) throw tooLarge("it is larger than the limit");
  if (crc32c(bytes, CRC_START) !== header.crc) throw new CorruptBatchError();
}

/** Validates a stored batch, from which compaction may have removed records. */
export function validateStored(bytes: Uint8Array, max: SizeLimits = STANDARD_LIMITS): BatchHeader {
  const header = readBatchHeader(bytes);
  requireIntact(bytes, header, max);
  if (header.isTransactional) throw invalidBatch("it belongs to a transaction");
  const reader = openRecords(bytes, header, max);
  for (let [left, minDelta] = [header.count, 0]; left > 0; left -= 1) {
    const start = reader.at;
    checkRecord(reader, header, minDelta, header.offsets - 1, max);
    const end = reader.at;
    reader.at = start;
    reader.varint();
    reader.byte();
    reader.varlong();
    minDelta = reader.varint() + 1;
    reader.at = end;
  }
  return header;
}

/**
 * Yields the records of one batch in order. It validates each record but not the checksum, which
 * `validateBatch` does.
 */
export function recordsOf(batch: Uint8Array): Generator<BatchRecord, void, undefined> {
  const header = readBatchHeader(batch);
  return recordsIn(openRecords(batch, header), header, readHeaders);
}

/** Like {@link recordsOf}, for a batch whose records the caller has decompressed. */
export function decodedRecordsOf(
  header: BatchHeader,
  records: Uint8Array,
): Generator<BatchRecord, void, undefined> {
  checkCount(header.count, records.length);
  return recordsIn(new VarintReader(records, 0, records.length), header, readHeaders);
}

/** Yields the records of one batch with their headers still encoded. */
export function recordsAsStored(
  batch: Uint8Array,
  max: SizeLimits = LARGEST_LIMITS,
): Generator<StoredRecord, void, undefined> {
  const header = readBatchHeader(batch);
  return recordsIn(openRecords(batch, header, max), header, storedHeaders);
}

/**
 * A record as views of its stored bytes. `headers` holds the encoded count and headers, and is
 * empty if there are none.
 */
export type StoredRecord = RecordWith<Uint8Array>;

export function headersOf({ headers }: StoredRecord): BatchRecord["headers"] {
  return headers.length === 0 ? [] : readHeaders(new VarintReader(headers, 0, headers.length));
}

/**
 * Yields the records of a compressed batch from its decompressed bytes `records`. Validates them
 * like `validateBatch`.
 */
export function* storedRecordsOf(
  header: BatchHeader,
  records: Uint8Array,
  max: SizeLimits = STANDARD_LIMITS,
): Generator<StoredRecord, void, undefined> {
  checkCount(header.count, records.length);
  const reader = new VarintReader(records, 0, records.length);
  yield* recordsIn(reader, header, storedHeaders, max);
  if (reader.at !== reader.end) throw invalidBatch("bytes follow its last record");
}

/** Returns the offset that follows the batch, at which reading continues. */
export function endOffsetOf(batch: Uint8Array): number {
  const { baseOffset, offsets } = readBatchHeader(batch);
  return baseOffset + offsets;
}

/**
 * Returns an estimate of the work of decoding a batch, as the uncompressed size of its records. For
 * a compressed batch within the standard limits, it is an upper bound.
 */
export function maxRecordBytes(batch: Uint8Array): number {
  const { compression, sizeBytes } = readBatchHeader(batch);
  return compression === "none" ? sizeBytes : Math.max(sizeBytes, limits.batchBytes);
}

/**
 * Returns the offset of the first record from `from` on whose timestamp is at least `timestampMs`,
 * or null.
 */
export function firstOffsetAt(
  batch: Uint8Array,
  timestampMs: number,
  from: number = 0,
): number | null {
  for (const record of recordsOf(batch)) {
    if (record.offset >= from && record.timestampMs >= timestampMs) return record.offset;
  }
  return null;
}

/** Yields views of the consecutive batches in `bytes`, such as a fetch response. */
export function* batchesIn(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length;) {
    const { sizeBytes } = readBatchHeader(bytes, at);
    yield bytes.subarray(at, at + sizeBytes);
    at += sizeBytes;
  }
}

/** Returns a reader over the records, decompressing them if necessary. */
export function openRecords(
  batch: Uint8Array,
  header: BatchHeader,
  max: SizeLimits = LARGEST_LIMITS,
  isStrict = false,
): VarintReader {
  const stored = header.sizeBytes - BATCH_HEADER_BYTES;
  if (header.compression === "none") {
    checkCount(header.count, stored);
    return new VarintReader(batch, BATCH_HEADER_BYTES, header.sizeBytes);
  }
  const compressed = batch.subarray(BATCH_HEADER_BYTES, header.sizeBytes);
  const records = decompress(
    header.compression,
    compressed,
    max.batchBytes - BATCH_HEADER_BYTES,
    isStrict,
  );
  checkCount(header.count, records.length);
  return new VarintReader(records, 0, records.length);
}

/**
 * Refuses a record count that cannot fit into the bytes, before it is used for a loop or an
 * allocation.
 */
function checkCount(count: number, bytes: number): void {
  if (count * MIN_RECORD_BYTES > bytes) throw invalidBatch("it claims more than it holds");
}

/**
 * Validates and skips one record, whose offset delta must be from `minDelta` to `maxDelta`. Returns its
 * timestamp.
 */
function checkRecord(
  reader: VarintReader,
  header: BatchHeader,
  minDelta: number,
  maxDelta: number,
  max: SizeLimits,
  keyless?: number[],
): number {
  const length = reader.varint();
  const start = reader.at;
  if (length < 0 || length > reader.end - start) throw invalidBatch("a record overruns it");
  if (reader.byte() !== 0) throw invalidBatch("a record has unknown attributes");
  const timestampMs = header.baseTimestampMs + reader.varlong();
  if (!(Math.abs(timestampMs) <= limits.timestampMs)) throw new TimestampOutOfRange();
  const delta = reader.varint();
  if (delta < minDelta || delta > maxDelta) throw invalidBatch("its offsets are not dense");
  const keyLength = reader.varint();
  if (keyLength === -1) keyless?.push(delta);
  else reader.skip(keyLength);
  const valueBytes = skipNullable(reader);
  const headersAt = reader.at;
  const headers = reader.varint();
  if (headers !== 0) skipHeaders(reader, headers);
  if (reader.at - start !== length) throw invalidBatch("a record's length and parts disagree");
  const headerBytes = headers === 0 ? 0 : reader.at - headersAt;
  const recordBytes = Math.max(0, keyLength) + valueBytes + headerBytes;
  if (valueBytes > max.valueBytes || recordBytes > max.recordBytes) {
    throw tooLarge("a message is larger than the limit");
  }
  return timestampMs;
}

/** Skips a byte string that may be null (length -1), and returns its length. */
function skipNullable(reader: VarintReader): number {
  const length = reader.varint();
  if (length === -1) return 0;
  reader.skip(length);
  return length;
}

function skipHeaders(reader: VarintReader, count: number): void {
  if (count < 0) throw invalidBatch("a record has a negative number of headers");
  for (let header = 0; header < count; header += 1) {
    reader.skip(reader.varint());
    skipNullable(reader);
  }
}

type RecordWith<H> = Omit<BatchRecord, "headers"> & { readonly headers: H };

function* recordsIn<H>(
  reader: VarintReader,
  header: BatchHeader,
  headersOf: (reader: VarintReader, end: number) => H,
  max: SizeLimits = LARGEST_LIMITS,
): Generator<RecordWith<H>, void, undefined> {
  let minDelta = 0;
  for (let read = 0; read < header.count; read += 1) {
    const record = readRecord(reader, header, minDelta, headersOf, max);
    minDelta = record.offset - header.baseOffset + 1;
    yield record;
  }
}

function readRecord<H>(
  reader: VarintReader,
  header: BatchHeader,
  minDelta: number,
  headersOf: (reader: VarintReader, end: number) => H,
  max: SizeLimits,
): RecordWith<H> {
  const start = reader.at;
  checkRecord(reader, header, minDelta, header.offsets - 1, max);
  const end = reader.at;
  reader.at = start;
  reader.varint();
  reader.byte();
  const timestampMs = header.baseTimestampMs + reader.varlong();
  const delta = reader.varint();
  const key = readNullable(reader);
  const value = readNullable(reader);
  const headers = headersOf(reader, end);
  reader.at = end;
  const { baseOffset, compression } = header;
  return { offset: baseOffset + delta, timestampMs, key, value, headers, compression };
}

function readNullable(reader: VarintReader): Uint8Array | null {
  const length = reader.varint();
  if (length === -1) return null;
  if (length === 0) return EMPTY_BYTES;
  const start = reader.skip(length);
  return reader.bytes.subarray(start, start + length);
}

function storedHeaders({ bytes, at }: VarintReader, end: number): Uint8Array {
  return bytes[at] === 0 ? EMPTY_BYTES : bytes.subarray(at, end);
}

function readHeaders(reader: VarintReader): readonly RecordHeader[] {
  const count = reader.varint();
  if (count === 0) return NO_HEADERS;
  const headers: RecordHeader[] = [];
  for (let header = 0; header < count; header += 1) {
    const length = reader.varint();
    const start = reader.skip(length);
    const key = displayText(reader.bytes.subarray(start, start + length));
    headers.push({ key, value: readNullable(reader) });
  }
  return headers;
}
