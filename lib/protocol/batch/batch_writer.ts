/**
 * This module encodes messages into record batches (see `batch_header.ts` for the format). It is
 * optimized for speed.
 */

import { assert } from "../../base/assert.ts";
import { shortUtf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { BATCH_HEADER_BYTES, NO_PRODUCER, writeBatchHeader } from "./batch_header.ts";
import { compress, type Compression } from "./compression.ts";
import { isLargeMessage, LARGEST_LIMITS, type SizeLimits, whyTooLarge } from "./size_limits.ts";
import { varintSize, varlongSize, writeVarint, writeVarlong } from "./varint.ts";

/** A named value that accompanies a message's key and value. */
export interface RecordHeader {
  /** The header's name, which need not be unique within a message. */
  readonly key: string;
  /** The header's value, which can be any bytes. */
  readonly value: Uint8Array | null;
}

export interface FinishOptions {
  /** The producer id, which is used to detect retries. By default, the batch has no producer. */
  readonly producerId?: number;
  readonly producerEpoch?: number;
  /** The sequence number of the first record, in [0, 2^31). */
  readonly baseSequence?: number;
  /** Whether the batch belongs to a transaction. */
  readonly isTransactional?: boolean;
  readonly compression?: Compression;
  /** The number of offsets that the batch covers, if that exceeds its number of records. */
  readonly offsets?: number;
}

const NO_HEADERS: readonly RecordHeader[] = [];
const INITIAL_BYTES = 4 * 1024;
/** Below this size, a loop copies faster than `set`. */
const SHORT_COPY_BYTES = 24;
/**
 * The maximum overhead of a record, which is one byte of attributes plus the largest size of each
 * varint.
 */
export const RECORD_OVERHEAD_BYTES = 1 + 5 + 10 + 5 + 5 + 5 + 5;

/** Collects the records of one batch. A builder can be used only once. */
export class BatchBuilder {
  private bytes: Uint8Array;
  private end = BATCH_HEADER_BYTES;
  private records = 0;
  private baseTimestampMs = 0;
  private maxTimestampMs = 0;
  private finished = false;
  private exceedsEntry = false;

  /**
   * `initial` is the first buffer or its size, which doubles as needed. `fixedBaseTimestampMs` is the
   * base for the records' timestamp deltas, and defaults to the first record's timestamp. Records
   * that are copied from a batch with the same base need no more space than they did there.
   */
  constructor(
    initial: number | Uint8Array = INITIAL_BYTES,
    private readonly fixedBaseTimestampMs: number | null = null,
  ) {
    this.bytes = typeof initial === "number"
      ? new Uint8Array(Math.max(initial, BATCH_HEADER_BYTES))
      : initial;
  }

  /** The number of records added. */
  get count(): number {
    return this.records;
  }

  /** The current size of the batch before compression, including the header. */
  get sizeBytes(): number {
    return this.end;
  }

  /** Whether the batch, or one of its messages, exceeds the standard limits (see `size_limits.ts`). */
  get isLarge(): boolean {
    return this.exceedsEntry;
  }

  /**
   * Whether one more message of this size can be added without making the batch large. A large
   * message gets a batch of its own, so that its refusal does not affect other messages.
   */
  hasCapacityFor(messageBytes: number): boolean {
    return !this.exceedsEntry && messageBytes <= limits.messageBytes &&
      this.end + messageBytes + RECORD_OVERHEAD_BYTES <= limits.batchBytes;
  }

  /**
   * Adds a copy of a message. `timestampMs` is an integer number of milliseconds since 1970.
   * `headers` may be given in encoded form, which is empty if there are none. `delta` is the offset
   * delta, and defaults to the next one. Throws `message_too_large` without adding anything if
   * {@link checkMessage} fails or the batch would exceed the size of a large batch.
   */
  add(
    key: Uint8Array | null,
    value: Uint8Array | null,
    timestampMs: number,
    headers: readonly RecordHeader[] | Uint8Array = NO_HEADERS,
    delta: number = this.records,
  ): void {
    assert(!this.finished, "a finished batch takes no more messages");
    assert(Number.isSafeInteger(timestampMs), "a timestamp is a whole number");
    if (this.records === 0) {
      this.baseTimestampMs = this.fixedBaseTimestampMs ?? timestampMs;
      this.maxTimestampMs = timestampMs;
    }
    const headerBytes = headers instanceof Uint8Array ? headers.length : headersSize(headers);
    const timestampDelta = timestampMs - this.baseTimestampMs;
    const bodyBytes = 1 + varlongSize(timestampDelta) + varintSize(delta) +
      sizeOf(key) + sizeOf(value) + Math.max(1, headerBytes);
    const recordBytes = (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
    const isLarge = recordBytes > limits.messageBytes && isLargeMessage(value, recordBytes);
    if (isLarge) checkMessage(value, recordBytes);
    this.reserve(bodyBytes);
    if (isLarge) this.exceedsEntry = true;
    const bytes = this.bytes;
    let at = writeVarint(bytes, this.end, bodyBytes);
    bytes[at++] = 0;
    at = writeVarlong(bytes, at, timestampDelta);
    at = writeVarint(bytes, at, delta);
    at = writeBytes(bytes, at, key);
    at = writeBytes(bytes, at, value);
    if (headerBytes === 0) bytes[at++] = 0;
    else if (headers instanceof Uint8Array) {
      bytes.set(headers, at);
      at += headerBytes;
    } else at = writeHeaders(bytes, at, headers);
    this.end = at;
    this.records += 1;
    if (timestampMs > this.maxTimestampMs) this.maxTimestampMs = timestampMs;
  }

  /**
   * Returns the batch, with base offset 0 and leader epoch 0. The records stay uncompressed if
   * compression would not shrink them. The builder must not be used afterwards.
   */
  finish(options: FinishOptions = {}): Uint8Array {
    assert(this.records > 0, "a batch holds at least one message");
    assert(!this.finished, "a batch is finished once");
    this.finished = true;
    let compression = options.compression ?? "none";
    if (compression !== "none") {
      const packed = compress(compression, this.bytes.subarray(BATCH_HEADER_BYTES, this.end));
      if (BATCH_HEADER_BYTES + packed.length < this.end) {
        this.bytes.set(packed, BATCH_HEADER_BYTES);
        this.end = BATCH_HEADER_BYTES + packed.length;
      } else compression = "none";
    }
    const batch = this.bytes.subarray(0, this.end);
    writeBatchHeader(batch, {
      compression,
      count: this.records,
      baseTimestampMs: this.baseTimestampMs,
      maxTimestampMs: this.maxTimestampMs,
      producerId: options.producerId ?? NO_PRODUCER,
      producerEpoch: options.producerEpoch ?? -1,
      baseSequence: options.baseSequence ?? -1,
      isTransactional: options.isTransactional ?? false,
    }, options.offsets);
    return batch;
  }

  /** Grows the buffer for a record with a body of `bodyBytes`. Throws if the batch is full. */
  private reserve(bodyBytes: number): void {
    const needed = this.end + bodyBytes + varintSize(bodyBytes);
    if (needed > limits.largeBatchBytes) {
      throw new TrilogError("message_too_large", "Cannot add message: the batch is full");
    }
    if (needed > limits.batchBytes) this.exceedsEntry = true;
    if (needed <= this.bytes.length) return;
    const grown = new Uint8Array(Math.max(needed, this.bytes.length * 2));
    grown.set(this.bytes.subarray(0, this.end));
    this.bytes = grown;
  }
}

/**
 * Throws `message_too_large` if a message exceeds `sizeLimits`, which by default are the highest
 * that a topic can have. `recordBytes` is the total size of its key, value and headers.
 */
export function checkMessage(
  value: Uint8Array | null,
  recordBytes: number,
  sizeLimits: SizeLimits = LARGEST_LIMITS,
): void {
  const reason = whyTooLarge(value?.length ?? 0, recordBytes, sizeLimits);
  if (reason !== null) throw new TrilogError("message_too_large", `Cannot send message: ${reason}`);
}

/** Consecutive messages mostly have the same header, such as that of a job id. */
let lastKey = { text: "", bytes: shortUtf8("") };

function encodedKey(text: string): Uint8Array {
  if (text !== lastKey.text) lastKey = { text, bytes: shortUtf8(text) };
  return lastKey.bytes;
}

/** Returns the encoded size of the headers, or 0 if there are none. */
export function headersSize(headers: readonly RecordHeader[]): number {
  if (headers.length === 0) return 0;
  const headerSize = ({ key, value }: RecordHeader) => sizeOf(encodedKey(key)) + sizeOf(value);
  return headers.reduce((sum, header) => sum + headerSize(header), varintSize(headers.length));
}

/** Returns the size of a length-prefixed byte string. Null is encoded as the length -1. */
function sizeOf(part: Uint8Array | null): number {
  return part === null ? 1 : varintSize(part.length) + part.length;
}

function writeBytes(bytes: Uint8Array, at: number, part: Uint8Array | null): number {
  if (part === null) return writeVarint(bytes, at, -1);
  const length = part.length;
  const start = writeVarint(bytes, at, length);
  if (length > SHORT_COPY_BYTES) bytes.set(part, start);
  else for (let offset = 0; offset < length; offset += 1) bytes[start + offset] = part[offset];
  return start + length;
}

function writeHeaders(bytes: Uint8Array, at: number, headers: readonly RecordHeader[]): number {
  let end = writeVarint(bytes, at, headers.length);
  for (const { key, value } of headers) {
    end = writeBytes(bytes, writeBytes(bytes, end, encodedKey(key)), value);
  }
  return end;
}
