/**
 * This module splits a socket's byte stream into frames. A frame is a four-byte length followed by
 * that many bytes.
 */

import { int32At } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Socket } from "../../../consensus/net/socket.ts";
import { FRAME_LENGTH_BYTES } from "./wire.ts";

/**
 * The minimum size of the read buffer. For a longer frame, the buffer grows in proportion to the
 * bytes that have arrived, or to the longest frame that has arrived before.
 */
const CHUNK_BYTES = 64 * 1024;
const GROWTH_FACTOR = 4;
/**
 * The size of the first read after a long frame. The next frame is probably long too, and whatever
 * is read together with its length must be copied into its buffer.
 */
const LOOKAHEAD_BYTES = 1024;

export function frameTooLarge(length: number, maxBytes: number): TrilogError {
  const reason = `the request has ${length} bytes and the limit is ${maxBytes}`;
  return new TrilogError("frame_too_large", `Cannot read Kafka request: ${reason}`);
}

export class FrameReader {
  private buffer: Uint8Array;
  private start = 0;
  private end: number;
  private longestFrameBytes = 0;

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
    while (this.end - this.start < FRAME_LENGTH_BYTES) {
      if (!this.countRead(await this.read(FRAME_LENGTH_BYTES))) return null;
    }
    this.start += FRAME_LENGTH_BYTES;
    return int32At(this.buffer, this.start - FRAME_LENGTH_BYTES) >>> 0;
  }

  /**
   * Returns the next bytes as a view that is never overwritten, or null if the stream ends first.
   */
  async take(bytes: number): Promise<Uint8Array | null> {
    while (this.end - this.start < bytes) {
      if (!this.countRead(await this.read(bytes))) return null;
    }
    return this.takeBuffered(bytes);
  }

  /** Like {@link take}, but returns null if the bytes have not been read from the socket yet. */
  takeBuffered(bytes: number): Uint8Array | null {
    if (this.end - this.start < bytes) return null;
    this.start += bytes;
    this.longestFrameBytes = Math.max(this.longestFrameBytes, bytes);
    const consumed = this.buffer.subarray(this.start - bytes, this.start);
    if (this.start === this.end && this.extraBufferBytes > 0) this.release();
    return consumed;
  }

  /** The number of bytes by which the buffer exceeds the size that an idle connection uses. */
  get extraBufferBytes(): number {
    return Math.max(0, this.buffer.length - CHUNK_BYTES);
  }

  /** Reads once from the socket. The caller needs `bytes` buffered bytes in all. */
  private read(bytes: number): Promise<number | null> {
    if (this.end === this.buffer.length) this.growBuffer(bytes);
    return this.socket.read(this.buffer.subarray(this.end));
  }

  /** Records the result of {@link read}. Returns false if the stream has ended. */
  private countRead(bytesRead: number | null): boolean {
    this.end += bytesRead ?? 0;
    return bytesRead !== null;
  }

  /**
   * Drops a large buffer once its frame is consumed, because the next frames may be small and may
   * not arrive soon.
   */
  private release(): void {
    this.buffer = new Uint8Array(LOOKAHEAD_BYTES);
    this.start = this.end = 0;
  }

  /**
   * Allocates a new buffer. The old one is not reused, because frames that were already returned
   * are views into it.
   */
  private growBuffer(bytes: number): void {
    const unconsumed = this.buffer.subarray(this.start, this.end);
    const provenBytes = Math.max(unconsumed.length, this.longestFrameBytes);
    const larger = new Uint8Array(
      Math.max(CHUNK_BYTES, Math.min(bytes, GROWTH_FACTOR * provenBytes)),
    );
    larger.set(unconsumed);
    this.buffer = larger;
    this.start = 0;
    this.end = unconsumed.length;
    if (this.extraBufferBytes > 0) this.onGrowth();
  }
}
