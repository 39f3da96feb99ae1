/**
 * This module defines the interface through which trilog obtains random numbers. `Prng` implements
 * xoshiro128** (Blackman and Vigna 2018), seeded through splitmix32. It is small and fast, and it
 * gives the same sequence on every machine, which the simulator requires.
 */

/** A source of random numbers. */
export interface Random {
  /** Returns a number in [0, 1). */
  next(): number;
  /** Returns an integer in [0, bound). `bound` must be between 1 and 2^32. */
  below(bound: number): number;
}

/** A generator of pseudorandom numbers. The same seed gives the same sequence on every machine. */
export class Prng implements Random {
  private readonly state = new Uint32Array(4);

  /** `seed` is any integer up to 2^53. Equal seeds give equal sequences. */
  constructor(seed: number) {
    let mixed = (seed >>> 0) ^ Math.imul(Math.floor(seed / 2 ** 32) >>> 0, 0x9e3779b9);
    for (let word = 0; word < 4; word += 1) {
      mixed = (mixed + 0x9e3779b9) >>> 0;
      let z = mixed;
      z = Math.imul(z ^ (z >>> 16), 0x21f0aaad);
      z = Math.imul(z ^ (z >>> 15), 0x735a2d97);
      this.state[word] = (z ^ (z >>> 15)) >>> 0;
    }
  }

  /** Returns 32 random bits. */
  nextUint32(): number {
    const state = this.state;
    const scrambled = Math.imul(rotateLeft(Math.imul(state[1], 5), 7), 9) >>> 0;
    const shifted = state[1] << 9;
    state[2] ^= state[0];
    state[3] ^= state[1];
    state[1] ^= state[2];
    state[0] ^= state[3];
    state[2] ^= shifted;
    state[3] = rotateLeft(state[3], 11);
    return scrambled;
  }

  next(): number {
    return this.nextUint32() / 2 ** 32;
  }

  below(bound: number): number {
    return Math.floor(this.next() * bound);
  }

  /** Returns true with the given probability in [0, 1]. */
  chance(probability: number): boolean {
    return this.next() < probability;
  }

  /** Returns an integer in [low, high], inclusive. */
  between(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** Returns a random element of a non-empty list. */
  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)];
  }

  /** Returns a shuffled copy of the list. */
  shuffled<T>(items: readonly T[]): T[] {
    const result = [...items];
    for (let last = result.length - 1; last > 0; last -= 1) {
      const other = this.below(last + 1);
      [result[last], result[other]] = [result[other], result[last]];
    }
    return result;
  }

  /**
   * Returns an independent generator, so that one component's use of random numbers does not affect
   * another's.
   */
  fork(): Prng {
    return new Prng(this.nextUint32() * 2 ** 20 + (this.nextUint32() >>> 12));
  }
}

function rotateLeft(value: number, count: number): number {
  return ((value << count) | (value >>> (32 - count))) >>> 0;
}
