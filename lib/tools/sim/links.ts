/** The directed links between simulated machines: how long they take, and what holds them up. */

import type { Prng } from "../../base/prng.ts";
import { LinkFaults } from "./link_faults.ts";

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

  constructor(private readonly random: Prng, private quality: LinkQuality = goodLinks) {
    super();
  }

  setQuality(quality: LinkQuality): void {
    this.quality = quality;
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
