/**
 * The header of Kafka's record batch, version 2 ("magic 2"), 61 bytes, big-endian:
 *
 *     0  int64  baseOffset            21  int16  attributes (CRC from here to the end)
 *     8  int32  length behind byte 12 23  int32  lastOffsetDelta
 *    12  int32  partitionLeaderEpoch  27  int64  baseTimestamp
 *    16  int8   magic = 2             35  int64  maxTimestamp
 *    17  uint32 CRC-32C               43  int64  producerId (-1: none)
 *                                     51  int16  producerEpoch
 *                                     53  int32  baseSequence
 *                                     57  int32  number of records
 *
 * Base offset and leader epoch lie outside the checksum: a broker fixes them without touching the
 * records. Attributes: bits 0 to 2 name the compression, bit 4 says that the batch belongs to a
 * transaction; log append time (bit 3) and control batches (5) are not spoken here and are refused.
 */

import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits.ts";
import { type Compression, compressionCodes, compressionOf } from "./compression.ts";
import { crc32c } from "./crc32c.ts";
import { invalidBatch } from "./varint.ts";

/** Bytes before the first record. */
export const BATCH_HEADER_BYTES = 61;
/** Bytes before the part that the length field counts. */
export const BATCH_PREFIX_BYTES = 12;
/** Where the checksummed part begins. */
export const CHECKED_FROM = 21;
export const BATCH_MAGIC = 2;
/** The producer id of a batch without one. */
export const NO_PRODUCER = -1;
/**
 * Producer ids from here on are used for one batch each: a hash of a request's id, with epoch 0
 * and sequence 0. They are remembered apart, so that they drive out no producer that goes on.
 */
export const ONE_BATCH_PRODUCERS_FROM = 2 ** 52;

/**
 * Producer ids from here on, up to those of one batch, belong to Kafka clients. These do not begin
 * again when a partition has forgotten them: it takes whatever sequence number comes first.
 */
export const KAFKA_PRODUCERS_FROM = 2 ** 51;

/** What is looked at of the attributes to find batches of transactions. */
const NOT_COMPRESSION = 0x38;
const TRANSACTIONAL = 0x10;

/** Positions of the fields, as drawn above. */
export const field = {
  baseOffset: 0,
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  count: 57,
} as const;

export interface BatchHeader {
  /** Offset of the first record; 0 as produced, patched when it is read. */
  readonly baseOffset: number;
  /** Bytes of the whole batch, header included. */
  readonly sizeBytes: number;
  readonly leaderEpoch: number;
  /** CRC-32C as stored, not checked. */
  readonly crc: number;
  readonly compression: Compression;
  /** Whether it belongs to a transaction of its producer. */
  readonly isTransactional: boolean;
  /** Number of records. */
  readonly count: number;
  /**
   * Offsets that it takes from `baseOffset` on: as many as records, or more where a compaction has
   * left messages out.
   */
  readonly offsets: number;
  /** Milliseconds since 1970, of the first record. */
  readonly baseTimestampMs: number;
  /** Milliseconds since 1970, the producer's latest. */
  readonly maxTimestampMs: number;
  /** {@link NO_PRODUCER} or the id under which retries are recognised. */
  readonly producerId: number;
  readonly producerEpoch: number;
  /** Sequence number of the first record, in [0, 2^31); sequences wrap around. */
  readonly baseSequence: number;
}

/**
 * The header of the batch that begins at `at`, with all its fields in range and in agreement, and
 * the whole batch within `bytes`. Neither checksum nor records are looked at: see `validateBatch`.
 * Throws `invalid_batch`.
 */
