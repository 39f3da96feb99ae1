/**
 * This module splits a socket's byte stream into frames. A frame is a four-byte length followed by
 * that many bytes.
 */

import { viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Socket } from "../../consensus/net/socket.ts";
import { FRAME_LENGTH_BYTES } from "./wire.ts";

/**
 * The minimum size of the read buffer. For a longer frame, the buffer grows in proportion to the
 * bytes that have arrived.
 */
const CHUNK_BYTES = 64 * 1024;
const GROWTH_FACTOR = 4;

export function frameTooLarge(length: number, maxBytes: number): TrilogError {
  const reason = `the request has ${length} bytes and the limit is ${maxBytes}`;
  return new TrilogError("frame_too_large", `Cannot read Kafka request: ${reason}`);
}

export class FrameReader {
  private buffer: Uint8Array;
  private start = 0;
  private end: number;

  /**
   * `firstBytes` are the bytes that were already read from the socket. `onGrowth` is called when
   * the buffer grows to hold an incomplete frame; see {@link extraBufferBytes}.
   */
  constructor(
    private readonly socket: Pick<Socket, "read">,
    firstBytes: Uint8Array,
    private readonly onGrowth: () => void = () => {},
  ) {
    this.buffer = firstBytes;
    this.end = firstBytes.length;
  }

  /**
   * Returns the next frame without its length prefix, or null at the end of the stream. The
   * returned view is never overwritten. Throws `frame_too_large`.
   */
  async next(maxBytes: number): Promise<Uint8Array | null> {
    const length = await this.nextLength();
    if (length === null) return null;
    if (length > maxBytes) throw frameTooLarge(length, maxBytes);
    return await this.take(length);
  }

  /**
   * Reads the length of the next frame, or returns null at the end of the stream. The caller must
   * then consume that many bytes.
   */
  async nextLength(): Promise<number | null> {
    const bytes = await this.take(FRAME_LENGTH_BYTES);
    return bytes === null ? null : viewOf(bytes).getUint32(0);
  }

  /**
   * Returns the next bytes as a view that is never overwritten, or null if the stream ends first.
   */
  async take(bytes: number): Promise<Uint8Array | null> {
    if (!await this.fill(bytes)) return null;
    this.start += bytes;
    const consumed = this.buffer.subarray(this.start - bytes, this.start);
    if (this.start === this.end && this.extraBufferBytes > 0) this.release();
    return consumed;
  }

  /** The number of bytes by which the buffer exceeds the size that an idle connection uses. */
  get extraBufferBytes(): number {
    return Math.max(0, this.buffer.length - CHUNK_BYTES);
  }

  /** Reads until the given number of bytes is buffered. Returns false if the stream ends first. */
  private async fill(bytes: number): Promise<boolean> {
    while (this.end - this.start < bytes) {
      if (this.end === this.buffer.length) this.growBuffer(bytes);
      const bytesRead = await this.socket.read(this.buffer.subarray(this.end));
      if (bytesRead === null) return false;
      this.end += bytesRead;
    }
    return true;
  }

  /**
   * Drops a large buffer once its frame is consumed, because the next frames may be small and may
   * not arrive soon.
   */
  private release(): void {
    this.buffer = new Uint8Array(0);
    this.start = this.end = 0;
  }

  /**
   * Allocates a new buffer. The old one is not reused, because frames that were already returned
   * are views into it.
   */
  private growBuffer(bytes: number): void {
    const unconsumed = this.buffer.subarray(this.start, this.end);
    const larger = new Uint8Array(
      Math.max(CHUNK_BYTES, Math.min(bytes, GROWTH_FACTOR * unconsumed.length)),
    );
    larger.set(unconsumed);
    this.buffer = larger;
    this.start = 0;
    this.end = unconsumed.length;
    if (this.extraBufferBytes > 0) this.onGrowth();
  }
}
