/** Faults of directed links: cuts, which carry nothing, and clogs, which deliver late. */

import { Counts } from "./counts.ts";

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

/** Names a directed link, in traces too. */
export function linkOf(from: string, to: string): string {
  return `${from}>${to}`;
}
