/**
 * This module converts message sets of formats 0 and 1, which clients older than Kafka 0.11 send,
 * to record batches. A set is a list of messages without a common header. Each message has this
 * layout:
 *
 *      0  int64   offset
 *      8  int32   length of the rest
 *     12  uint32  CRC-32 from byte 16 on
 *     16  int8    magic (0 or 1)
 *     17  int8    attributes (bits 0 to 2 select the compression)
 *     18  int64   timestamp (format 1 only)
 *                 key and value, each as an int32 length (-1 for null) and bytes
 *
 * The value of a compressed message is a nested set that contains the actual messages.
 */

import { crc32 } from "node:zlib";
import { viewOf } from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import { BATCH_MAGIC, field } from "./batch_header.ts";
import { BatchBuilder } from "./batch_writer.ts";
import { type Compression, compressionOf, decompress } from "./compression.ts";
import { invalidBatch } from "./varint.ts";

/** The number of bytes before the part that the length field covers. */
const PREFIX_BYTES = 12;
const CRC_AT = 12;
const CRC_START = 16;
const ATTRIBUTES_AT = 17;
/** The attribute bit that distinguishes create time from log append time. */
const TIMESTAMP_TYPE = 8;

/** Whether `records` starts with a message of format 0 or 1 rather than a record batch. */
export function isMessageSet(records: Uint8Array): boolean {
  return records.length > field.magic && records[field.magic] < BATCH_MAGIC;
}

/**
 * Converts `set` to a record batch with the compression of its first message. Messages without a
 * timestamp get `timeMs`. Throws `invalid_batch` if the set is corrupt, empty or truncated, and
 * `message_too_large` if it does not fit into a large batch. A compressed set must fit into
 * one log entry when it is decompressed, because it is converted in one turn of the event loop.
 */
export function batchOfMessageSet(set: Uint8Array, timeMs: number): Uint8Array {
  const builder = new BatchBuilder(set.length);
  const add = ({ key, value, timestampMs }: LegacyMessage) =>
    builder.add(key, value, timestampMs ?? timeMs);
  let compression: Compression = "none";
  let compressedCount = 0;
  for (const message of messagesOf(set)) {
    if (message.compression === "none") add(message);
    else {
      // Only one compressed message is accepted, as in Kafka. Decompressing even a tiny message
      // takes as long as processing a kilobyte of uncompressed messages.
      if (compressedCount++ > 0) throw invalidBatch("it holds several compressed messages");
      if (builder.count === 0) compression = message.compression;
      if (message.value === null) throw invalidBatch("a compressed message has no value");
      const inner = decompress(message.compression, message.value, limits.batchBytes);
      for (const innerMessage of messagesOf(inner)) {
        if (innerMessage.compression !== "none") {
          throw invalidBatch("it is compressed more than once");
        }
        add(innerMessage);
      }
    }
  }
  if (builder.count === 0) throw invalidBatch("it holds no records");
  return builder.finish({ compression });
}

interface LegacyMessage {
  readonly compression: Compression;
  readonly timestampMs: number | null;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
}

function* messagesOf(set: Uint8Array): Generator<LegacyMessage, void, undefined> {
  const view = viewOf(set);
  for (let at = 0; at < set.length;) {
    const start = at + PREFIX_BYTES;
    const length = start <= set.length ? view.getInt32(start - 4) : -1;
    if (length < 0 || length > set.length - start) throw invalidBatch("a message is cut off");
    at = start + length;
    yield readMessage(set.subarray(start - PREFIX_BYTES, at));
  }
}

function readMessage(bytes: Uint8Array): LegacyMessage {
  const view = viewOf(bytes);
  let at = ATTRIBUTES_AT + 1;
  if (bytes.length < at) throw invalidBatch("a message is cut off");
  if (crc32(bytes.subarray(CRC_START)) !== view.getUint32(CRC_AT)) {
    throw invalidBatch("the checksum of a message is wrong");
  }
  const magic = bytes[field.magic];
  if (magic >= BATCH_MAGIC) throw invalidBatch("its messages have different formats");
  const advance = (count: number) => {
    if (count > bytes.length - at) throw invalidBatch("a message's parts overrun it");
    at += count;
    return at - count;
  };
  let timestampMs: number | null = null;
  if (magic === 1) {
    const timestamp = Number(view.getBigInt64(advance(8)));
    if (!Number.isSafeInteger(timestamp)) throw invalidBatch("a timestamp is out of range");
    if (timestamp >= 0) timestampMs = timestamp;
  }
  const readNullableBytes = () => {
    const length = view.getInt32(advance(4));
    if (length < -1) throw invalidBatch("a message has a part with a negative length");
    return length === -1 ? null : bytes.subarray(advance(length), at);
  };
  const key = readNullableBytes();
  const value = readNullableBytes();
  if (at !== bytes.length) throw invalidBatch("a message's length and parts disagree");
  const compression = compressionOf(bytes[ATTRIBUTES_AT] & ~TIMESTAMP_TYPE);
  return { compression, timestampMs, key, value };
}
