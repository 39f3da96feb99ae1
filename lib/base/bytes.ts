/** Small helpers over `Uint8Array`; none of them keeps a reference to its input. */

export const EMPTY_BYTES: Uint8Array = new Uint8Array(0);

const encoder = new TextEncoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lenientDecoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** UTF-8 bytes of a string. */
export function utf8(text: string): Uint8Array {
  return encoder.encode(text);
}

/** The text of UTF-8 bytes; throws a `TypeError` on bytes that are not UTF-8. */
export function textOf(bytes: Uint8Array): string {
  return strictDecoder.decode(bytes);
}

/** The text of bytes for people to read: what is not UTF-8 shows as U+FFFD. */
export function displayText(bytes: Uint8Array): string {
  return lenientDecoder.decode(bytes);
}

/** Longest text that is made from one of {@link codes}, and the largest part of a longer one. */
const SHORT_TEXT_BYTES = 256;
const PART_BYTES = 4096;

/** A list for each length, which is filled anew each time. */
const codes = new Array<number[] | null>(SHORT_TEXT_BYTES + 1).fill(null);

/**
 * The characters whose codes are the bytes from `start` up to `end`: text where all are ASCII. Made
 * in one piece, since the runtime keeps every part of a string that grows.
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
    // `apply` takes bytes as they are; spreading them would cost five times as much.
    text += String.fromCharCode.apply(null, part as unknown as number[]);
  }
  return text;
}

/** Small results of {@link newBytesBriefly} share buffers of this size. */
const SLAB_BYTES = 64 * 1024;
let slab = new Uint8Array(0);
let slabUsed = 0;

/**
 * Zeros for callers that soon drop them. Small arrays share a buffer, which lives as long as any of
 * them: a buffer of its own costs several times as much as a view.
 */
export function newBytesBriefly(length: number): Uint8Array {
  if (length > SLAB_BYTES / 16) return new Uint8Array(length);
  if (length > slab.length - slabUsed) {
    slab = new Uint8Array(SLAB_BYTES);
    slabUsed = 0;
  }
  const start = slabUsed;
  slabUsed += length;
  return slab.subarray(start, slabUsed);
}

/** A copy for callers that soon drop it; see {@link newBytesBriefly}. */
export function copyBriefly(bytes: Uint8Array): Uint8Array {
  const copy = newBytesBriefly(bytes.length);
  copy.set(bytes);
  return copy;
}

/** One array holding all parts in order. */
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

/** Lower-case hexadecimal text of bytes. */
export function hexOf(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += byte.toString(16).padStart(2, "0");
  return text;
}

/** A view for reading and writing numbers in `bytes`. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