export function readBatchHeader(bytes: Uint8Array, at = 0): BatchHeader {
  if (bytes.length - at < BATCH_HEADER_BYTES) throw invalidBatch("it is shorter than its header");
  const view = viewOf(bytes);
  const sizeBytes = view.getInt32(at + field.length) + BATCH_PREFIX_BYTES;
  if (sizeBytes < BATCH_HEADER_BYTES || sizeBytes > bytes.length - at) {
    throw invalidBatch("its length field does not match its bytes");
  }
  if (sizeBytes > limits.batchBytes) throw invalidBatch("it is larger than the limit");
  const magic = view.getInt8(at + field.magic);
  if (magic !== BATCH_MAGIC) throw invalidBatch(`format version ${magic} is not known here`);
  const attributes = view.getInt16(at + field.attributes);
  const isTransactional = (attributes & NOT_COMPRESSION) === TRANSACTIONAL;
  const header: BatchHeader = {
    baseOffset: readSafe(view, at + field.baseOffset),
    sizeBytes,
    leaderEpoch: view.getInt32(at + field.leaderEpoch),
    crc: view.getUint32(at + field.crc),
    compression: compressionOf(isTransactional ? attributes ^ TRANSACTIONAL : attributes),
    isTransactional,
    count: view.getInt32(at + field.count),
    offsets: view.getInt32(at + field.lastOffsetDelta) + 1,
    baseTimestampMs: readSafe(view, at + field.baseTimestamp),
    maxTimestampMs: readSafe(view, at + field.maxTimestamp),
    producerId: readSafe(view, at + field.producerId),
    producerEpoch: view.getInt16(at + field.producerEpoch),
    baseSequence: view.getInt32(at + field.baseSequence),
  };
  checkRelations(header);
  return header;
}

function checkRelations(header: BatchHeader): void {
  if (header.baseOffset < 0) throw invalidBatch("its base offset is negative");
  if (!Number.isSafeInteger(header.baseOffset + header.offsets)) {
    throw invalidBatch("its offsets are out of range");
  }
  if (header.count < 0 || header.offsets < 1) throw invalidBatch("it holds no records");
  if (header.offsets < header.count) throw invalidBatch("its offsets and its count disagree");
  if (header.producerId < NO_PRODUCER) throw invalidBatch("its producer id is out of range");
  const idempotent = header.producerId !== NO_PRODUCER;
  if (idempotent && (header.producerEpoch < 0 || header.baseSequence < 0)) {
    throw invalidBatch("it names a producer without epoch or sequence");
  }
  if (header.isTransactional && !idempotent) {
    throw invalidBatch("it belongs to a transaction and names no producer");
  }
}

/** Whether a batch belongs to a transaction: costs less than its header. */
export function isTransactional(batch: Uint8Array): boolean {
  return (batch[field.attributes + 1] & TRANSACTIONAL) !== 0;
}

/** Throws for a batch of a transaction as builds do that know none. */
export function requireNoTransaction({ isTransactional, compression }: BatchHeader): void {
  if (isTransactional) compressionOf(compressionCodes[compression] | TRANSACTIONAL);
}

/** Makes a batch one of no transaction, in place. Only for bytes that are not shared. */
export function makePlain(batch: Uint8Array): Uint8Array {
  if (!isTransactional(batch)) return batch;
  batch[field.attributes + 1] ^= TRANSACTIONAL;
  viewOf(batch).setUint32(field.crc, crc32c(batch, CHECKED_FROM));
  return batch;
}

/** The producer of a batch that may be no batch at all. */
export function producerOf(batch: Uint8Array): number {
  return batch.length < BATCH_HEADER_BYTES
    ? NO_PRODUCER
    : Number(viewOf(batch).getBigInt64(field.producerId));
}

function readSafe(view: DataView, at: number): number {
  const value = view.getInt32(at) * 2 ** 32 + view.getUint32(at + 4);
  if (!Number.isSafeInteger(value)) throw invalidBatch("a number in its header is out of range");
  return value;
}

/** Throws `invalid_batch` where producers do not send such a batch: it has no records, or leaves offsets out. */
export function requireDense({ count, offsets }: BatchHeader): void {
  if (count < 1) throw invalidBatch("it holds no records");
  if (offsets !== count) throw invalidBatch("its offsets and its count disagree");
}

/** What the writer of a batch says of it; the log adds the rest. */
export interface WrittenHeader extends
  Omit<
    BatchHeader,
    "baseOffset" | "sizeBytes" | "leaderEpoch" | "crc" | "offsets" | "isTransactional"
  > {
  readonly isTransactional?: boolean;
}

