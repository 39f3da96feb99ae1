/**
 * This module computes CRC-32C (Castagnoli polynomial, reflected 0x82f63b78), the checksum of
 * record batches. The runtime has no native implementation, so it uses lookup tables to process
 * sixteen bytes per step ("slicing", Kounavis and Berry 2005). Servers shorten long inputs first
 * (crc32c_fold.ts). The client library does not, so that it needs no WebAssembly.
 */

const SLICES = 16;
const POLYNOMIAL = 0x82f63b78;

/** Up to this length, creating a `DataView` takes longer than it saves. */
const SHORT_BYTES = 256;
/** Below this length, folding takes longer than it saves. */
export const MIN_FOLDED_BYTES = 12 * 1024;

/**
 * Returns fewer bytes that lead the CRC's register from 0 to the value to which the input leads it
 * from -1, or null if it cannot. Both lengths are multiples of sixteen. The result is valid until the
 * next call.
 */
export type Fold = (bytes: Uint8Array, from: number, to: number) => Uint8Array | null;

let fold: Fold | null = null;

/** Sets how this process shortens long inputs. The checksums do not depend on it. */
export function setCrc32cFold(newFold: Fold | null): void {
  fold = newFold;
}

/**
 * Sixteen tables of 256 entries. Table k is used for a byte that is followed by k further bytes.
 */
const table = buildTable();

function buildTable(): Int32Array {
  const built = new Int32Array(SLICES * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit += 1) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    built[byte] = crc;
  }
  for (let at = 256; at < built.length; at += 1) {
    const previous = built[at - 256];
    built[at] = (previous >>> 8) ^ built[previous & 0xff];
  }
  return built;
}

/** Returns the CRC-32C of `bytes` from `from` up to `to`, as a number in [0, 2^32). */
export function crc32c(bytes: Uint8Array, from = 0, to: number = bytes.length): number {
  if (to - from <= SHORT_BYTES) return ~byFour(-1, bytes, from, to) >>> 0;
  const stepsEnd = to - (to - from) % SLICES;
  const folded = fold === null || to - from < MIN_FOLDED_BYTES ? null : fold(bytes, from, stepsEnd);
  const crc = folded === null
    ? bySixteen(-1, bytes, from, stepsEnd)
    : bySixteen(0, folded, 0, folded.length);
  return ~byFour(crc, bytes, stepsEnd, to) >>> 0;
}

/**
 * No code may follow the loop. V8 optimizes the function during the first run of the loop, and
 * would deoptimize it on every call when it reached code that had not run yet.
 */
function bySixteen(initial: number, bytes: Uint8Array, from: number, to: number): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const t = table;
  let crc = initial | 0;
  for (let at = from; at < to; at += SLICES) {
    const a = view.getInt32(at, true) ^ crc;
    const b = view.getInt32(at + 4, true);
    const c = view.getInt32(at + 8, true);
    const d = view.getInt32(at + 12, true);
    crc = t[3840 + (a & 0xff)] ^ t[3584 + ((a >>> 8) & 0xff)] ^
      t[3328 + ((a >>> 16) & 0xff)] ^ t[3072 + (a >>> 24)] ^
      t[2816 + (b & 0xff)] ^ t[2560 + ((b >>> 8) & 0xff)] ^
      t[2304 + ((b >>> 16) & 0xff)] ^ t[2048 + (b >>> 24)] ^
      t[1792 + (c & 0xff)] ^ t[1536 + ((c >>> 8) & 0xff)] ^
      t[1280 + ((c >>> 16) & 0xff)] ^ t[1024 + (c >>> 24)] ^
      t[768 + (d & 0xff)] ^ t[512 + ((d >>> 8) & 0xff)] ^
      t[256 + ((d >>> 16) & 0xff)] ^ t[d >>> 24];
  }
  return crc;
}

function byFour(crc: number, bytes: Uint8Array, from: number, to: number): number {
  const t = table;
  let at = from;
  for (; at + 4 <= to; at += 4) {
    crc = t[768 + ((crc ^ bytes[at]) & 0xff)] ^ t[512 + (((crc >>> 8) ^ bytes[at + 1]) & 0xff)] ^
      t[256 + (((crc >>> 16) ^ bytes[at + 2]) & 0xff)] ^ t[(crc >>> 24) ^ bytes[at + 3]];
  }
  for (; at < to; at += 1) crc = (crc >>> 8) ^ t[(crc ^ bytes[at]) & 0xff];
  return crc;
}
