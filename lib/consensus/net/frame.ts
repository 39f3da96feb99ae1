/**
 * A frame is a 4-byte big-endian length followed by that many bytes of MessagePack. The encoder and
 * the decoder perform no I/O. DESIGN.md lists the size limits.
 */

import { acquireBuffer, releaseBuffer } from "../../base/encoding/buffer_pool.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { type Packable, packShared } from "../../base/encoding/msgpack.ts";
import { borrow, type Borrowed, OutgoingBytes } from "./outgoing_bytes.ts";

/** The size of the length field before each payload. */
export const FRAME_HEADER_BYTES = 4;

/**
 * The memory that may be allocated for a frame before its bytes arrive. Beyond this, the buffer
 * grows only with the received data.
 */
const TRUSTED_FRAME_BYTES = 64 * 1024;

/** A frame's declared length is trusted once it is at most this many times the bytes received. */
const TRUSTED_LENGTH_FACTOR = 8;

export function frameTooLarge(bytes: number, limit: number): TrilogError {
  const reason = `it has ${bytes} bytes, the limit is ${limit}`;
  return new TrilogError("frame_too_large", `Cannot transfer frame: ${reason}`);
}

/**
 * A buffer may be this many times larger than its first frames, because more frames usually follow.
 */
const BUFFER_SLACK_FACTOR = 4;

/** A borrowed value needs two more writes, which cost more than copying a smaller one. */
export const MIN_BORROWED_BYTES = 64 * 1024;

/** Collects frames in one buffer, so that they can be sent with one write. */
export class FrameEncoder {
  private buffer: Uint8Array = EMPTY_BYTES;
  private used = 0;
  private borrowed: Borrowed[] | null = null;
  private borrowedBytes = 0;
  /** The size of the payload that was last passed to {@link append}. */
  lastPayloadBytes = 0;

  /** `maxFrameBytes` is the largest payload. A larger one is refused with `frame_too_large`. */
  constructor(public maxFrameBytes: number) {}

  /** The number of buffered bytes, including borrowed ones. */
  get bytes(): number {
    return this.used + this.borrowedBytes;
  }

  /**
   * Appends one frame and returns its length including the header. Returns 0 and appends nothing if
   * the buffer would then exceed `maxBufferedBytes`. Throws `frame_too_large` if the frame exceeds the
   * limit. With `mayBorrow`, large binary values are not copied, so they must never change.
   */
  append(
    value: Packable,
    maxBufferedBytes: number = Infinity,
    maxFrameBytes: number = this.maxFrameBytes,
    mayBorrow = false,
  ): number {
    const { bytes: copied, omitted } = packShared(value, mayBorrow ? MIN_BORROWED_BYTES : Infinity);
    let length = copied.length;
    for (let at = 0; at < omitted.length; at += 1) length += omitted[at].bytes.length;
    this.lastPayloadBytes = length;
    if (length > maxFrameBytes) throw frameTooLarge(length, maxFrameBytes);
    if (this.bytes + FRAME_HEADER_BYTES + length > maxBufferedBytes) return 0;
    const start = this.used + FRAME_HEADER_BYTES;
    const end = start + copied.length;
    if (end > this.buffer.length) this.grow(end);
    const buffer = this.buffer;
    buffer[this.used] = length >>> 24;
    buffer[this.used + 1] = length >>> 16;
    buffer[this.used + 2] = length >>> 8;
    buffer[this.used + 3] = length;
    buffer.set(copied, start);
    this.used = end;
    for (let at = 0; at < omitted.length; at += 1) {
      const { position, bytes } = omitted[at];
      (this.borrowed ??= []).push(borrow(start + position, bytes));
    }
    this.borrowedBytes += length - copied.length;
    return FRAME_HEADER_BYTES + length;
  }

  /** Removes and returns all buffered bytes. */
  take(): OutgoingBytes {
    const outgoing = new OutgoingBytes(this.buffer.subarray(0, this.used), this.borrowed);
    this.used = this.borrowedBytes = 0;
    this.buffer = EMPTY_BYTES;
    this.borrowed = null;
    return outgoing;
  }

  private grow(neededBytes: number): void {
    const larger = acquireBuffer(
      Math.max(neededBytes, this.buffer.length * 2),
      BUFFER_SLACK_FACTOR,
    );
    if (this.used > 0) larger.set(this.buffer.subarray(0, this.used));
    releaseBuffer(this.buffer);
    this.buffer = larger;
  }
}

/**
 * Splits a byte stream into frames. Call `push` with a chunk, then call `next` until it returns
 * null. A frame that lies within one buffer is returned as a view, even if it arrived in several
 * adjacent chunks. A frame that spans buffers is copied.
 */
