/**
 * PURE. This module implements the hash set in which the linearizability search remembers what it
 * has visited. Each key is a fixed number of 32-bit words, and keys are numbered in insertion
 * order. The table uses open addressing over typed arrays and needs about 20 bytes per key, whereas
 * a `Map` of strings needs 100 and is limited to 2^24 entries.
 */

import type { MemoryMeter } from "./memory_meter.ts";

const FIRST_CAPACITY = 64;
const BYTES_PER_WORD = 4;

export class KeyTable {
  /** The keys. Key number n begins at index n * words. */
  private keys: Int32Array;
  /**
   * Each slot holds a key number plus one, or 0 if it is free. There are twice as many slots as the
   * capacity.
   */
  private slots: Int32Array;
  private capacity = FIRST_CAPACITY;
  private count = 0;
  private reservedBytes = 0;

  constructor(private readonly wordsPerKey: number, private readonly meter: MemoryMeter) {
    this.reservedBytes = this.bytesFor(FIRST_CAPACITY);
    meter.reserve(this.reservedBytes);
    this.keys = new Int32Array(FIRST_CAPACITY * wordsPerKey);
    this.slots = new Int32Array(FIRST_CAPACITY * 2);
  }

  get size(): number {
    return this.count;
  }

  /**
   * Returns the number of `key`, and inserts the key if it is new. A new key gets the previous
   * value of `size`.
   */
  numberOf(key: Int32Array): number {
    const { wordsPerKey } = this;
    let slot = this.firstSlot(key, 0);
    for (let slotValue = this.slots[slot]; slotValue !== 0; slotValue = this.slots[slot]) {
      if (this.equals(key, (slotValue - 1) * wordsPerKey)) return slotValue - 1;
      slot = (slot + 1) & (this.slots.length - 1);
    }
    if (this.count === this.capacity) {
      this.grow();
      slot = this.freeSlot(key, 0);
    }
    const number = this.count;
    this.keys.set(key, number * wordsPerKey);
    this.count += 1;
    this.slots[slot] = this.count;
    return number;
  }

  /** Releases the memory. The table must not be used afterwards. */
  release(): void {
    this.meter.release(this.reservedBytes);
    this.reservedBytes = 0;
  }

  private bytesFor(capacity: number): number {
    return capacity * (this.wordsPerKey + 2) * BYTES_PER_WORD;
  }

  private grow(): void {
    const capacity = this.capacity * 2;
    const newBytes = this.bytesFor(capacity);
    this.meter.reserve(newBytes);
    const keys = new Int32Array(capacity * this.wordsPerKey);
    keys.set(this.keys);
    this.keys = keys;
    this.slots = new Int32Array(capacity * 2);
    for (let number = 0; number < this.count; number += 1) {
      this.slots[this.freeSlot(keys, number * this.wordsPerKey)] = number + 1;
    }
    this.meter.release(this.reservedBytes);
    this.reservedBytes = newBytes;
    this.capacity = capacity;
  }

  private equals(key: Int32Array, at: number): boolean {
    for (let word = 0; word < this.wordsPerKey; word += 1) {
      if (this.keys[at + word] !== key[word]) return false;
    }
    return true;
  }

  private freeSlot(keys: Int32Array, at: number): number {
    let slot = this.firstSlot(keys, at);
    while (this.slots[slot] !== 0) slot = (slot + 1) & (this.slots.length - 1);
    return slot;
  }

  /** Mixes the words as MurmurHash3 does (Appleby, public domain). */
  private firstSlot(keys: Int32Array, at: number): number {
    let hash = 0;
    for (let word = 0; word < this.wordsPerKey; word += 1) {
      const mixed = Math.imul(keys[at + word], 0xcc9e2d51);
      hash ^= Math.imul((mixed << 15) | (mixed >>> 17), 0x1b873593);
      hash = Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64;
    }
    hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
    return (hash ^ (hash >>> 16)) & (this.slots.length - 1);
  }
}
