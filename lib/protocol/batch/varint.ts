/**
 * This module implements the variable-length integers of Kafka's records, and defines the errors
 * for invalid batches. A number is zigzag-encoded and written seven bits per byte, lowest first, as
 * in Protocol Buffers. A varint holds 32 bits in at most 5 bytes. A varlong holds 64 bits in at
 * most 10 bytes, but trilog supports only safe integers.
 */

import { TrilogError } from "../../base/errors.ts";
import { phrase, sentence } from "../../base/text/sentence.ts";

const TWO_28 = 2 ** 28;
const TWO_31 = 2 ** 31;
const VARINT_BYTES = 5;
const VARLONG_BYTES = 10;

/** Returns the encoded size of the signed 32-bit `value`. */
export function varintSize(value: number): number {
  const zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  if (zigzag < 1 << 7) return 1;
  if (zigzag < 1 << 14) return 2;
  if (zigzag < 1 << 21) return 3;
  return zigzag < TWO_28 ? 4 : 5;
}

/** Writes the signed 32-bit `value` at `at` and returns the next position. */
export function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  let zigzag = ((value << 1) ^ (value >> 31)) >>> 0;
  while (zigzag > 0x7f) {
    bytes[at++] = (zigzag & 0x7f) | 0x80;
    zigzag >>>= 7;
  }
  bytes[at++] = zigzag;
  return at;
}

/** Returns the size of the safe integer `value` as a varlong. */
export function varlongSize(value: number): number {
  if (value >= -TWO_31 && value < TWO_31) return varintSize(value);
  let size = 1;
  for (
    let remaining = value < 0 ? -1 - value : value;
    remaining >= 64;
    remaining = Math.floor(remaining / 128)
  ) {
    size += 1;
  }
  return size;
}

/** Writes the safe integer `value` as a varlong at `at` and returns the next position. */
export function writeVarlong(bytes: Uint8Array, at: number, value: number): number {
  if (value >= -TWO_31 && value < TWO_31) return writeVarint(bytes, at, value);
  // The zigzag form of a 54-bit value does not fit into a double, so the sign and the lowest six
  // bits are written first.
  const negative = value < 0;
  let remaining = negative ? -1 - value : value;
  let group = (remaining % 64) * 2 + (negative ? 1 : 0);
  remaining = Math.floor(remaining / 64);
  while (remaining > 0) {
    bytes[at++] = group | 0x80;
    group = remaining % 128;
    remaining = Math.floor(remaining / 128);
  }
  bytes[at++] = group;
  return at;
}

/**
 * Reads record fields in order. Throws `invalid_batch` for an invalid number or a read beyond
 * `end`.
 */
export class VarintReader {
  /** `at` is the position of the next byte. */
  constructor(readonly bytes: Uint8Array, public at: number, readonly end: number) {}

  /** Reads an unsigned byte. */
  byte(): number {
    if (this.at >= this.end) throw invalidBatch("a record ends too early");
    return this.bytes[this.at++];
  }

  /** Reads a signed 32-bit varint. */
  varint(): number {
    const first = this.byte();
    if (first < 0x80) return (first >>> 1) ^ -(first & 1);
    let zigzag = first & 0x7f;
    for (let count = 1; count < VARINT_BYTES; count += 1) {
      const byte = this.byte();
      zigzag |= (byte & 0x7f) << (7 * count);
      if (byte < 0x80) {
        if (count === VARINT_BYTES - 1 && byte > 0x0f) break;
        return (zigzag >>> 1) ^ -(zigzag & 1);
      }
    }
    throw invalidBatch("a number in a record has more than 32 bits");
  }

  /** Reads a varlong, which must be a safe integer. */
  varlong(): number {
    const first = this.byte();
    if (first < 0x80) return (first >>> 1) ^ -(first & 1);
    let magnitude = (first & 0x7f) >>> 1;
    let factor = 64;
    for (let count = 1; count < VARLONG_BYTES; count += 1) {
      const byte = this.byte();
      magnitude += (byte & 0x7f) * factor;
      factor *= 128;
      if (byte < 0x80) {
        if (magnitude > Number.MAX_SAFE_INTEGER) break;
        return first & 1 ? -1 - magnitude : magnitude;
      }
    }
    throw invalidBatch("a number in a record is out of range");
  }

  /** Skips `length` bytes and returns their start position. */
  skip(length: number): number {
    const start = this.at;
    if (length < 0 || length > this.end - start) throw invalidBatch("a record's parts overrun it");
    this.at = start + length;
    return start;
  }
}

/**
 * Returns the error for an invalid batch. For one that exceeds a size limit, see {@link tooLarge}.
 */
export function invalidBatch(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("invalid_batch", `Cannot read record batch: ${reason}`, { cause });
}

/** A batch was corrupted in transit, so sending it again may help. */
export class CorruptBatchError extends TrilogError {
  constructor() {
    super("invalid_batch", "Cannot read record batch: its checksum is wrong");
  }
}

/** The open transaction may contain a delayed batch of an earlier one, so it must be aborted. */
export class DelayedBatchStored extends TrilogError {
  constructor(label: string) {
    const reason = "the transaction may contain a delayed batch of an aborted one; abort it";
    super(
      "out_of_order_sequence",
      sentence`Cannot produce to ${phrase("partition", label)}: ${reason}`,
    );
  }
}

/** The batch does not belong to an open transaction. Kafka has a separate error code for this. */
export class NotInTransaction extends TrilogError {
  constructor(label: string, producerId: number, producerEpoch: number) {
    const reason =
      `the producer has no open transaction in epoch ${producerEpoch} for this partition`;
    super(
      "producer_fenced",
      sentence`Cannot append batch of producer ${producerId} to ${
        phrase("partition", label)
      }: ${reason}`,
    );
  }
}

/** A batch has a timestamp outside the range of valid dates. */
export class TimestampOutOfRange extends TrilogError {
  constructor() {
    super("invalid_batch", "Cannot read record batch: a timestamp is out of range");
  }
}

/** The reason that is reported for any codec if the decompressed data exceeds the limit. */
export const UNPACKED_TOO_LARGE = "its records are larger than the limit when unpacked";

/**
 * Returns the error for a batch that may be valid but is too large for any partition, so a retry
 * would not help.
 */
export function tooLarge(reason: string): TrilogError {
  return new TrilogError("message_too_large", `Cannot read record batch: ${reason}`);
}
