/** The directed links between simulated machines: how long they take, and what holds them up. */

import type { Prng } from "../../base/prng.ts";
import { Counts } from "./counts.ts";

/** Cuts, which carry nothing, and clogs, which deliver late. */
export class LinkFaults {
  /** What was lost, repeated and cut so far. */
  readonly faultsFired = new Counts();
  private readonly cuts = new Set<string>();
  private readonly clogs = new Map<string, number>();

  /** Stops what goes from one machine to another; the other direction stays as it is. */
  cut(from: string, to: string): void {
    this.cuts.add(linkOf(from, to));
  }

  /** Ends the cut of one direction. */
  mend(from: string, to: string): void {
    this.cuts.delete(linkOf(from, to));
  }

  /** Cuts both directions between one machine and others; returns what ends that. */
  isolate(name: string, others: readonly string[]): () => void {
    const links = others.flatMap((other) => [linkOf(name, other), linkOf(other, name)]);
    for (const link of links) this.cuts.add(link);
    return () => links.forEach((link) => this.cuts.delete(link));
  }

  /** What goes from one machine to another takes `extraMs` longer; 0 ends that. */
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

  /** Milliseconds that a clog adds to the way from one machine to another. */
  extraMs(from: string, to: string): number {
    return this.clogs.get(linkOf(from, to)) ?? 0;
  }
}

export interface LinkQuality {
  /** Probability that a segment has to be repeated. */
  readonly loss: number;
  /** Shortest and longest time a segment takes, in milliseconds. */
  readonly delayMs: readonly [number, number];
  /** Probability that a read gives less than there is. */
  readonly chop: number;
}

export const goodLinks: LinkQuality = { loss: 0, delayMs: [0.1, 0.3], chop: 0 };

export class Links extends LinkFaults {
  private readonly down = new Set<string>();

  constructor(private readonly random: Prng, public quality: LinkQuality = goodLinks) {
    super();
  }

  /** A machine has power again, or loses it. */
  setUp(machine: string, up: boolean): void {
    if (up) this.down.delete(machine);
    else this.down.add(machine);
  }

  isUp(machine: string): boolean {
    return !this.down.has(machine);
  }

  /** Whether what leaves now arrives; notes a cut that held something up. */
  carries(from: string, to: string): boolean {
    if (this.down.has(from) || this.down.has(to)) return false;
    if (!this.isCut(from, to)) return true;
    this.faultsFired.add("cut");
    return false;
  }

  delayMs(from: string, to: string): number {
    const [low, high] = this.quality.delayMs;
    return low + this.random.next() * (high - low) + this.extraMs(from, to);
  }

  /** How often a segment is lost before it arrives. */
  losses(): number {
    let count = 0;
    while (count < 6 && this.quality.loss > 0 && this.random.chance(this.quality.loss)) count += 1;
    if (count > 0) this.faultsFired.add("loss");
    return count;
  }

  /** Whether the present read gives only a part of what there is. */
  chops(): boolean {
    return this.quality.chop > 0 && this.random.chance(this.quality.chop);
  }
}

/** Names a directed link, in traces too. */
export function linkOf(from: string, to: string): string {
  return `${from}>${to}`;
}
