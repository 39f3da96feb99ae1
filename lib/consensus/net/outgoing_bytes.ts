/**
 * This module holds the frames that a connection is writing. Most of their bytes are copies in a
 * pooled buffer. Large binary values may be borrowed instead, which means that the socket reads them
 * from the sender's memory, possibly long after the frame was queued.
 */

import { assert } from "../../base/assert.ts";
import {
  areBuffersChecked,
  releaseBuffer,
  withdrawFromPool,
} from "../../base/encoding/buffer_pool.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";

export interface Borrowed {
  /** The number of copied bytes that precede the value. */
  readonly position: number;
  readonly bytes: Uint8Array;
  /** The checksum at the time of borrowing, if buffers are checked. */
  readonly checksum: number | null;
}

export function borrow(position: number, bytes: Uint8Array): Borrowed {
  withdrawFromPool(bytes);
  return { position, bytes, checksum: areBuffersChecked() ? crc32c(bytes) : null };
}

export class OutgoingBytes {
  /** The bytes in the order of the stream. No part is empty, unless there are no frames. */
  readonly parts: readonly Uint8Array[];
  /** The bytes for the next write, or null once all parts are written. */
  unwritten: Uint8Array | null;
  private nextPart = 1;

  constructor(
    private readonly copied: Uint8Array,
    private readonly borrowed: readonly Borrowed[] | null,
  ) {
    this.parts = borrowed === null ? [copied] : interleave(copied, borrowed);
    this.unwritten = this.parts[0];
  }

  /** Records that the socket has accepted the first `count` bytes of {@link unwritten}. */
  advance(count: number): void {
    const bytes = this.unwritten!;
    if (count < bytes.length) this.unwritten = bytes.subarray(count);
    else this.unwritten = this.nextPart < this.parts.length ? this.parts[this.nextPart++] : null;
  }

  /**
   * Call this once all parts are written. After a failed write the socket may still read them, so
   * they are then left to the garbage collector.
   */
  release(): void {
    releaseBuffer(this.copied);
    if (this.borrowed === null) return;
    for (const { bytes, checksum } of this.borrowed) {
      assert(checksum === null || checksum === crc32c(bytes), "borrowed bytes never change");
    }
  }
}

function interleave(copied: Uint8Array, borrowed: readonly Borrowed[]): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let from = 0;
  for (const { position, bytes } of borrowed) {
    parts.push(copied.subarray(from, position), bytes);
    from = position;
  }
  if (from < copied.length) parts.push(copied.subarray(from));
  return parts;
}
