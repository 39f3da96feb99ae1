/**
 * PURE. The last request ids, each at a place of a ring, and found by a hash table of numbers. Every
 * command adds one id and drops one. With a `Map` that is 40 % of a command's time: it looks at
 * other ids to pass them, and these are rarely in the processor's cache.
 *
 * A bucket is one line of that cache. Ids that find theirs full go into a `Map`, so that ids which
 * were chosen to collide cost no more than that.
 */

/** The first word of a bucket counts its ids in the map; each other is 0 or a slot. */
const BUCKET_WORDS = 16;
/** Ids for each bucket before the table grows. */
const MOST_LOAD = 8;
/** A slot is a place plus one, in so many bits, below the high bits of the id's hash. */
const PLACE_BITS = 17;
const PLACE_MASK = (1 << PLACE_BITS) - 1;

/** FNV-1a, stirred: the low bits choose the bucket. */
export function hashOf(id: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < id.length; at += 1) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193);
  return hash ^ hash >>> 15;
}

export class IdRing {
  /** By place: the oldest is at {@link oldest}, later ones follow around the end. */
  readonly ids: string[] = [];
  oldest = 0;
  private readonly hashes: number[] = [];
  private table = new Int32Array(BUCKET_WORDS);
  private readonly crowded = new Map<string, number>();

  /** `capacity`: below 2^17. */
  constructor(private readonly capacity: number) {}

  /** The place of an id; -1 where it is not here. `hash`: its {@link hashOf}. */
  placeOf(id: string, hash: number): number {
    const { table } = this;
    const bucket = this.bucketOf(hash);
    for (let at = bucket + 1; at < bucket + BUCKET_WORDS; at += 1) {
      if (((table[at] ^ hash) & ~PLACE_MASK) !== 0) continue;
      const place = (table[at] & PLACE_MASK) - 1;
      if (place >= 0 && this.ids[place] === id) return place;
    }
    return table[bucket] === 0 ? -1 : this.crowded.get(id) ?? -1;
  }

  /** Adds an id that is not here, and gives its place: in a full ring that of the oldest. */
  add(id: string, hash: number): number {
    let place = this.ids.length;
    if (place === this.capacity) {
      place = this.oldest;
      this.oldest = (place + 1) % this.capacity;
      this.unlink(place);
    } else if (place * BUCKET_WORDS === this.table.length * MOST_LOAD) this.grow();
    this.ids[place] = id;
    this.hashes[place] = hash;
    this.link(place);
    return place;
  }

  private link(place: number): void {
    const { table } = this;
    const hash = this.hashes[place];
    const bucket = this.bucketOf(hash);
    const at = this.find(bucket, 0);
    if (at >= 0) table[at] = slotOf(hash, place);
    else {
      table[bucket] += 1;
      this.crowded.set(this.ids[place], place);
    }
  }

  private unlink(place: number): void {
    const { table } = this;
    const hash = this.hashes[place];
    const bucket = this.bucketOf(hash);
    const at = this.find(bucket, slotOf(hash, place));
    if (at >= 0) table[at] = 0;
    else {
      table[bucket] -= 1;
      this.crowded.delete(this.ids[place]);
    }
  }

  /** Where a bucket has this slot; -1: nowhere. */
  private find(bucket: number, slot: number): number {
    const { table } = this;
    for (let at = bucket + 1; at < bucket + BUCKET_WORDS; at += 1) {
      if (table[at] === slot) return at;
    }
    return -1;
  }

  private grow(): void {
    this.table = new Int32Array(this.table.length * 2);
    this.crowded.clear();
    for (let place = 0; place < this.ids.length; place += 1) this.link(place);
  }

  private bucketOf(hash: number): number {
    return Math.imul(hash, BUCKET_WORDS) & (this.table.length - 1);
  }
}

function slotOf(hash: number, place: number): number {
  return hash & ~PLACE_MASK | place + 1;
}
