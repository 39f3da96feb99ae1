/**
 * Large buffers that are used again. Fresh memory costs a page fault for each 4 KiB and has to be
 * cleared: more than reading, encoding and sending its content together. A buffer that nobody releases
 * is garbage like any other.
 */

/** Smaller buffers are cheap. */
const SMALLEST_BYTES = 64 * 1024;
/** Of all unused buffers together. */
const MOST_UNUSED_BYTES = 32 * 1024 * 1024;

const acquired = new WeakSet<ArrayBufferLike>();
/** The one that was released last is the last: it is still in the processor's cache. */
const unused: ArrayBufferLike[] = [];
let unusedBytes = 0;

/** So many bytes, with any content, in a buffer that is not much larger. */
export function acquireBytes(length: number): Uint8Array {
  if (length < SMALLEST_BYTES) return new Uint8Array(length);
  return acquireBuffer(length, 1).subarray(0, length);
}

/**
 * A whole buffer with any content, at most about `mostTimes` as large as needed: a slow reader keeps all
 * of it.
 */
export function acquireBuffer(leastBytes: number, mostTimes: number): Uint8Array {
  const mostBytes = rounded(leastBytes) * mostTimes;
  const at = unused.findLastIndex(({ byteLength: size }) =>
    size >= leastBytes && size <= mostBytes
  );
  const buffer = at < 0 ? new ArrayBuffer(rounded(leastBytes)) : take(at);
  acquired.add(buffer);
  return new Uint8Array(buffer);
}

/**
 * Takes back the buffer that `bytes` lie in: no view of it may be used any more. Does nothing where it is
 * not of this pool, or was released already.
 */
export function releaseBuffer({ buffer }: Uint8Array): void {
  if (!acquired.delete(buffer)) return;
  unused.push(buffer);
  unusedBytes += buffer.byteLength;
  while (unusedBytes > MOST_UNUSED_BYTES) take(0);
}

/** Up by a quarter at most, so that a buffer serves others of about its length. */
function rounded(length: number): number {
  const step = 2 ** (31 - Math.clz32(length)) / 4;
  return Math.max(Math.ceil(length / step) * step, SMALLEST_BYTES);
}

function take(at: number): ArrayBufferLike {
  const [buffer] = unused.splice(at, 1);
  unusedBytes -= buffer.byteLength;
  return buffer;
}