export class FrameDecoder {
  private chunk: Uint8Array = EMPTY_BYTES;
  private at = 0;
  /** The header's value so far, and how many of its bytes have been seen. */
  private length = 0;
  private headerBytesRead = 0;
  /** The payload of a frame that spans chunks. `partialUsed` bytes of it have arrived. */
  private partial: Uint8Array | null = null;
  private partialUsed = 0;

  /**
   * `maxFrameBytes` may be raised between frames (after the handshake). `onBuffersGrown` is called
   * with the number of bytes by which an unfinished frame has grown.
   */
  constructor(
    public maxFrameBytes: number,
    private readonly onBuffersGrown?: (bytes: number) => void,
  ) {}

  /** The number of bytes held for an incomplete frame. */
  get bufferedBytes(): number {
    return this.partial?.length ?? this.chunk.length - this.at;
  }

  /** The declared length of the incomplete frame, or 0 if its header has not arrived. */
  get pendingFrameBytes(): number {
    return this.headerBytesRead === FRAME_HEADER_BYTES ? this.length : 0;
  }

  /** Supplies the next chunk after `next` returned null. The decoder does not modify it. */
  push(chunk: Uint8Array): void {
    const unread = this.at < this.chunk.length ? this.chunk.subarray(this.at) : EMPTY_BYTES;
    this.at = 0;
    if (unread.length > 0 && follows(unread, chunk)) {
      this.chunk = new Uint8Array(unread.buffer, unread.byteOffset, unread.length + chunk.length);
      return;
    }
    this.chunk = unread;
    if (unread.length > 0) this.copyPartialFrame();
    this.chunk = chunk;
    this.at = 0;
  }

  /**
   * The length of the incomplete frame if enough of it has arrived to trust that length, otherwise
   * 0.
   */
  get expectedBytes(): number {
    const receivedBytes = this.chunk.length - this.at;
    return this.length <= receivedBytes * TRUSTED_LENGTH_FACTOR ? this.length : 0;
  }

  /**
   * Copies the received part of an incomplete frame to the start of `buffer` if the whole frame
   * fits there, so that the frame can be returned as a view. Returns the offset at which the next
   * chunk must be read.
   */
  moveTo(buffer: Uint8Array): number {
    const unread = this.chunk.subarray(this.at);
    if (unread.length === 0 || this.length > buffer.length) return 0;
    buffer.set(unread);
    this.chunk = buffer.subarray(0, unread.length);
    this.at = 0;
    return unread.length;
  }

  /** Returns the next payload, or null if more bytes are needed. Throws `frame_too_large`. */
  next(): Uint8Array | null {
    if (!this.readHeader()) return null;
    if (this.partial !== null) return this.copyPartialFrame();
    if (this.chunk.length - this.at < this.length) return null;
    const payload = this.chunk.subarray(this.at, this.at + this.length);
    this.at += this.length;
    this.headerBytesRead = 0;
    return payload;
  }

  private readHeader(): boolean {
    while (this.headerBytesRead < FRAME_HEADER_BYTES) {
      if (this.at === this.chunk.length) return false;
      this.length = (this.headerBytesRead === 0 ? 0 : this.length * 256) + this.chunk[this.at];
      this.at += 1;
      this.headerBytesRead += 1;
      if (this.headerBytesRead === FRAME_HEADER_BYTES && this.length > this.maxFrameBytes) {
        throw frameTooLarge(this.length, this.maxFrameBytes);
      }
    }
    return true;
  }

  /**
   * Copies the current chunk's part of a frame that spans buffers. Returns the payload once it is
   * complete.
   */
  private copyPartialFrame(): Uint8Array | null {
    const count = Math.min(this.length - this.partialUsed, this.chunk.length - this.at);
    const partial = this.ensureCapacity(this.partialUsed + count);
    partial.set(this.chunk.subarray(this.at, this.at + count), this.partialUsed);
    this.at += count;
    this.partialUsed += count;
    if (this.partialUsed < this.length) return null;
    this.partial = null;
    this.partialUsed = 0;
    this.headerBytesRead = 0;
    return partial.subarray(0, this.length);
  }

  /**
   * Grows the buffer only as bytes arrive, so that a sender cannot claim memory by merely declaring
   * a large frame.
   */
  private ensureCapacity(bytes: number): Uint8Array {
    if (this.partial !== null && bytes <= this.partial.length) return this.partial;
    const requested = Math.max(TRUSTED_FRAME_BYTES, bytes * 2);
    const larger = new Uint8Array(Math.min(this.length, requested));
    this.onBuffersGrown?.(larger.length - (this.partial?.length ?? 0));
    if (this.partial !== null) larger.set(this.partial.subarray(0, this.partialUsed));
    this.partial = larger;
    return larger;
  }
}

/** Whether `next` directly follows `bytes` in the same buffer. */
function follows(bytes: Uint8Array, next: Uint8Array): boolean {
  return next.buffer === bytes.buffer && next.byteOffset === bytes.byteOffset + bytes.length;
}
