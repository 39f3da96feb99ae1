/**
 * PURE. This module stores the most recent request ids in a ring and indexes them with a hash table
 * of integers. Every command adds one id and evicts one. With a `Map`, that takes 40% of a
 * command's time, because a lookup compares other ids that are rarely in the CPU cache.
 *
 * A bucket is one cache line. An id whose bucket is full goes into an overflow `Map`, so
 * deliberately colliding ids are no slower than a `Map`.
 */

/**
 * The number of 32-bit words in a bucket. The first word counts the bucket's ids that are in the
 * overflow map. Each other word is either 0 or a slot, which refers to one id.
 */
const BUCKET_WORDS = 16;
/** The average number of ids per bucket at which the table grows. */
const MAX_LOAD = 8;
/**
 * A slot holds the ring index plus one in this many low bits, and the high bits of the id's hash
 * above them.
 */
const INDEX_BITS = 17;
const INDEX_MASK = (1 << INDEX_BITS) - 1;

/** Computes FNV-1a and mixes the high bits into the low bits, which select the bucket. */
export function hashOf(id: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < id.length; at += 1) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193);
  return hash ^ hash >>> 15;
}

export class IdRing {
  /** The ids by ring index. The oldest is at {@link oldest}, and later ones wrap around. */
  readonly ids: string[] = [];
  oldest = 0;
  private readonly hashes: number[] = [];
  private table = new Int32Array(BUCKET_WORDS);
  private readonly overflow = new Map<string, number>();

  /** `capacity` must be below 2^17. */
  constructor(private readonly capacity: number) {}

  /** Returns the ring index of an id, or -1 if it is absent. `hash` is its {@link hashOf}. */
  indexOf(id: string, hash: number): number {
    const { table } = this;
    const bucket = this.bucketOf(hash);
    for (let at = bucket + 1; at < bucket + BUCKET_WORDS; at += 1) {
      if (((table[at] ^ hash) & ~INDEX_MASK) !== 0) continue;
      const index = (table[at] & INDEX_MASK) - 1;
      if (index >= 0 && this.ids[index] === id) return index;
    }
    return table[bucket] === 0 ? -1 : this.overflow.get(id) ?? -1;
  }

  /**
   * Adds a new id and returns its ring index. If the ring is full, the id replaces the oldest one.
   */
  add(id: string, hash: number): number {
    let index = this.ids.length;
    if (index === this.capacity) {
      index = this.oldest;
      this.oldest = (index + 1) % this.capacity;
      this.unlink(index);
    } else if (index * BUCKET_WORDS === this.table.length * MAX_LOAD) this.grow();
    this.ids[index] = id;
    this.hashes[index] = hash;
    this.link(index);
    return index;
  }

  private link(index: number): void {
    const { table } = this;
    const hash = this.hashes[index];
    const bucket = this.bucketOf(hash);
    const at = this.find(bucket, 0);
    if (at >= 0) table[at] = slotOf(hash, index);
    else {
      table[bucket] += 1;
      this.overflow.set(this.ids[index], index);
    }
  }

  private unlink(index: number): void {
    const { table } = this;
    const hash = this.hashes[index];
    const bucket = this.bucketOf(hash);
    const at = this.find(bucket, slotOf(hash, index));
    if (at >= 0) table[at] = 0;
    else {
      table[bucket] -= 1;
      this.overflow.delete(this.ids[index]);
    }
  }

  /** Returns the table index of `slot` in a bucket, or -1 if it is absent. */
  private find(bucket: number, slot: number): number {
    const { table } = this;
    for (let at = bucket + 1; at < bucket + BUCKET_WORDS; at += 1) {
      if (table[at] === slot) return at;
    }
    return -1;
  }

  private grow(): void {
    this.table = new Int32Array(this.table.length * 2);
    this.overflow.clear();
    for (let index = 0; index < this.ids.length; index += 1) this.link(index);
  }

  private bucketOf(hash: number): number {
    return Math.imul(hash, BUCKET_WORDS) & (this.table.length - 1);
  }
}

function slotOf(hash: number, index: number): number {
  return hash & ~INDEX_MASK | index + 1;
}
