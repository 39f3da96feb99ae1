/**
 * PURE. This module reads and writes the primitive values of the Kafka protocol, which uses
 * big-endian numbers and length prefixes. The reader is safe for untrusted input. It either returns
 * a value or throws `malformed`, and it checks each length and count against the available bytes
 * before it allocates memory.
 */

import { acquireBytes } from "../../base/buffer_pool.ts";
import { concatBytes, EMPTY_BYTES, textOf, viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";

/** The size of the length prefix of a frame. */
export const FRAME_LENGTH_BYTES = 4;
/**
 * The default limit on the total number of array elements in one message. Each element takes up to
 * 100 bytes of memory.
 */
const MAX_ELEMENTS = 256 * 1024;
const INITIAL_BUFFER_BYTES = 512;

/**
 * Returns a `malformed` error, which is the only kind of error that reading a message may throw.
 */
export function malformedMessage(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("malformed", `Cannot read Kafka message: ${reason}`, { cause });
}

export class WireReader {
  private readonly view: DataView;
  private position = 0;
  private elements = 0;

  /** The byte strings that the reader returns are views into `bytes`. */
  constructor(
    private readonly bytes: Uint8Array,
    private readonly maxElements: number = MAX_ELEMENTS,
  ) {
    this.view = viewOf(bytes);
  }

  get remaining(): number {
    return this.bytes.length - this.position;
  }

  int8(): number {
    return this.view.getInt8(this.skip(1));
  }

  int16(): number {
    return this.view.getInt16(this.skip(2));
  }

  int32(): number {
    return this.view.getInt32(this.skip(4));
  }

  uint16(): number {
    return this.view.getUint16(this.skip(2));
  }

  float64(): number {
    return this.view.getFloat64(this.skip(8));
  }

  /** Reads an int64 and clamps it to the range of safe integers. */
  int64(): number {
    const position = this.skip(8);
    const value = this.view.getInt32(position) * 2 ** 32 + this.view.getUint32(position + 4);
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /**
   * Reads an unsigned varint of up to 32 bits, with seven bits per byte and the lowest bits first.
   */
  varint(): number {
    let value = 0;
    for (let shift = 0; shift < 35; shift += 7) {
      const byte = this.view.getUint8(this.skip(1));
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) {
        if (value >= 2 ** 32) break;
        return value;
      }
    }
    throw malformedMessage("a length is out of range");
  }

  /** Returns the next `length` bytes as a view. */
  take(length: number): Uint8Array {
    if (length === 0) return EMPTY_BYTES;
    const from = this.skip(length);
    return this.bytes.subarray(from, from + length);
  }

  text(length: number): string {
    try {
      return textOf(this.take(length));
    } catch (error) {
      if (error instanceof TrilogError) throw error;
      throw malformedMessage("a string is not valid UTF-8", error);
    }
  }

  /** Validates the length of an array whose elements take at least `minBytes` each. */
  expectElements(count: number, minBytes: number): void {
    if (count < 0) throw malformedMessage("an array has a negative length");
    this.elements += count;
    if (count * minBytes > this.remaining || this.elements > this.maxElements) {
      throw malformedMessage("an array is longer than the limit");
    }
  }

  private skip(length: number): number {
    if (length < 0) throw malformedMessage("a length is negative");
    if (length > this.remaining) throw malformedMessage("it is truncated");
    const from = this.position;
    this.position += length;
    return from;
  }
}

export class WireWriter {
  private bytes = new Uint8Array(INITIAL_BUFFER_BYTES);
  private view = viewOf(this.bytes);
  /** The write position. The first bytes are reserved for the length of the frame. */
  private length = FRAME_LENGTH_BYTES;
  /**
   * The parts of the frame up to the last call of {@link rawByReference}. The remainder of the
   * frame is in `bytes`, starting at `tailStart`.
   */
  private readonly parts: Uint8Array[] = [];
  private tailStart = 0;

  int8(value: number): void {
    const position = this.grow(1);
    this.view.setInt8(position, value);
  }

  int16(value: number): void {
    const position = this.grow(2);
    this.view.setInt16(position, value);
  }

  int32(value: number): void {
    const position = this.grow(4);
    this.view.setInt32(position, value);
  }

  uint16(value: number): void {
    const position = this.grow(2);
    this.view.setUint16(position, value);
  }

  float64(value: number): void {
    const position = this.grow(8);
    this.view.setFloat64(position, value);
  }

  int64(value: number): void {
    const position = this.grow(8);
    this.view.setInt32(position, Math.floor(value / 2 ** 32));
    this.view.setUint32(position + 4, value >>> 0);
  }

  varint(value: number): void {
    let remainder = value;
    for (; remainder >= 0x80; remainder = Math.floor(remainder / 0x80)) {
      this.int8((remainder & 0x7f) | 0x80);
    }
    this.int8(remainder);
  }

  raw(bytes: Uint8Array): void {
    const position = this.grow(bytes.length);
    this.bytes.set(bytes, position);
  }

  /**
   * Appends a large buffer by reference. It is copied only once, when the frame is finished, and
   * must not change before then.
   */
  rawByReference(bytes: Uint8Array): void {
    if (this.length > this.tailStart) {
      this.parts.push(this.bytes.subarray(this.tailStart, this.length));
    }
    this.parts.push(bytes);
    this.tailStart = this.length;
  }

  /** Returns everything that was written as a length-prefixed frame. */
  finishFrame(): Uint8Array {
    const remainder = this.bytes.subarray(this.tailStart, this.length);
    const frame = this.parts.length === 0
      ? remainder
      : concatBytes([...this.parts, remainder], acquireBytes);
    viewOf(frame).setInt32(0, frame.length - FRAME_LENGTH_BYTES);
    return frame;
  }

  /**
   * Reserves `length` bytes and returns their position. It may replace `bytes` and `view`, so call
   * it before using them.
   */
  private grow(length: number): number {
    const from = this.length;
    this.length += length;
    if (this.length > this.bytes.length) {
      const larger = new Uint8Array(Math.max(this.length, 2 * this.bytes.length));
      larger.set(this.bytes.subarray(0, from));
      this.bytes = larger;
      this.view = viewOf(larger);
    }
    return from;
  }
}
