/**
 * This module reads and writes the header of Kafka's record batch format version 2 ("magic 2",
 * KIP-98). It has 61 bytes in big-endian order:
 *
 *      0  int64  baseOffset             21  int16  attributes (the CRC covers from here on)
 *      8  int32  length after byte 12   23  int32  lastOffsetDelta
 *     12  int32  partitionLeaderEpoch   27  int64  baseTimestamp
 *     16  int8   magic = 2              35  int64  maxTimestamp
 *     17  uint32 CRC-32C                43  int64  producerId (-1 for none)
 *                                       51  int16  producerEpoch
 *                                       53  int32  baseSequence
 *                                       57  int32  number of records
 *
 * The checksum does not cover the base offset and leader epoch, so a broker can set them without
 * touching the records. Attribute bits 0 to 2 select the compression, and bit 4 marks a
 * transactional batch. Log append time (bit 3) and control batches (bit 5) are not supported and
 * are refused.
 *
 * A partition's state machine can return the error reasons of this module, so their text must not
 * change. In them, "it" is the batch, and "not known here" means that trilog lacks support.
 */

import {
  int16At,
  int32At,
  int64At,
  setInt32At,
  setInt64At,
  viewOf,
} from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import { type Compression, compressionCodes, compressionOf } from "./compression.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { invalidBatch } from "./varint.ts";

/** The number of bytes before the first record. */
export const BATCH_HEADER_BYTES = 61;
/** The number of bytes before the part that the length field covers. */
export const BATCH_PREFIX_BYTES = 12;
/** The position at which the checksummed part starts. */
export const CRC_START = 21;
export const BATCH_MAGIC = 2;
/** The producer id of a batch that has no producer. */
export const NO_PRODUCER = -1;
/**
 * Producer ids from this value up are used for one batch each. Such an id is a hash of a request
 * id, with epoch 0 and sequence 0. They are tracked separately, so that they do not evict
 * long-lived producers.
 */
export const FIRST_SINGLE_BATCH_PRODUCER_ID = 2 ** 52;

/**
 * Producer ids from this value up to {@link FIRST_SINGLE_BATCH_PRODUCER_ID} belong to Kafka
 * clients. These clients do not restart their sequence after a partition has discarded their
 * producer state, so the partition accepts any first sequence number.
 */
export const FIRST_KAFKA_PRODUCER_ID = 2 ** 51;

/**
 * The attribute bits 3 to 5, which are the timestamp type, the transactional flag and the control
 * flag.
 */
const FLAG_BITS = 0x38;
const TRANSACTIONAL = 0x10;

/** The positions of the header fields. */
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
  /** The offset of the first record. It is 0 when produced, and is set when the batch is read. */
  readonly baseOffset: number;
  /** The size of the whole batch, including the header. */
  readonly sizeBytes: number;
  readonly leaderEpoch: number;
  /** The stored CRC-32C, which has not been verified. */
  readonly crc: number;
  readonly compression: Compression;
  /** Whether the batch belongs to a transaction. */
  readonly isTransactional: boolean;
  /** The number of records. */
  readonly count: number;
  /**
   * The number of offsets that the batch covers from `baseOffset` on. It exceeds the number of
   * records if compaction has removed some.
   */
  readonly offsets: number;
  /** The timestamp of the first record, in milliseconds since 1970. */
  readonly baseTimestampMs: number;
  /** The latest producer timestamp in the batch, in milliseconds since 1970. */
  readonly maxTimestampMs: number;
  /** The id that is used to detect retries, or {@link NO_PRODUCER}. */
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The sequence number of the first record, in [0, 2^31). Sequence numbers wrap around. */
  readonly baseSequence: number;
}

/**
 * Reads the header of the batch at `at`. Checks that its fields are in range and consistent, and
 * that the whole batch lies within `bytes`. It checks neither the checksum nor the records (see
 * `validateBatch`). Throws `invalid_batch`.
 */
export function readBatchHeader(bytes: Uint8Array, at = 0): BatchHeader {
  return readHeader(bytes, at, bytes.length - at);
}

/** Like {@link readBatchHeader}, for a copy of the header without the records. */
export function readDetachedHeader(header: Uint8Array): BatchHeader {
  return readHeader(header, 0, Infinity);
}

