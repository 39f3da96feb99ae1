/**
 * Reads record batches (`batch_header.ts` draws the format) that may be hostile: every function ends
 * in a value or in the error `invalid_batch` or `message_too_large`, in bounded memory.
 */

import { displayText, EMPTY_BYTES } from "../../base/bytes.ts";
import { limits } from "../../base/limits.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  CHECKED_FROM,
  readBatchHeader,
  requireDense,
} from "./batch_header.ts";
import type { RecordHeader } from "./batch_writer.ts";
import { type Compression, decompress } from "./compression.ts";
import { crc32c } from "./crc32c.ts";
import {
  DamagedBatch,
  invalidBatch,
  TimestampOutOfRange,
  tooLarge,
  VarintReader,
} from "./varint.ts";

/** Bytes of the smallest record: its length and six parts of one byte each. */
const SMALLEST_RECORD_BYTES = 7;

/** One message of a batch; key and value are views, not copies. */
export interface BatchRecord {
  /** Its place in the partition, counted from 0. */
  readonly offset: number;
  /** Milliseconds since 1970, the producer's. */
  readonly timestampMs: number;
  /** Messages of one key are in one partition, in order; null where it has none. */
  readonly key: Uint8Array | null;
  /** What was sent. */
  readonly value: Uint8Array | null;
  /** In the order in which they were sent; most messages have none. */
  readonly headers: readonly RecordHeader[];
  /** How its batch is compressed. */
  readonly compression: Compression;
}

const NO_HEADERS: readonly RecordHeader[] = [];

/**
 * Checks everything about one batch of a producer that fills `bytes`: header, checksum, every record's parts,
 * count and offsets, and that nothing is left over. Returns its header, with the latest timestamp that
 * its records have: some clients write another one.
 */
export function validateBatch(bytes: Uint8Array): BatchHeader {
  const header = readBatchHeader(bytes);
  requireDense(header);
  if (header.sizeBytes !== bytes.length) throw invalidBatch("bytes follow it");
  if (crc32c(bytes, CHECKED_FROM) !== header.crc) throw new DamagedBatch();
  if (Math.abs(header.maxTimestampMs) > limits.timestampMs) throw new TimestampOutOfRange();
  const reader = openRecords(bytes, header);
  let maxTimestampMs = -Infinity;
  for (let delta = 0; delta < header.count; delta += 1) {
    maxTimestampMs = Math.max(maxTimestampMs, checkRecord(reader, header, delta, delta));
  }
  if (reader.at !== reader.end) throw invalidBatch("bytes follow its last record");
  return maxTimestampMs === header.maxTimestampMs ? header : { ...header, maxTimestampMs };
}

/** The same for a batch that was stored, in which a compaction may have left messages out. */
export function validateStored(bytes: Uint8Array): BatchHeader {
  const header = readBatchHeader(bytes);
  if (header.sizeBytes !== bytes.length) throw invalidBatch("bytes follow it");
  if (crc32c(bytes, CHECKED_FROM) !== header.crc) throw new DamagedBatch();
  if (header.isTransactional) throw invalidBatch("it belongs to a transaction");
  // Each is checked as it is read.
  const records = recordsAsStored(bytes);
  while (records.next().done !== true);
  return header;
}

/**
 * The records of one batch, front to back. Checks what it walks over, but not the checksum:
 * `validateBatch` does.
 */
export function recordsOf(batch: Uint8Array): Generator<BatchRecord, void, undefined> {
  const header = readBatchHeader(batch);
  return recordsIn(openRecords(batch, header), header, readHeaders);
}

/** The same records with their headers as they are stored. */
export function recordsAsStored(batch: Uint8Array): Generator<StoredRecord, void, undefined> {
  const header = readBatchHeader(batch);
  return recordsIn(openRecords(batch, header), header, storedHeaders);
}

/** A record as it is stored, in views. `headers`: their number and the headers; empty for none. */
export type StoredRecord = RecordWith<Uint8Array>;

/**
 * The records of a compressed batch, of which `records` are the bytes that were compressed. Checks
 * them as `validateBatch` does.
 */
