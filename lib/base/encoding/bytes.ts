/** This module provides helpers for `Uint8Array`. None of them keeps a reference to its input. */

interface Buffers {
  byteLength(text: string): number;
}

let loadedBuffers: Buffers | undefined;

/**
 * Returns `Buffer`, which measures a value of megabytes without a loop over its characters. The lab's
 * browser lacks it, and Deno loads it when it is first read.
 */
function buffers(): Buffers | undefined {
  return loadedBuffers ??= (globalThis as { Buffer?: Buffers }).Buffer;
}

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

const encoder = new TextEncoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lenientDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** V8 keeps arrays up to this size on its heap, which is much cheaper than the encoder's buffer. */
const HEAP_ARRAY_BYTES = 64;

/** Encodes a string as UTF-8. */
export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Like {@link utf8}, but faster for a text that is usually short and ASCII. */
export function shortUtf8(text: string): Uint8Array {
  if (text.length > HEAP_ARRAY_BYTES) return utf8(text);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return utf8(text);
    bytes[at] = code;
  }
  return bytes;
}

/** A pool stays in memory as long as any of its views, so it is small. */
const POOL_BYTES = 8 * 1024;
const MAX_POOLED_BYTES = 512;
let pool = new Uint8Array(0);
let poolUsed = 0;

/**
 * Like {@link utf8}, but a short ASCII text becomes a view of a shared buffer. A buffer of its own is
 * expensive to create, and more so to collect once it has outlived a garbage collection.
 */
export function pooledUtf8(text: string): Uint8Array {
  const { length } = text;
  if (length > MAX_POOLED_BYTES) return utf8(text);
  if (length > pool.length - poolUsed) [pool, poolUsed] = [new Uint8Array(POOL_BYTES), 0];
  const [bytes, start] = [pool, poolUsed];
  for (let at = 0; at < length; at += 1) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return utf8(text);
    bytes[start + at] = code;
  }
  return bytes.subarray(start, poolUsed += length);
}

/** Returns the size of a well-formed string in UTF-8, without encoding it. */
export function utf8Length(text: string): number {
  let length = text.length;
  // The runtime is faster from this length on, but counts a lone surrogate differently.
  if (length > 32 && buffers()?.byteLength(text) === length) return length;
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    // A pair of surrogates takes four bytes.
    if (unit >= 0x80) length += unit < 0x800 || (unit & 0xf800) === 0xd800 ? 1 : 2;
  }
  return length;
}

/** Decodes UTF-8. Throws a `TypeError` if the bytes are not valid UTF-8. */
export function textOf(bytes: Uint8Array): string {
  return strictDecoder.decode(bytes);
}

/** Decodes UTF-8 for display. Invalid bytes are replaced by U+FFFD. */
export function displayText(bytes: Uint8Array): string {
  // Most texts are short names, for which a call of the decoder would cost the most.
  let bits = bytes.length > HEAP_ARRAY_BYTES ? 0x80 : 0;
  for (let at = 0; bits < 0x80 && at < bytes.length; at += 1) bits |= bytes[at];
  return bits < 0x80 ? charactersOf(bytes) : lenientDecoder.decode(bytes);
}

/**
 * Strings up to this length are built from an array in {@link codes}. Longer ones are built in
 * chunks of `PART_BYTES`.
 */
const SHORT_TEXT_BYTES = 256;
const PART_BYTES = 4096;

/** One reusable array of character codes for each string length. */
const codes = new Array<number[] | null>(SHORT_TEXT_BYTES + 1).fill(null);

/**
 * Returns the string whose character codes are the bytes from `start` up to `end`, which decodes
 * ASCII correctly. The string is built in one step, because the runtime keeps every piece of a
 * string that is built by concatenation.
 */
export function charactersOf(bytes: Uint8Array, start = 0, end: number = bytes.length): string {
  const length = end - start;
  if (length <= SHORT_TEXT_BYTES) {
    const list = codes[length] ??= Array.from({ length }, () => 0);
    for (let at = 0; at < length; at += 1) list[at] = bytes[start + at];
    return String.fromCharCode.apply(null, list);
  }
  let text = "";
  for (let at = start; at < end; at += PART_BYTES) {
    const part = bytes.subarray(at, Math.min(end, at + PART_BYTES));
    // `apply` accepts the typed array directly. Spreading it would be five times slower.
    text += String.fromCharCode.apply(null, part as unknown as number[]);
  }
  return text;
}

/** The size of the slabs from which {@link allocateTemporary} allocates small arrays. */
const SLAB_BYTES = 64 * 1024;
let slab = new Uint8Array(0);
let slabUsed = 0;

/**
 * Returns a zero-filled array for short-lived use. Small arrays are views of a shared slab, because
 * a separate buffer costs several times as much as a view. The slab stays in memory as long as any
 * of its views does.
 */
export function allocateTemporary(length: number): Uint8Array {
  if (length > SLAB_BYTES / 16) return new Uint8Array(length);
  if (length > slab.length - slabUsed) {
    slab = new Uint8Array(SLAB_BYTES);
    slabUsed = 0;
  }
  const start = slabUsed;
  slabUsed += length;
  return slab.subarray(start, slabUsed);
}

/** Returns a copy for short-lived use. See {@link allocateTemporary}. */
export function copyTemporary(bytes: Uint8Array): Uint8Array {
  const copy = allocateTemporary(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Concatenates the parts into one array. */
export function concatBytes(
  parts: readonly Uint8Array[],
  allocate: (length: number) => Uint8Array = (length) => new Uint8Array(length),
): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = allocate(length);
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** Whether two arrays hold the same bytes. */
export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left.length !== right.length) return false;
  for (let at = 0; at < left.length; at += 1) {
    if (left[at] !== right[at]) return false;
  }
  return true;
}

/** Encodes bytes as lower-case hexadecimal text. */
export function hexOf(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += byte.toString(16).padStart(2, "0");
  return text;
}

/** Returns a `DataView` over `bytes`. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Reads a big-endian int32, which must lie within `bytes`. For a few numbers, this is cheaper than
 * creating a `DataView`.
 */
export function int32At(bytes: Uint8Array, at: number): number {
  return bytes[at] << 24 | bytes[at + 1] << 16 | bytes[at + 2] << 8 | bytes[at + 3];
}

/** Like {@link int32At}, for an int16. */
export function int16At(bytes: Uint8Array, at: number): number {
  return bytes[at] << 24 >> 16 | bytes[at + 1];
}

/** Like {@link int32At}, for an int64. A value beyond the safe integers is rounded. */
export function int64At(bytes: Uint8Array, at: number): number {
  return int32At(bytes, at) * 2 ** 32 + (int32At(bytes, at + 4) >>> 0);
}

/** Writes the lowest 32 bits of an integer in big-endian order. See {@link int32At}. */
export function setInt32At(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

/** Writes a safe integer as a big-endian int64. See {@link int32At}. */
export function setInt64At(bytes: Uint8Array, at: number, value: number): void {
  setInt32At(bytes, at, Math.floor(value / 2 ** 32));
  setInt32At(bytes, at + 4, value | 0);
}
