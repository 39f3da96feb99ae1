/**
 * Two uses of SHA-256 (FIPS 180-4) avoid the runtime. A job id fits one block, which is hashed here
 * in a third of the time of a call into the runtime. Every command with a token computes an HMAC in
 * its handshake, and loading `node:crypto` for that would make it a sixth slower.
 */

import { createHash } from "node:crypto";

const BLOCK_BYTES = 64;
/** The padding and the length take at least nine bytes of the last block. */
const ONE_BLOCK_BYTES = 55;

// deno-fmt-ignore
const INITIAL_STATE = new Int32Array([
  0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19,
]);
// deno-fmt-ignore
const ROUND_CONSTANTS = new Int32Array([
  0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
  0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
  0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
  0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
  0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
  0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
  0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
  0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
]);
const words = new Int32Array(64);
const state = new Int32Array(8);

/** Returns the first 16 bytes of the hash. */
export function truncatedSha256(input: Uint8Array): Uint8Array {
  if (input.length <= ONE_BLOCK_BYTES) return digest(input, 16);
  return sha256(input).slice(0, 16);
}

export function sha256(input: Uint8Array): Uint8Array {
  return new Uint8Array(createHash("sha256").update(input).digest());
}

/** Computes HMAC-SHA-256 (RFC 2104). No branch and no index depends on the key's bytes. */
export function hmacSha256(key: Uint8Array, message: Uint8Array): Uint8Array {
  const shortKey = key.length > BLOCK_BYTES ? digest(key) : key;
  const hashWithKey = (mask: number, text: Uint8Array) => {
    const input = new Uint8Array(BLOCK_BYTES + text.length);
    input.set(shortKey);
    for (let at = 0; at < BLOCK_BYTES; at += 1) input[at] ^= mask;
    input.set(text, BLOCK_BYTES);
    return digest(input);
  };
  return hashWithKey(0x5c, hashWithKey(0x36, message));
}

/** Returns the first `bytes` of the hash. The input must be shorter than 512 MiB. */
function digest(input: Uint8Array, bytes = 32): Uint8Array {
  const { length } = input;
  state.set(INITIAL_STATE);
  for (let start = 0; start <= length + 8; start += BLOCK_BYTES) {
    words.fill(0, 0, 16);
    const count = Math.min(length + 1 - start, BLOCK_BYTES);
    for (let at = 0; at < count; at += 1) {
      words[at >> 2] |= (start + at < length ? input[start + at] : 0x80) << 24 - 8 * (at & 3);
    }
    if (length - start <= ONE_BLOCK_BYTES) words[15] = 8 * length;
    compress();
  }
  const hash = new Uint8Array(bytes);
  for (let at = 0; at < bytes; at += 1) hash[at] = state[at >> 2] >>> 24 - 8 * (at & 3);
  return hash;
}

/** Adds the block in the first 16 `words` to the state. */
function compress(): void {
  for (let at = 16; at < 64; at += 1) {
    const x = words[at - 15], y = words[at - 2];
    words[at] = words[at - 16] + (rotate(x, 7) ^ rotate(x, 18) ^ x >>> 3) + words[at - 7] +
      (rotate(y, 17) ^ rotate(y, 19) ^ y >>> 10);
  }
  let a = state[0], b = state[1], c = state[2], d = state[3];
  let e = state[4], f = state[5], g = state[6], h = state[7];
  for (let at = 0; at < 64; at += 1) {
    const sum1 = rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
    const sum0 = rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22);
    const t1 = h + sum1 + (e & f ^ ~e & g) + ROUND_CONSTANTS[at] + words[at] | 0;
    const t2 = sum0 + (a & b ^ a & c ^ b & c) | 0;
    h = g, g = f, f = e, e = d + t1 | 0;
    d = c, c = b, b = a, a = t1 + t2 | 0;
  }
  state[0] += a, state[1] += b, state[2] += c, state[3] += d;
  state[4] += e, state[5] += f, state[6] += g, state[7] += h;
}

function rotate(word: number, bits: number): number {
  return word >>> bits | word << 32 - bits;
}
