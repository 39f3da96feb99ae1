/**
 * This module pools large buffers for reuse. Fresh memory must be zeroed and causes a page fault
 * for every 4 KiB, which costs more than reading, encoding and sending its content. A buffer that
 * is never released is garbage-collected as usual.
 */

/** Smaller buffers are cheap to allocate and are not pooled. */
const MIN_POOLED_BYTES = 64 * 1024;
/** The maximum total size of the unused buffers in the pool. */
const MAX_UNUSED_BYTES = 32 * 1024 * 1024;
/** MessagePack does not use this byte, and no record has it as its kind. */
const POISON = 0xc1;

/** The buffers in use, each with its whole view, which is reused too. */
const acquired = new WeakMap<ArrayBufferLike, Uint8Array>();
/** The unused buffers in order of release. The last one is probably still in the CPU cache. */
const unused: Uint8Array[] = [];
let unusedBytes = 0;
let maxUnusedBytes = MAX_UNUSED_BYTES;
let isChecking = false;

/**
 * Makes the misuse of buffers visible for the rest of this process, at some cost in speed. Released
 * bytes are overwritten, and connections verify that borrowed bytes have not changed.
 */
export function checkBuffers(): void {
  isChecking = true;
}

export function areBuffersChecked(): boolean {
  return isChecking;
}

/** Overwrites a buffer up to the end of a released view, if buffers are checked. */
export function poison({ buffer, byteOffset, length }: Uint8Array): void {
  if (isChecking) new Uint8Array(buffer, 0, byteOffset + length).fill(POISON);
}

/** Lowers the size of the pool, for a process with little memory. */
export function limitUnusedBuffers(maxBytes: number): void {
  maxUnusedBytes = Math.min(MAX_UNUSED_BYTES, maxBytes);
}

/** Returns `length` uninitialized bytes, backed by a buffer that is not much larger. */
export function acquireBytes(length: number): Uint8Array {
  if (length < MIN_POOLED_BYTES) return new Uint8Array(length);
  return acquireBuffer(length, 1).subarray(0, length);
}

/**
 * Returns a whole uninitialized buffer that is at most about `maxFactor` times as large as
 * requested. The bound matters because a slow reader keeps the whole buffer in memory.
 */
export function acquireBuffer(minBytes: number, maxFactor: number): Uint8Array {
  const maxBytes = roundUpSize(minBytes) * maxFactor;
  let at = unused.length - 1;
  while (at >= 0 && (unused[at].length < minBytes || unused[at].length > maxBytes)) at -= 1;
  const whole = at < 0 ? new Uint8Array(roundUpSize(minBytes)) : take(at);
  acquired.set(whole.buffer, whole);
  return whole;
}

/**
 * Returns the buffer behind `bytes` to the pool. No view of it may be used afterwards. Does nothing
 * if the buffer does not belong to this pool or was already released.
 */
export function releaseBuffer(bytes: Uint8Array): void {
  const { buffer } = bytes;
  const whole = acquired.get(buffer);
  if (whole === undefined) return;
  acquired.delete(buffer);
  poison(bytes);
  unused.push(whole);
  unusedBytes += buffer.byteLength;
  while (unusedBytes > maxUnusedBytes) take(0);
}

/**
 * Keeps the buffer behind `bytes` from ever returning to the pool, even if its owner releases it. A
 * second user can then rely on it without knowing where it came from.
 */
export function withdrawFromPool({ buffer }: Uint8Array): void {
  acquired.delete(buffer);
}

/** Leaves all unused buffers to the garbage collector. */
export function emptyBufferPool(): void {
  while (unused.length > 0) take(0);
}

/** Rounds a length up by at most 25%, so that the buffer can be reused for similar lengths. */
function roundUpSize(length: number): number {
  const step = 2 ** (31 - Math.clz32(length)) / 4;
  return Math.max(Math.ceil(length / step) * step, MIN_POOLED_BYTES);
}

function take(at: number): Uint8Array {
  const buffer = at === unused.length - 1 ? unused.pop()! : unused.splice(at, 1)[0];
  unusedBytes -= buffer.byteLength;
  return buffer;
}
