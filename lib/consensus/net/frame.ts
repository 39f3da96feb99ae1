/**
 * Frames: a 4-byte big-endian length, then that many bytes of MessagePack. Pure: bytes in, frames
 * out. DESIGN.md has the limits.
 */

import { acquireBuffer, releaseBuffer } from "../../base/buffer_pool.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { type Packable, packShared } from "../../base/msgpack.ts";

/** Bytes of the length before each frame's payload. */
export const FRAME_HEADER_BYTES = 4;

/** Set aside for a frame before its bytes arrive; beyond it, memory follows what has arrived. */
const TRUSTED_FRAME_BYTES = 64 * 1024;

/** A claimed length is believed when one byte of so many has arrived. */
const BELIEVED_TIMES = 8;

function tooLarge(bytes: number, limit: number): TrilogError {
  const state = `it has ${bytes} bytes, the limit is ${limit}`;
  return new TrilogError("frame_too_large", `Cannot take frame: ${state}`);
}

/** A buffer may be so many times as large as its first frames: more of them follow. */
const ROOM_TIMES = 4;

/** Joins frames into one buffer, so that many of them leave in one write. */
export class FrameEncoder {
  private buffer: Uint8Array = EMPTY_BYTES;
  private used = 0;

  /** `maxFrameBytes`: largest payload; a larger one is refused with `frame_too_large`. */
  constructor(public maxFrameBytes: number) {}

  /** Bytes waiting to be taken. */
  get bytes(): number {
    return this.used;
  }

  /**
   * Appends one frame and returns its length with header; returns 0 and appends nothing if more
   * than `roomBytes` would be waiting then. Throws `frame_too_large` above the frame limit.
   */
  append(value: Packable, roomBytes: number = Infinity): number {
    const payload = packShared(value);
    if (payload.length > this.maxFrameBytes) throw tooLarge(payload.length, this.maxFrameBytes);
    const end = this.used + FRAME_HEADER_BYTES + payload.length;
    if (end > roomBytes) return 0;
    if (end > this.buffer.length) this.grow(end);
    const buffer = this.buffer;
    buffer[this.used] = payload.length >>> 24;
    buffer[this.used + 1] = payload.length >>> 16;
    buffer[this.used + 2] = payload.length >>> 8;
    buffer[this.used + 3] = payload.length;
    buffer.set(payload, this.used + FRAME_HEADER_BYTES);
    this.used = end;
    return FRAME_HEADER_BYTES + payload.length;
  }

  /** Hands out all waiting bytes; give them to `releaseBuffer` when they are written. */
  take(): Uint8Array {
    const taken = this.buffer.subarray(0, this.used);
    this.used = 0;
    this.buffer = EMPTY_BYTES;
    return taken;
  }

  private grow(neededBytes: number): void {
    const larger = acquireBuffer(Math.max(neededBytes, this.buffer.length * 2), ROOM_TIMES);
    larger.set(this.buffer.subarray(0, this.used));
    releaseBuffer(this.buffer);
    this.buffer = larger;
  }
}

/**
 * Cuts arbitrary chunks into frames: `push` one chunk, then call `next` until it gives null. A
 * frame that lies within one buffer is a view into it, also where it arrived in several chunks that
 * follow each other there; one that spans buffers is copied together.
 */
export class FrameDecoder {
  private chunk: Uint8Array = EMPTY_BYTES;
  private at = 0;
  /** The header's value so far, and how many of its bytes have been seen. */
  private length = 0;
  private headerSeen = 0;
  /** The payload of a frame that spans chunks, and how much of it is there. */
  private partial: Uint8Array | null = null;
  private partialUsed = 0;

  /**
   * `maxFrameBytes` may be raised between frames (after the handshake). `grown` is called
   * with the number of bytes by which an unfinished frame has grown.
   */
  constructor(public maxFrameBytes: number, private readonly grown?: (bytes: number) => void) {}

  /** Bytes that are held for a frame that is not whole yet. */
  get heldBytes(): number {
    return this.partial?.length ?? this.chunk.length - this.at;
  }

  /** Gives the next chunk, after `next` gave null. The decoder only reads it. */
  push(chunk: Uint8Array): void {
    const rest = this.chunk.subarray(this.at);
    this.at = 0;
    if (rest.length > 0 && follows(rest, chunk)) {
      this.chunk = new Uint8Array(rest.buffer, rest.byteOffset, rest.length + chunk.length);
      return;
    }
    this.chunk = rest;
    if (rest.length > 0) this.gather();
    this.chunk = chunk;
    this.at = 0;
  }

  /** Length of an unfinished frame, where enough of it has arrived to believe that; else 0. */
  get expectedBytes(): number {
    const arrived = this.chunk.length - this.at;
    return this.length <= arrived * BELIEVED_TIMES ? this.length : 0;
  }

  /**
   * Moves the start of an unfinished frame to that of `buffer`, where all of it has room, so that the
   * frame becomes a view of it. The next chunk must follow there; returns where.
   */
  moveTo(buffer: Uint8Array): number {
    const rest = this.chunk.subarray(this.at);
    if (rest.length === 0 || this.length > buffer.length) return 0;
    buffer.set(rest);
    this.chunk = buffer.subarray(0, rest.length);
    this.at = 0;
    return rest.length;
  }

  /** The next payload, or null when more bytes are needed. Throws `frame_too_large`. */
  next(): Uint8Array | null {
    if (!this.readHeader()) return null;
    if (this.partial !== null) return this.gather();
    if (this.chunk.length - this.at < this.length) return null;
    const payload = this.chunk.subarray(this.at, this.at + this.length);
    this.at += this.length;
    this.headerSeen = 0;
    return payload;
  }

  private readHeader(): boolean {
    while (this.headerSeen < FRAME_HEADER_BYTES) {
      if (this.at === this.chunk.length) return false;
      this.length = (this.headerSeen === 0 ? 0 : this.length * 256) + this.chunk[this.at];
      this.at += 1;
      this.headerSeen += 1;
      if (this.headerSeen === FRAME_HEADER_BYTES && this.length > this.maxFrameBytes) {
        throw tooLarge(this.length, this.maxFrameBytes);
      }
    }
    return true;
  }

  /** Copies what the chunk has of a spanning frame; gives the payload once it is whole. */
  private gather(): Uint8Array | null {
    const count = Math.min(this.length - this.partialUsed, this.chunk.length - this.at);
    const partial = this.roomFor(this.partialUsed + count);
    partial.set(this.chunk.subarray(this.at, this.at + count), this.partialUsed);
    this.at += count;
    this.partialUsed += count;
    if (this.partialUsed < this.length) return null;
    this.partial = null;
    this.partialUsed = 0;
    this.headerSeen = 0;
    return partial.subarray(0, this.length);
  }

  /** A peer that claims a large frame and dribbles gets memory only as its bytes arrive. */
  private roomFor(bytes: number): Uint8Array {
    if (this.partial !== null && bytes <= this.partial.length) return this.partial;
    const wanted = Math.max(TRUSTED_FRAME_BYTES, bytes * 2);
    const larger = new Uint8Array(Math.min(this.length, wanted));
    this.grown?.(larger.length - (this.partial?.length ?? 0));
    if (this.partial !== null) larger.set(this.partial.subarray(0, this.partialUsed));
    this.partial = larger;
    return larger;
  }
}

/** Whether `next` lies behind `bytes` in the same buffer. */
function follows(bytes: Uint8Array, next: Uint8Array): boolean {
  return next.buffer === bytes.buffer && next.byteOffset === bytes.byteOffset + bytes.length;
}
