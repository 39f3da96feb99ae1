/**
 * PURE. This module selects the partitions for each periodic retention check, called a round here.
 * A partition is "quiescent" if its Raft group is idle. Checking thousands of quiescent partitions
 * would be most of an idle broker's work, so each round takes all active partitions but only a
 * thousand quiescent ones, in rotation. With the maximum number of partitions, a message can
 * therefore outlive its retention time by ten rounds.
 */

/** The fields of a partition that show whether it has been active. */
export interface PartitionActivity {
  readonly replica: {
    readonly quiescent: boolean;
    readonly awakeSinceMs: number;
    readonly lastNoticeMs: number;
  };
}

const QUIESCENT_PER_ROUND = 1_000;

export class MaintenanceRounds {
  /** The time at which the last round began. */
  lastMs = -Infinity;
  private round = 0;
  private version = -1;

  /**
   * Begins a round and returns its partitions. `version` is the version of the replica assignments
   * from the managers. If the version has changed, all partitions are returned, because any of them
   * may have new retention limits.
   */
  next<Partition extends PartitionActivity>(
    partitions: readonly Partition[],
    version: number,
    nowMs: number,
  ): Partition[] {
    const { lastMs } = this;
    const roundsPerCycle = version === this.version
      ? Math.ceil(partitions.length / QUIESCENT_PER_ROUND)
      : 1;
    this.lastMs = nowMs;
    this.round += 1;
    this.version = version;
    return partitions.filter(({ replica }, at) =>
      at % roundsPerCycle === this.round % roundsPerCycle || !replica.quiescent ||
      Math.max(replica.awakeSinceMs, replica.lastNoticeMs) >= lastMs
    );
  }
}
