/**
 * PURE. This module tracks the memory that a linearizability check uses, and enforces the memory
 * limit.
 */

/** Thrown when a check exceeds its memory limit. The code that produces the verdict catches it. */
export class OutOfMemory extends Error {
  override readonly name = "OutOfMemory";
}

export class MemoryMeter {
  private used = 0;
  private highest = 0;

  constructor(private readonly limitBytes: number) {}

  /** The largest number of bytes that were reserved at one time. */
  get peakBytes(): number {
    return this.highest;
  }

  /** Reserves memory, or throws {@link OutOfMemory}. */
  reserve(bytes: number): void {
    if (this.used + bytes > this.limitBytes) throw new OutOfMemory();
    this.used += bytes;
    if (this.used > this.highest) this.highest = this.used;
  }

  release(bytes: number): void {
    this.used -= bytes;
  }
}
