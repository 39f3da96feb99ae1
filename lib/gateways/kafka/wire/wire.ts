/**
 * PURE. This module reads and writes the primitive values of the Kafka protocol, which uses
 * big-endian numbers and length prefixes. The reader is safe for untrusted input. It either returns
 * a value or throws `malformed`, and it checks each length and count against the available bytes
 * before it allocates memory.
 */

import {
  charactersOf,
  concatBytes,
  EMPTY_BYTES,
  int16At,
  int32At,
  int64At,
  setInt32At,
  setInt64At,
  textOf,
  viewOf,
} from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import {
  acquireFrameBytes,
  MAX_SMALL_FRAME_BYTES,
  MIN_FRAME_BUFFER_BYTES,
  releaseFrameBytes,
} from "./frame_buffers.ts";

/** The size of the length prefix of a frame. */
export const FRAME_LENGTH_BYTES = 4;
/**
 * The default limit on the total number of array elements in one message. Each element takes up to
 * 100 bytes of memory.
 */
const MAX_ELEMENTS = 256 * 1024;
/** Up to this length, ASCII text is converted faster by a loop than by a call into the runtime. */
const SHORT_TEXT_BYTES = 64;

/**
 * Returns a `malformed` error, which is the only kind of error that reading a message may throw.
 */
export function malformedMessage(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("malformed", `Cannot read Kafka message: ${reason}`, { cause });
}

export class WireReader {
  private position = 0;
  private elements = 0;

  /** The byte strings that the reader returns are views into `bytes`. */
  constructor(
    private readonly bytes: Uint8Array,
    private readonly maxElements: number = MAX_ELEMENTS,
  ) {}

  get remaining(): number {
    return this.bytes.length - this.position;
  }

  int8(): number {
    return this.bytes[this.skip(1)] << 24 >> 24;
  }

  int16(): number {
    return int16At(this.bytes, this.skip(2));
  }

  int32(): number {
    return int32At(this.bytes, this.skip(4));
  }

  uint16(): number {
    return this.int16() & 0xffff;
  }

  float64(): number {
    return viewOf(this.bytes).getFloat64(this.skip(8));
  }

  /** Reads an int64 and clamps it to the range of safe integers. */
  int64(): number {
    const value = int64At(this.bytes, this.skip(8));
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /**
   * Reads an unsigned varint of up to 32 bits, with seven bits per byte and the lowest bits first.
   */
  varint(): number {
    let value = 0;
    for (let weight = 1; weight < 2 ** 35; weight *= 0x80) {
      const byte = this.bytes[this.skip(1)];
      value += (byte & 0x7f) * weight;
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
    const { bytes } = this;
    const from = this.skip(length);
    const to = from + length;
    if (length <= SHORT_TEXT_BYTES && isAscii(bytes, from, to)) {
      return charactersOf(bytes, from, to);
    }
    try {
      return textOf(bytes.subarray(from, to));
    } catch (error) {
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

function isAscii(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; at += 1) if (bytes[at] >= 0x80) return false;
  return true;
}

/** Returns the value of a hexadecimal digit, given its character code. */
function digitOf(code: number): number {
  return (code & 0x0f) + (code >> 6) * 9;
}

/** A writer can be used for one frame. */
export class WireWriter {
  private bytes = acquireFrameBytes(MIN_FRAME_BUFFER_BYTES);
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
    this.bytes[position] = value;
  }

  int16(value: number): void {
    const position = this.grow(2);
    this.bytes[position] = value >> 8;
    this.bytes[position + 1] = value;
  }

  int32(value: number): void {
    const position = this.grow(4);
    setInt32At(this.bytes, position, value);
  }

  uint16(value: number): void {
    this.int16(value);
  }

  float64(value: number): void {
    const position = this.grow(8);
    viewOf(this.bytes).setFloat64(position, value);
  }

  int64(value: number): void {
    const position = this.grow(8);
    setInt64At(this.bytes, position, value);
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

  /** Appends the bytes that a string of hexadecimal digits represents. */
  hex(digits: string): void {
    const position = this.grow(digits.length >> 1);
    for (let at = 0; at < digits.length; at += 2) {
      const byte = digitOf(digits.charCodeAt(at)) << 4 | digitOf(digits.charCodeAt(at + 1));
      this.bytes[position + (at >> 1)] = byte;
    }
  }

  /**
   * Appends a buffer that may be large. A large one is copied only once, when the frame is
   * finished, and must not change before then.
   */
  rawByReference(bytes: Uint8Array): void {
    const isSmall = this.parts.length === 0 && this.length + bytes.length <= MAX_SMALL_FRAME_BYTES;
    if (isSmall) return this.raw(bytes);
    if (this.length > this.tailStart) {
      this.parts.push(this.bytes.subarray(this.tailStart, this.length));
    }
    this.parts.push(bytes);
    this.tailStart = this.length;
  }

  /**
   * Returns everything that was written as a length-prefixed frame. Its last user may pass it to
   * `releaseFrameBytes`.
   */
  finishFrame(): Uint8Array {
    let frame = this.bytes.subarray(this.tailStart, this.length);
    if (this.parts.length > 0) {
      frame = concatBytes([...this.parts, frame], acquireFrameBytes);
      releaseFrameBytes(this.bytes);
    }
    setInt32At(frame, 0, frame.length - FRAME_LENGTH_BYTES);
    return frame;
  }

  /**
   * Reserves `length` bytes and returns their position. It may replace `bytes`, so call it before
   * using that.
   */
  private grow(length: number): number {
    const from = this.length;
    this.length += length;
    if (this.length > this.bytes.length) {
      const larger = acquireFrameBytes(Math.max(this.length, 2 * this.bytes.length));
      larger.set(this.bytes);
      // The parts are views of the old buffer.
      if (this.parts.length === 0) releaseFrameBytes(this.bytes);
      this.bytes = larger;
    }
    return from;
  }
}