/** Writes the header of a batch whose records are in place. `offsets`: how many it takes. */
export function writeBatchHeader(
  batch: Uint8Array,
  header: WrittenHeader,
  offsets: number = header.count,
): void {
  const view = viewOf(batch);
  writeInt64(view, field.baseOffset, 0);
  view.setInt32(field.length, batch.length - BATCH_PREFIX_BYTES);
  view.setInt32(field.leaderEpoch, 0);
  view.setInt8(field.magic, BATCH_MAGIC);
  const transactional = header.isTransactional === true ? TRANSACTIONAL : 0;
  view.setInt16(field.attributes, compressionCodes[header.compression] | transactional);
  view.setInt32(field.lastOffsetDelta, offsets - 1);
  writeInt64(view, field.baseTimestamp, header.baseTimestampMs);
  writeInt64(view, field.maxTimestamp, header.maxTimestampMs);
  writeInt64(view, field.producerId, header.producerId);
  view.setInt16(field.producerEpoch, header.producerEpoch);
  view.setInt32(field.baseSequence, header.baseSequence);
  view.setInt32(field.count, header.count);
  view.setUint32(field.crc, crc32c(batch, CHECKED_FROM));
}

/** Gives a finished batch another producer and sequence, in place. */
export function renumberBatch(
  batch: Uint8Array,
  producerId: number,
  baseSequence: number,
  producerEpoch = 0,
): void {
  const view = viewOf(batch);
  writeInt64(view, field.producerId, producerId);
  view.setInt16(field.producerEpoch, producerEpoch);
  view.setInt32(field.baseSequence, baseSequence);
  view.setUint32(field.crc, crc32c(batch, CHECKED_FROM));
}

/** Corrects, in place, the latest timestamp that a batch names. Only for bytes that are not shared. */
export function correctMaxTimestamp(batch: Uint8Array, maxTimestampMs: number): void {
  const view = viewOf(batch);
  writeInt64(view, field.maxTimestamp, maxTimestampMs);
  view.setUint32(field.crc, crc32c(batch, CHECKED_FROM));
}

/** Moves the times of all messages, in place. Only for bytes that are not shared. */
export function shiftTimestamps(batch: Uint8Array, byMs: number): void {
  const { baseTimestampMs, maxTimestampMs } = readBatchHeader(batch);
  writeInt64(viewOf(batch), field.baseTimestamp, baseTimestampMs + byMs);
  correctMaxTimestamp(batch, maxTimestampMs + byMs);
}

/** Writes a safe integer as a big-endian int64. */
export function writeInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / 2 ** 32));
  view.setUint32(at + 4, value >>> 0);
}

/**
 * Fixes, in place, the offset of a batch's first record and the epoch of the leader that appended
 * it. The checksum stays right. Only for bytes that are not shared: those of a log are also in use
 * by the replication.
 */
export function patchBaseOffset(batch: Uint8Array, baseOffset: number, leaderEpoch: number): void {
  const view = viewOf(batch);
  writeInt64(view, field.baseOffset, baseOffset);
  view.setInt32(field.leaderEpoch, leaderEpoch);
}

/** Sets the leader epoch in place. As with {@link patchBaseOffset}, the bytes must not be shared. */
export function patchLeaderEpoch(batch: Uint8Array, leaderEpoch: number): void {
  viewOf(batch).setInt32(field.leaderEpoch, leaderEpoch);
}

/** The time of no message. */
const NO_TIME = -1;
const MOST_OFFSETS = 2 ** 31;

/**
 * A batch without records, as Kafka's brokers hand out where all messages of a batch are gone; it is never
 * stored. Takes the offsets from `from` up to before `to`, or the last 2^31 of them: clients skip the rest.
 */
export function emptyBatch(from: number, to: number, leaderEpoch: number): Uint8Array {
  const first = Math.max(from, to - MOST_OFFSETS);
  const batch = new Uint8Array(BATCH_HEADER_BYTES);
  writeBatchHeader(batch, {
    compression: "none",
    count: 0,
    baseTimestampMs: NO_TIME,
    maxTimestampMs: NO_TIME,
    producerId: NO_PRODUCER,
    producerEpoch: -1,
    baseSequence: -1,
  }, to - first);
  patchBaseOffset(batch, first, leaderEpoch);
  return batch;
}