function readHeader(bytes: Uint8Array, at: number, availableBytes: number): BatchHeader {
  if (bytes.length - at < BATCH_HEADER_BYTES) throw invalidBatch("it is shorter than its header");
  const sizeBytes = int32At(bytes, at + field.length) + BATCH_PREFIX_BYTES;
  if (sizeBytes < BATCH_HEADER_BYTES || sizeBytes > availableBytes) {
    throw invalidBatch("its length field does not match its bytes");
  }
  if (sizeBytes > limits.largeBatchBytes) throw invalidBatch("it is larger than the limit");
  const magic = bytes[at + field.magic] << 24 >> 24;
  if (magic !== BATCH_MAGIC) throw invalidBatch(`format version ${magic} is not known here`);
  const attributes = int16At(bytes, at + field.attributes);
  const isTransactional = (attributes & FLAG_BITS) === TRANSACTIONAL;
  const header: BatchHeader = {
    baseOffset: readSafeInt64(bytes, at + field.baseOffset),
    sizeBytes,
    leaderEpoch: int32At(bytes, at + field.leaderEpoch),
    crc: int32At(bytes, at + field.crc) >>> 0,
    compression: compressionOf(isTransactional ? attributes ^ TRANSACTIONAL : attributes),
    isTransactional,
    count: int32At(bytes, at + field.count),
    offsets: int32At(bytes, at + field.lastOffsetDelta) + 1,
    baseTimestampMs: readSafeInt64(bytes, at + field.baseTimestamp),
    maxTimestampMs: readSafeInt64(bytes, at + field.maxTimestamp),
    producerId: readSafeInt64(bytes, at + field.producerId),
    producerEpoch: int16At(bytes, at + field.producerEpoch),
    baseSequence: int32At(bytes, at + field.baseSequence),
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

/** Whether a batch is transactional. This is cheaper than reading its header. */
export function isTransactional(batch: Uint8Array): boolean {
  return (batch[field.attributes + 1] & TRANSACTIONAL) !== 0;
}

/**
 * Throws for a transactional batch, with the same error as builds that do not support transactions.
 */
export function requireNoTransaction({ isTransactional, compression }: BatchHeader): void {
  if (isTransactional) compressionOf(compressionCodes[compression] | TRANSACTIONAL);
}

/** Clears the transactional flag in place. The bytes must not be shared. */
export function clearTransactional(batch: Uint8Array): Uint8Array {
  if (!isTransactional(batch)) return batch;
  batch[field.attributes + 1] ^= TRANSACTIONAL;
  viewOf(batch).setUint32(field.crc, crc32c(batch, CRC_START));
  return batch;
}

/** Returns the producer id of a batch that has not been validated. */
export function producerOf(batch: Uint8Array): number {
  return batch.length < BATCH_HEADER_BYTES ? NO_PRODUCER : int64At(batch, field.producerId);
}

function readSafeInt64(bytes: Uint8Array, at: number): number {
  const value = int64At(bytes, at);
  if (!Number.isSafeInteger(value)) throw invalidBatch("a number in its header is out of range");
  return value;
}

/**
 * Throws `invalid_batch` if the batch has no records or has gaps in its offsets, which producers
 * never send.
 */
export function requireContiguous({ count, offsets }: BatchHeader): void {
  if (count < 1) throw invalidBatch("it holds no records");
  if (offsets !== count) throw invalidBatch("its offsets and its count disagree");
}

/** The header fields that the writer of a batch sets. The log adds the rest. */
export interface WrittenHeader extends
  Omit<
    BatchHeader,
    "baseOffset" | "sizeBytes" | "leaderEpoch" | "crc" | "offsets" | "isTransactional"
  > {
  readonly isTransactional?: boolean;
}

/**
 * Writes the header of a batch whose records are already in place. `offsets` is the number of
 * offsets that it covers.
 */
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
  view.setUint32(field.crc, crc32c(batch, CRC_START));
}

/** Changes the producer and sequence number of a finished batch in place. */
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
  view.setUint32(field.crc, crc32c(batch, CRC_START));
}

/** Sets the maximum timestamp of a batch in place. The bytes must not be shared. */
export function correctMaxTimestamp(batch: Uint8Array, maxTimestampMs: number): void {
  const view = viewOf(batch);
  writeInt64(view, field.maxTimestamp, maxTimestampMs);
  view.setUint32(field.crc, crc32c(batch, CRC_START));
}

/**
 * Changes the timestamp of a batch in place, all of whose records have its base timestamp. The bytes
 * must not be shared.
 */
export function setTimestamps(batch: Uint8Array, timestampMs: number): void {
  writeInt64(viewOf(batch), field.baseTimestamp, timestampMs);
  correctMaxTimestamp(batch, timestampMs);
}

/** Writes a safe integer as a big-endian int64. */
export function writeInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / 2 ** 32));
  view.setUint32(at + 4, value >>> 0);
}

/**
 * Sets the base offset and leader epoch of a batch in place, which leaves the checksum valid. The
 * bytes must not be shared, so do not use it on a log's bytes, which replication also uses.
 */
export function patchBaseOffset(batch: Uint8Array, baseOffset: number, leaderEpoch: number): void {
  setInt64At(batch, field.baseOffset, baseOffset);
  patchLeaderEpoch(batch, leaderEpoch);
}

/** Sets the leader epoch in place. As with {@link patchBaseOffset}, the bytes must not be shared. */
export function patchLeaderEpoch(batch: Uint8Array, leaderEpoch: number): void {
  setInt32At(batch, field.leaderEpoch, leaderEpoch);
}

/** The timestamp of an empty batch. */
const NO_TIME = -1;
const MAX_OFFSETS = 2 ** 31;

/**
 * Returns a batch without records, like those that Kafka brokers return after compaction has
 * removed all records of a batch. It is never stored. It covers the offsets in [from, to), or the
 * last 2^31 of them, and clients skip the rest.
 */
export function emptyBatch(from: number, to: number, leaderEpoch: number): Uint8Array {
  const first = Math.max(from, to - MAX_OFFSETS);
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
