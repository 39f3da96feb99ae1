/**
 * This module computes a running hash over all events of a simulation. Two runs of one seed must
 * end with the same hash. The first difference between two runs shows where nondeterminism entered.
 */

/**
 * A hash with two independent 32-bit lanes: FNV-1a, and a multiplicative hash with a final
 * avalanche.
 */
export class TraceHash {
  private first = 0x811c9dc5;
  private second = 0x9e3779b9;

  /** Adds a number with a precision of 1/1000, such as a time in milliseconds. */
  number(value: number): void {
    const scaled = Math.round(value * 1000);
    this.word(scaled | 0);
    this.word(Math.floor(scaled / 2 ** 32) | 0);
  }

  text(value: string): void {
    // The lanes are kept in local variables, because writing the fields for every character takes
    // twice as long.
    let { first, second } = this;
    for (let at = 0; at < value.length; at += 1) {
      const code = value.charCodeAt(at);
      first = firstLane(first, code);
      second = secondLane(second, code);
    }
    this.first = first;
    this.second = second;
    this.word(value.length);
  }

  bytes(value: Uint8Array): void {
    let { first, second } = this;
    for (let at = 0; at < value.length; at += 1) {
      first = firstLane(first, value[at]);
      second = secondLane(second, value[at]);
    }
    this.first = first;
    this.second = second;
    this.word(value.length);
  }

  /** Returns the hash so far as 16 hexadecimal digits. More input may be added afterwards. */
  digest(): string {
    return hexWord(avalanche(this.first)) + hexWord(avalanche(this.second));
  }

  private word(value: number): void {
    this.first = firstLane(this.first, value);
    this.second = secondLane(this.second, value);
  }
}

function firstLane(lane: number, value: number): number {
  return Math.imul(lane ^ value, 0x01000193);
}

function secondLane(lane: number, value: number): number {
  const mixed = Math.imul(lane ^ value, 0x85ebca6b);
  return (mixed << 13) | (mixed >>> 19);
}

/** Applies the finaliser of MurmurHash3, in which every input bit affects every output bit. */
function avalanche(value: number): number {
  let mixed = value;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

function hexWord(value: number): string {
  return value.toString(16).padStart(8, "0");
}
