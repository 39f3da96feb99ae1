/** This module simulates the directed links between machines, with their delays and faults. */

import type { Prng } from "../../../base/prng.ts";
import { Counts } from "../counts.ts";

/**
 * The faults of the links. A cut link transports nothing, and a clogged link delivers with a delay.
 */
export class LinkFaults {
  /** The number of losses, duplicates and cuts so far. */
  readonly faultsFired = new Counts();
  private readonly cuts = new Set<string>();
  private readonly clogs = new Map<string, number>();

  /** Blocks the traffic from one machine to another. The opposite direction is not affected. */
  cut(from: string, to: string): void {
    this.cuts.add(linkOf(from, to));
  }

  /** Restores one direction of a cut link. */
  restore(from: string, to: string): void {
    this.cuts.delete(linkOf(from, to));
  }

  /**
   * Cuts both directions between one machine and the others, and returns a function that restores
   * them.
   */
  isolate(name: string, others: readonly string[]): () => void {
    const links = others.flatMap((other) => [linkOf(name, other), linkOf(other, name)]);
    for (const link of links) this.cuts.add(link);
    return () => links.forEach((link) => this.cuts.delete(link));
  }

  /** Delays the traffic from one machine to another by `extraMs`. The value 0 removes the delay. */
  clog(from: string, to: string, extraMs: number): void {
    this.clogs.set(linkOf(from, to), extraMs);
  }

  /** Ends every cut and every clog. */
  heal(): void {
    this.cuts.clear();
    this.clogs.clear();
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.has(linkOf(from, to));
  }

  /** Returns the delay in milliseconds that a clog adds to a link. */
  extraMs(from: string, to: string): number {
    return this.clogs.get(linkOf(from, to)) ?? 0;
  }
}

export interface LinkQuality {
  /** The probability that a TCP segment has to be retransmitted. */
  readonly loss: number;
  /** The minimum and maximum latency of a segment in milliseconds. */
  readonly delayMs: readonly [number, number];
  /** The probability that a read returns only part of the available bytes. */
  readonly shortReadProbability: number;
}

export const goodLinks: LinkQuality = { loss: 0, delayMs: [0.1, 0.3], shortReadProbability: 0 };

export class Links extends LinkFaults {
  private readonly down = new Set<string>();
  private readonly refusals = new Set<string>();

  constructor(private readonly random: Prng, public quality: LinkQuality = goodLinks) {
    super();
  }

  /** Records that a machine has gained or lost power. */
  setPowered(machine: string, up: boolean): void {
    if (up) this.down.delete(machine);
    else this.down.add(machine);
  }

  /**
   * Refuses new connections from one machine to another, as a firewall does, until `heal` or the
   * returned function is called.
   */
  refuse(from: string, to: string): () => void {
    this.refusals.add(linkOf(from, to));
    return () => void this.refusals.delete(linkOf(from, to));
  }

  isRefused(from: string, to: string): boolean {
    return this.refusals.has(linkOf(from, to));
  }

  override heal(): void {
    super.heal();
    this.refusals.clear();
  }

  isUp(machine: string): boolean {
    return !this.down.has(machine);
  }

  /**
   * Returns whether data that is sent now arrives. If a cut blocks the data, the cut is counted.
   */
  isPassable(from: string, to: string): boolean {
    if (this.down.has(from) || this.down.has(to)) return false;
    if (!this.isCut(from, to)) return true;
    this.faultsFired.add("cut");
    return false;
  }

  delayMs(from: string, to: string): number {
    const [low, high] = this.quality.delayMs;
    return low + this.random.next() * (high - low) + this.extraMs(from, to);
  }

  /** Draws the number of times that a segment is lost before it arrives. */
  losses(): number {
    let count = 0;
    while (count < 6 && this.quality.loss > 0 && this.random.chance(this.quality.loss)) count += 1;
    if (count > 0) this.faultsFired.add("loss");
    return count;
  }

  /** Draws whether the current read returns only part of the available bytes. */
  isShortRead(): boolean {
    return this.quality.shortReadProbability > 0 &&
      this.random.chance(this.quality.shortReadProbability);
  }
}

/** Returns the name of a directed link, which also appears in traces. */
export function linkOf(from: string, to: string): string {
  return `${from}>${to}`;
}
