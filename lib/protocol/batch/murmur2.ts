/**
 * This module implements Kafka's default partitioner, so that all producers send equal keys to the
 * same partition.
 */

import { assert } from "../../base/assert.ts";

const SEED = 0x9747b28c;
const MIX = 0x5bd1e995;

/** Computes MurmurHash2 (Appleby) with Kafka's seed, as a signed 32-bit number like Kafka does. */
export function murmur2(bytes: Uint8Array): number {
  const length = bytes.length;
  const wordsEnd = length & ~3;
  let hash = SEED ^ length;
  for (let at = 0; at < wordsEnd; at += 4) {
    let word = bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24);
    word = Math.imul(word, MIX);
    word ^= word >>> 24;
    hash = Math.imul(hash, MIX) ^ Math.imul(word, MIX);
  }
  if (wordsEnd < length) {
    for (let at = length - 1; at >= wordsEnd; at -= 1) hash ^= bytes[at] << (8 * (at - wordsEnd));
    hash = Math.imul(hash, MIX);
  }
  hash ^= hash >>> 13;
  hash = Math.imul(hash, MIX);
  return hash ^ (hash >>> 15);
}

/** Returns the partition in [0, `partitions`) that Kafka's clients choose for a key. */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  assert(Number.isInteger(partitions) && partitions > 0, "a topic has at least one partition");
  return (murmur2(key) & 0x7fffffff) % partitions;
}
