/**
 * This module maps each key to its latest offset for log compaction, using 20 bytes per key
 * regardless of key length. Keys are identified by 96 bits of a keyed hash (HalfSipHash-2-4, run
 * twice with different secrets). With three million keys, a collision occurs in fewer than one in
 * 10^15 compactions.
 */

import { assert } from "../../base/assert.ts";

/** A slot has three words for the hash and two for the offset. */
const WORDS = 5;
/** The maximum load factor. Lookups are slow above it. */
const MAX_LOAD_FACTOR = 0.75;
/** This many slots take 80 MiB. The operating system allocates only the pages that are used. */
const MAX_SLOTS = 2 ** 22;

export class KeyMap {
  private readonly slots: number;
  private readonly table: Uint32Array;
  private used = 0;
  private readonly hash = new Uint32Array(4);

  /**
   * `secret` is four random words. `keys` is the expected maximum number of keys, subject to the
   * size limit.
   */
  constructor(private readonly secret: Uint32Array, keys: number) {
    assert(secret.length === 4, "a secret has 128 bits");
    let slots = 64;
    while (slots < MAX_SLOTS && slots * MAX_LOAD_FACTOR < keys) slots *= 2;
    this.slots = slots;
    this.table = new Uint32Array(slots * WORDS);
  }

  /** Whether this many more keys fit. */
  hasCapacityFor(keys: number): boolean {
    return this.used + keys <= this.slots * MAX_LOAD_FACTOR;
  }

  /** Records that `key` was written at `offset`. Offsets must be added in ascending order. */
  set(key: Uint8Array, offset: number): void {
    const { table, hash } = this;
    const at = this.find(key);
    if (table[at + 3] === 0 && table[at + 4] === 0) this.used += 1;
    table[at] = hash[0];
    table[at + 1] = hash[1];
    table[at + 2] = hash[2];
    // The offset is stored plus one, because 0 marks an empty slot.
    table[at + 3] = (offset + 1) / 2 ** 32;
    table[at + 4] = (offset + 1) >>> 0;
  }

  /** Returns the latest offset of `key`, or -1 if there is none. */
  get(key: Uint8Array): number {
    const at = this.find(key);
    return this.table[at + 3] * 2 ** 32 + this.table[at + 4] - 1;
  }

  /** Returns the table position of the key, or of the empty slot for it. */
  private find(key: Uint8Array): number {
    const { table, hash, secret, slots } = this;
    halfSipHash(key, secret[0], secret[1], hash, 0);
    halfSipHash(key, secret[2], secret[3], hash, 2);
    for (let slot = hash[3] & (slots - 1);; slot = (slot + 1) & (slots - 1)) {
      const at = slot * WORDS;
      const isEmpty = table[at + 3] === 0 && table[at + 4] === 0;
      const isSame = table[at] === hash[0] && table[at + 1] === hash[1] &&
        table[at + 2] === hash[2];
      if (isEmpty || isSame) return at;
    }
  }
}

/** Computes the 64-bit HalfSipHash-2-4 of `bytes` and stores it as two words in `into`. */
export function halfSipHash(
  bytes: Uint8Array,
  key0: number,
  key1: number,
  into: Uint32Array,
  at: number,
): void {
  let v0 = key0;
  let v1 = key1 ^ 0xee;
  let v2 = 0x6c796765 ^ key0;
  let v3 = 0x74656462 ^ key1;
  const { length } = bytes;
  const whole = length & ~3;
  const wordRounds = 2 * (whole / 4 + 1);
  let word = 0;
  for (let round = 0; round < wordRounds + 8; round += 1) {
    if (round < wordRounds && round % 2 === 0) {
      const next = round * 2;
      word = next === whole ? length << 24 : 0;
      const byteCount = Math.min(4, length - next);
      for (let byte = 0; byte < byteCount; byte += 1) word |= bytes[next + byte] << (8 * byte);
      v3 ^= word;
    }
    v0 = (v0 + v1) | 0;
    v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0;
    v0 = (v0 << 16) | (v0 >>> 16);
    v2 = (v2 + v3) | 0;
    v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2;
    v0 = (v0 + v3) | 0;
    v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0;
    v2 = (v2 + v1) | 0;
    v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2;
    v2 = (v2 << 16) | (v2 >>> 16);
    if (round < wordRounds && round % 2 === 1) v0 ^= word;
    if (round === wordRounds - 1) v2 ^= 0xee;
    if (round === wordRounds + 3) {
      into[at] = v1 ^ v3;
      v1 ^= 0xdd;
    }
  }
  into[at + 1] = v1 ^ v3;
}
