/**
 * Message sets of the formats 0 and 1, which clients older than Kafka 0.11 send, and their
 * conversion to a record batch. A set is a list of messages without a header of its own:
 *
 *     0  int64  offset               17  int8   attributes (bits 0 to 2: compression)
 *     8  int32  length behind it     18  int64  timestamp (format 1 only)
 *    12  uint32 CRC-32 from byte 16     int32 length and bytes of the key, the same of the value;
 *    16  int8   magic: 0 or 1           -1: null
 *
 * The value of a compressed message is another set, whose messages are the true ones.
 */

import { crc32 } from "node:zlib";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits.ts";
import { BATCH_MAGIC, field } from "./batch_header.ts";
import { BatchBuilder } from "./batch_writer.ts";
import { type Compression, compressionOf, decompress } from "./compression.ts";
import { invalidBatch } from "./varint.ts";

/** Where the length field counts from. */
const PREFIX_BYTES = 12;
const CRC_AT = 12;
const CHECKED_FROM = 16;
const ATTRIBUTES_AT = 17;
/** The bit of the attributes that says by whose clock the timestamp is. */
const TIMESTAMP_TYPE = 8;

/** Whether `records` begin with a message of format 0 or 1 rather than with a record batch. */
export function isMessageSet(records: Uint8Array): boolean {
  return records.length > field.magic && records[field.magic] < BATCH_MAGIC;
}

/**
 * The record batch with the messages of `set`, compressed as its first message was. `timeMs`: time
 * of the messages that have none, in milliseconds since 1970. Throws `invalid_batch` for a set that
 * is damaged, empty or cut off, and `message_too_large` where it has no room in one batch.
 */
export function batchOfMessageSet(set: Uint8Array, timeMs: number): Uint8Array {
  const builder = new BatchBuilder(set.length);
  const add = ({ key, value, timestampMs }: OldMessage) =>
    builder.add(key, value, timestampMs ?? timeMs);
  let compression: Compression = "none";
  let unpacked = 0;
  for (const message of messagesOf(set)) {
    if (message.compression === "none") add(message);
    else {
      // Each costs as much time as a kilobyte of others. Kafka refuses a second one as well.
      if (unpacked++ > 0) throw invalidBatch("it holds several compressed messages");
      if (builder.count === 0) compression = message.compression;
      if (message.value === null) throw invalidBatch("a compressed message has no value");
      const inner = decompress(message.compression, message.value, limits.batchBytes);
      for (const one of messagesOf(inner)) {
        if (one.compression !== "none") throw invalidBatch("it is compressed more than once");
        add(one);
      }
    }
  }
  if (builder.count === 0) throw invalidBatch("it holds no records");
  return builder.finish({ compression });
}

interface OldMessage {
  readonly compression: Compression;
  readonly timestampMs: number | null;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
}

function* messagesOf(set: Uint8Array): Generator<OldMessage, void, undefined> {
  const view = viewOf(set);
  for (let at = 0; at < set.length;) {
    const start = at + PREFIX_BYTES;
    const length = start <= set.length ? view.getInt32(start - 4) : -1;
    if (length < 0 || length > set.length - start) throw invalidBatch("a message is cut off");
    at = start + length;
    yield readMessage(set.subarray(start - PREFIX_BYTES, at));
  }
}

function readMessage(bytes: Uint8Array): OldMessage {
  const view = viewOf(bytes);
  let at = ATTRIBUTES_AT + 1;
  if (bytes.length < at) throw invalidBatch("a message is cut off");
  if (crc32(bytes.subarray(CHECKED_FROM)) !== view.getUint32(CRC_AT)) {
    throw invalidBatch("the checksum of a message is wrong");
  }
  const magic = bytes[field.magic];
  if (magic >= BATCH_MAGIC) throw invalidBatch("its messages have different formats");
  const room = (count: number) => {
    if (count > bytes.length - at) throw invalidBatch("a message's parts overrun it");
    at += count;
    return at - count;
  };
  let timestampMs: number | null = null;
  if (magic === 1) {
    const stamp = Number(view.getBigInt64(room(8)));
    if (!Number.isSafeInteger(stamp)) throw invalidBatch("a timestamp is out of range");
    if (stamp >= 0) timestampMs = stamp;
  }
  const part = () => {
    const length = view.getInt32(room(4));
    if (length < -1) throw invalidBatch("a message has a part with a negative length");
    return length === -1 ? null : bytes.subarray(room(length), at);
  };
  const key = part();
  const value = part();
  if (at !== bytes.length) throw invalidBatch("a message's length and parts disagree");
  const compression = compressionOf(bytes[ATTRIBUTES_AT] & ~TIMESTAMP_TYPE);
  return { compression, timestampMs, key, value };
}
