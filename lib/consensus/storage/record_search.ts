/**
 * Looks for records at every position of some bytes, in time linear in their number whatever they
 * hold. Payloads may be shaped like record headers that claim long payloads; a checksum computed
 * over each claim would be quadratic. CRC-32 is linear over GF(2), so the checksum of any stretch
 * follows from two others: `C(a, b) = P(b) xor P(a) * x^(8 (b - a))`, where `P(n)` is the checksum
 * of the first `n` bytes. One pass keeps that of every 64th position.
 *
 * Source: M. Adler, zlib `crc32_combine`.
 */

import { crc32 } from "node:zlib";

const POLYNOMIAL = 0xedb88320;
/** The polynomial 1, in the reflected form of CRC-32. */
const ONE = 0x80000000;
const SPACING_BYTES = 64;
const LOW_BITS = 12;

/** Product of two polynomials modulo that of CRC-32. */
function multiply(left: number, right: number): number {
  let product = 0;
  let factor = right;
  for (let rest = left; rest !== 0; rest <<= 1) {
    if (rest < 0) product ^= factor;
    factor = (factor & 1) === 1 ? (factor >>> 1) ^ POLYNOMIAL : factor >>> 1;
  }
  return product;
}

/** `count` powers of `base`, from its zeroth on. */
function powers(base: number, count: number): Int32Array {
  const result = new Int32Array(count);
  result[0] = ONE;
  for (let at = 1; at < count; at += 1) result[at] = multiply(result[at - 1], base);
  return result;
}

/** `x^(8 n)` for `n` below `2 ** LOW_BITS`; made for the first search, as most processes make none. */
let lowPowers: Int32Array;

export class RecordSearch {
  /** `P(n)` for every 64th `n`, from 0 on. */
  private readonly prefixes: Uint32Array;
  /** `x^(8 n)` for multiples `n` of `2 ** LOW_BITS`. */
  private readonly highPowers: Int32Array;

  constructor(readonly bytes: Uint8Array) {
    this.prefixes = new Uint32Array(Math.floor(bytes.length / SPACING_BYTES) + 1);
    for (let slot = 1; slot < this.prefixes.length; slot += 1) {
      this.prefixes[slot] = this.prefix(slot * SPACING_BYTES, slot - 1);
    }
    lowPowers ??= powers(ONE >>> 8, 2 ** LOW_BITS);
    const step = multiply(lowPowers[2 ** LOW_BITS - 1], lowPowers[1]);
    this.highPowers = powers(step, (bytes.length >>> LOW_BITS) + 1);
  }

  /** CRC-32 of the bytes in [from, to), going on from the checksum `seed`, as an unsigned number. */
  checksum(from: number, to: number, seed: number): number {
    const length = to - from;
    const power = multiply(this.highPowers[length >>> LOW_BITS], lowPowers[length % 2 ** LOW_BITS]);
    return (this.prefix(to) ^ multiply(power, this.prefix(from) ^ seed)) >>> 0;
  }

  /** `P(end)`, from the one that is kept in `slot`. */
  private prefix(end: number, slot = Math.floor(end / SPACING_BYTES)): number {
    return crc32(this.bytes.subarray(slot * SPACING_BYTES, end), this.prefixes[slot]);
  }
}
