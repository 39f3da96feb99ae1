/**
 * This module supports searching for records at every position of a buffer in linear time,
 * regardless of its content. Payloads can look like record headers with a large length field, and
 * computing a checksum for each such header would take quadratic time. CRC-32 is linear over GF(2),
 * so the checksum of any range follows from two prefix checksums:
 * `C(a, b) = P(b) xor P(a) * x^(8 (b - a))`, where `P(n)` is the checksum of the first `n` bytes.
 * A single pass stores `P(n)` for every 64th position.
 *
 * Source: M. Adler, zlib `crc32_combine`.
 */

import { crc32 } from "node:zlib";

const POLYNOMIAL = 0xedb88320;
/** The polynomial 1, in the reflected form of CRC-32. */
const ONE = 0x80000000;
const SPACING_BYTES = 64;
const LOW_BITS = 12;

/** Multiplies two polynomials modulo the CRC-32 polynomial. */
function multiply(left: number, right: number): number {
  let product = 0;
  let factor = right;
  for (let remainingBits = left; remainingBits !== 0; remainingBits <<= 1) {
    if (remainingBits < 0) product ^= factor;
    factor = (factor & 1) === 1 ? (factor >>> 1) ^ POLYNOMIAL : factor >>> 1;
  }
  return product;
}

/** Returns the first `count` powers of `base`, starting with exponent 0. */
function powers(base: number, count: number): Int32Array {
  const result = new Int32Array(count);
  result[0] = ONE;
  for (let at = 1; at < count; at += 1) result[at] = multiply(result[at - 1], base);
  return result;
}

/**
 * `x^(8 n)` for `n` below `2 ** LOW_BITS`. It is computed lazily, because most processes never
 * search.
 */
let lowPowers: Int32Array;

export class RecordSearch {
  /** `P(n)` for every 64th `n`, from 0 on. */
  private readonly prefixes: Uint32Array;
  /** `x^(8 n)` for multiples `n` of `2 ** LOW_BITS`. */
  private readonly highPowers: Int32Array;

  constructor(readonly bytes: Uint8Array) {
    this.prefixes = new Uint32Array(Math.floor(bytes.length / SPACING_BYTES) + 1);
    for (let prefixIndex = 1; prefixIndex < this.prefixes.length; prefixIndex += 1) {
      this.prefixes[prefixIndex] = this.prefix(prefixIndex * SPACING_BYTES, prefixIndex - 1);
    }
    lowPowers ??= powers(ONE >>> 8, 2 ** LOW_BITS);
    const step = multiply(lowPowers[2 ** LOW_BITS - 1], lowPowers[1]);
    this.highPowers = powers(step, (bytes.length >>> LOW_BITS) + 1);
  }

  /** Returns the unsigned CRC-32 of the bytes in [from, to), starting from the checksum `seed`. */
  checksum(from: number, to: number, seed: number): number {
    const length = to - from;
    const power = multiply(this.highPowers[length >>> LOW_BITS], lowPowers[length % 2 ** LOW_BITS]);
    return (this.prefix(to) ^ multiply(power, this.prefix(from) ^ seed)) >>> 0;
  }

  /** Computes `P(end)` from the stored prefix checksum with the given index. */
  private prefix(end: number, prefixIndex = Math.floor(end / SPACING_BYTES)): number {
    return crc32(this.bytes.subarray(prefixIndex * SPACING_BYTES, end), this.prefixes[prefixIndex]);
  }
}
