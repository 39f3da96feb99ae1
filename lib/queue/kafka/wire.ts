/**
 * PURE. The bytes of Kafka's protocol: big-endian numbers, lengths before what they count. A reader
 * takes bytes of any origin: it ends in a value or in one `malformed` error, and it checks each
 * length and count against the bytes that are there before it allocates by them.
 */

import { acquireBytes } from "../../base/buffer_pool.ts";
import { concatBytes, EMPTY_BYTES, textOf, viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";

/** A frame begins with the number of bytes that follow. */
export const FRAME_LENGTH_BYTES = 4;
/**
 * Elements of all arrays of one message together, unless its reader says otherwise; each costs up to a
 * hundred bytes of memory.
 */
const MOST_ELEMENTS = 256 * 1024;
const FIRST_BUFFER_BYTES = 512;

/** The one error that reading a message may end in. */
export function malformedMessage(state: string, cause?: unknown): TrilogError {
  return new TrilogError("malformed", `Cannot read Kafka message: ${state}`, { cause });
}

export class WireReader {
  private readonly view: DataView;
  private at = 0;
  private elements = 0;

  /** Byte strings that are read stay views into `bytes`. */
  constructor(
    private readonly bytes: Uint8Array,
    private readonly mostElements: number = MOST_ELEMENTS,
  ) {
    this.view = viewOf(bytes);
  }

  get remaining(): number {
    return this.bytes.length - this.at;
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

  /** An int64; what no safe integer can hold becomes the nearest one that can be held. */
  int64(): number {
    const at = this.skip(8);
    const value = this.view.getInt32(at) * 2 ** 32 + this.view.getUint32(at + 4);
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  /** An unsigned number of up to 32 bits, seven in each byte, the lowest first. */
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

  /** The next `length` bytes, as a view. */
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
      throw malformedMessage("a text is not UTF-8", error);
    }
  }

  /** Checks the count of an array whose elements take at least `leastBytes` each. */
  expectElements(count: number, leastBytes: number): void {
    if (count < 0) throw malformedMessage("an array has a negative length");
    this.elements += count;
    if (count * leastBytes > this.remaining || this.elements > this.mostElements) {
      throw malformedMessage("an array is longer than the limit");
    }
  }

  private skip(length: number): number {
    if (length < 0) throw malformedMessage("a length is negative");
    if (length > this.remaining) throw malformedMessage("it ends too early");
    const from = this.at;
    this.at += length;
    return from;
  }
}

export class WireWriter {
  private bytes = new Uint8Array(FIRST_BUFFER_BYTES);
  private view = viewOf(this.bytes);
  /** The first bytes are left for the length of the frame. */
  private length = FRAME_LENGTH_BYTES;
  /** The frame up to the last call of {@link lasting}; the rest is in `bytes` from `restAt` on. */
  private readonly parts: Uint8Array[] = [];
  private restAt = 0;

  int8(value: number): void {
    const at = this.grow(1);
    this.view.setInt8(at, value);
  }

  int16(value: number): void {
    const at = this.grow(2);
    this.view.setInt16(at, value);
  }

  int32(value: number): void {
    const at = this.grow(4);
    this.view.setInt32(at, value);
  }

  uint16(value: number): void {
    const at = this.grow(2);
    this.view.setUint16(at, value);
  }

  float64(value: number): void {
    const at = this.grow(8);
    this.view.setFloat64(at, value);
  }

  int64(value: number): void {
    const at = this.grow(8);
    this.view.setInt32(at, Math.floor(value / 2 ** 32));
    this.view.setUint32(at + 4, value >>> 0);
  }

  varint(value: number): void {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.int8((rest & 0x7f) | 0x80);
    this.int8(rest);
  }

  raw(bytes: Uint8Array): void {
    const at = this.grow(bytes.length);
    this.bytes.set(bytes, at);
  }

  /** As {@link raw}, for many bytes that stay as they are: they are copied once, at the end. */
  lasting(bytes: Uint8Array): void {
    if (this.length > this.restAt) this.parts.push(this.bytes.subarray(this.restAt, this.length));
    this.parts.push(bytes);
    this.restAt = this.length;
  }

  /** Everything written, as a frame. */
  finishFrame(): Uint8Array {
    const rest = this.bytes.subarray(this.restAt, this.length);
    const frame = this.parts.length === 0 ? rest : concatBytes([...this.parts, rest], acquireBytes);
    viewOf(frame).setInt32(0, frame.length - FRAME_LENGTH_BYTES);
    return frame;
  }

  /** Where the next `length` bytes go. It may replace bytes and view: call it before using them. */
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
