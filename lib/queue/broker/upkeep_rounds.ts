/**
 * PURE. Which partitions a round of upkeep looks after. Thousands that rest would be most of an idle
 * broker's work, so a round takes a thousand of those, by turns: at the limit of partitions a message
 * may stay ten rounds beyond its retention.
 */

/** The part of a partition that says whether anything has happened in it. */
export interface Restful {
  readonly replica: { readonly quiescent: boolean; readonly awakeSinceMs: number };
}

const RESTING_A_ROUND = 1_000;

export class UpkeepRounds {
  /** When the last round began. */
  lastMs = -Infinity;
  private number = 0;
  private version = -1;

  /** Begins a round. `version`: of the assignments; with another one all may have new limits. */
  next<Partition extends Restful>(
    partitions: readonly Partition[],
    version: number,
    nowMs: number,
  ): Partition[] {
    const { lastMs } = this;
    const turns = version === this.version ? Math.ceil(partitions.length / RESTING_A_ROUND) : 1;
    this.lastMs = nowMs;
    this.number += 1;
    this.version = version;
    return partitions.filter(({ replica }, at) =>
      at % turns === this.number % turns || !replica.quiescent || replica.awakeSinceMs >= lastMs
    );
  }
}