export function* storedRecordsOf(
  header: BatchHeader,
  records: Uint8Array,
): Generator<StoredRecord, void, undefined> {
  checkCount(header.count, records.length);
  const reader = new VarintReader(records, 0, records.length);
  yield* recordsIn(reader, header, storedHeaders);
  if (reader.at !== reader.end) throw invalidBatch("bytes follow its last record");
}

/** The offset after the last one that a batch takes: where reading goes on. */
export function endOffsetOf(batch: Uint8Array): number {
  const { baseOffset, offsets } = readBatchHeader(batch);
  return baseOffset + offsets;
}

/** Bytes that the records of a batch may take when they are read: compressed ones are unpacked. */
export function mostRecordBytes(batch: Uint8Array): number {
  const { compression, sizeBytes } = readBatchHeader(batch);
  return compression === "none" ? sizeBytes : limits.batchBytes;
}

/** Offset of the first message, from `from` on, at or after `timestampMs`; null where none is. */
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

/** The batches that follow each other in `bytes` (the answer to a fetch), as views. */
export function* batchesIn(bytes: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length;) {
    const { sizeBytes } = readBatchHeader(bytes, at);
    yield bytes.subarray(at, at + sizeBytes);
    at += sizeBytes;
  }
}

/** A reader of the records' bytes, decompressed where they have to be. */
function openRecords(batch: Uint8Array, header: BatchHeader): VarintReader {
  const stored = header.sizeBytes - BATCH_HEADER_BYTES;
  if (header.compression === "none") {
    checkCount(header.count, stored);
    return new VarintReader(batch, BATCH_HEADER_BYTES, header.sizeBytes);
  }
  const packed = batch.subarray(BATCH_HEADER_BYTES, header.sizeBytes);
  const records = decompress(header.compression, packed, limits.batchBytes - BATCH_HEADER_BYTES);
  checkCount(header.count, records.length);
  return new VarintReader(records, 0, records.length);
}

/** A count that the bytes cannot hold is refused before it is used for a loop or an allocation. */
function checkCount(count: number, bytes: number): void {
  if (count * SMALLEST_RECORD_BYTES > bytes) throw invalidBatch("it claims more than it holds");
}

/** Walks over a record with an offset from `least` to `most`, behind the first one; returns its timestamp. */
function checkRecord(
  reader: VarintReader,
  header: BatchHeader,
  least: number,
  most: number,
): number {
  const length = reader.varint();
  const start = reader.at;
  if (length < 0 || length > reader.end - start) throw invalidBatch("a record overruns it");
  if (reader.byte() !== 0) throw invalidBatch("a record has unknown attributes");
  const timestampMs = header.baseTimestampMs + reader.varlong();
  if (!(Math.abs(timestampMs) <= limits.timestampMs)) throw new TimestampOutOfRange();
  const delta = reader.varint();
  if (delta < least || delta > most) throw invalidBatch("its offsets are not dense");
  const keyBytes = skipNullable(reader);
  const valueBytes = skipNullable(reader);
  const headersAt = reader.at;
  const headers = reader.varint();
  if (headers !== 0) skipHeaders(reader, headers);
  if (reader.at - start !== length) throw invalidBatch("a record's length and parts disagree");
  const headerBytes = headers === 0 ? 0 : reader.at - headersAt;
  const recordBytes = keyBytes + valueBytes + headerBytes;
  if (valueBytes > limits.messageBytes || recordBytes > limits.recordBytes) {
    throw tooLarge("a message is larger than the limit");
  }
  return timestampMs;
}

/** Passes over bytes that may be null (length -1); returns how many they are. */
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
): Generator<RecordWith<H>, void, undefined> {
  let least = 0;
  for (let read = 0; read < header.count; read += 1) {
    const record = readRecord(reader, header, least, headersOf);
    least = record.offset - header.baseOffset + 1;
    yield record;
  }
}

function readRecord<H>(
  reader: VarintReader,
  header: BatchHeader,
  least: number,
  headersOf: (reader: VarintReader, end: number) => H,
): RecordWith<H> {
  const start = reader.at;
  checkRecord(reader, header, least, header.offsets - 1);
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
