/**
 * This module reuses the buffers into which Kafka frames are encoded. Even a small buffer lies
 * outside the JavaScript heap, so allocating and freeing it costs more than encoding a typical
 * response. Large frames use the pool of the process (`buffer_pool.ts`).
 */

import { acquireBytes, poison, releaseBuffer } from "../../../base/encoding/buffer_pool.ts";

/** The sizes of small buffers are the powers of two in this range. */
export const MIN_FRAME_BUFFER_BYTES = 512;
export const MAX_SMALL_FRAME_BYTES = 32 * 1024;
/** The unused buffers of all sizes together take about two mebibytes at most. */
const MAX_UNUSED_PER_SIZE = 32;

/** The unused small buffers, by the base-2 logarithm of their size. */
const unused: ArrayBufferLike[][] = Array.from(
  { length: exponentFor(MAX_SMALL_FRAME_BYTES) + 1 },
  () => [],
);

/** Returns the exponent of the smallest power of two that is at least `bytes`. */
function exponentFor(bytes: number): number {
  return 32 - Math.clz32(Math.max(bytes, MIN_FRAME_BUFFER_BYTES) - 1);
}

/** Returns `length` uninitialized bytes. */
export function acquireFrameBytes(length: number): Uint8Array {
  if (length > MAX_SMALL_FRAME_BYTES) return acquireBytes(length);
  const exponent = exponentFor(length);
  return new Uint8Array(unused[exponent].pop() ?? new ArrayBuffer(1 << exponent), 0, length);
}

/**
 * Makes the buffer behind a result of {@link acquireFrameBytes} available for reuse. It may be
 * released only once, and no view of it may be used afterwards.
 */
export function releaseFrameBytes(bytes: Uint8Array): void {
  const { buffer } = bytes;
  if (buffer.byteLength > MAX_SMALL_FRAME_BYTES) return releaseBuffer(bytes);
  const exponent = exponentFor(buffer.byteLength);
  const isReusable = buffer.byteLength === 1 << exponent;
  if (!isReusable || unused[exponent].length >= MAX_UNUSED_PER_SIZE) return;
  poison(bytes);
  unused[exponent].push(buffer);
}
