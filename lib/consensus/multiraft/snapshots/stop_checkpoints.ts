/**
 * A clean stop takes checkpoints of the logs that the next start would otherwise replay. It spends
 * a bounded time on them, and closing a replica drops its unfinished checkpoint.
 */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import type { Replica } from "../replica.ts";

/** The fraction of the time in which logs are rolled. It delays the transfer of leaderships. */
const PREPARATION_FRACTION = 1 / 4;
/** The fraction of the time for which a follower waits for the entries that its checkpoint needs. */
const FOLLOWER_FRACTION = 1 / 2;
const POLL_MS = 2;

export class StopCheckpoints {
  /** The replicas with a checkpoint, in the order in which they write it. */
  private readonly replicas: Replica[] = [];
  private readonly startMs: number;

  /** Rolls the longest logs first. Their states are written during {@link finish}. */
  constructor(
    replicas: Iterable<Replica>,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {
    this.startMs = clock.monotonicMs();
    const logs = [...replicas].filter(({ earlyCheckpoints }) => earlyCheckpoints !== null)
      .map((replica) => ({ replica, bytes: replica.earlyCheckpoints!.bytesSavedByStop }))
      .sort((left, right) => right.bytes - left.bytes);
    for (const { replica, bytes } of logs) {
      replica.earlyCheckpoints!.stop();
      if (bytes === 0 || this.preparationLeftMs <= 0) continue;
      if (replica.checkpointForStop()) this.replicas.push(replica);
    }
  }

  get isEmpty(): boolean {
    return this.replicas.length === 0;
  }

  /** The time for which the owner may still keep its leaderships for the sake of the checkpoints. */
  get preparationLeftMs(): number {
    return this.leftMs(PREPARATION_FRACTION);
  }

  /** Waits until the leaders have applied the entries before their new segments. */
  async awaitFrozen(): Promise<void> {
    const isWaiting = ({ isLeader, checkpoints }: Replica) => isLeader && checkpoints.awaitsEntries;
    while (this.replicas.some(isWaiting) && this.preparationLeftMs > 0) {
      await sleep(this.clock, POLL_MS);
    }
  }

  /** Writes one checkpoint after the other, so that the deadline cannot interrupt all of them. */
  async finish(): Promise<void> {
    while (this.leftMs(1) > 0) {
      const writing = this.replicas.find(({ checkpoints }) => checkpoints.needsOnlyTheDisk);
      // A leader that is stopping appends nothing that could complete its checkpoint.
      const hasWaitingFollower = this.leftMs(FOLLOWER_FRACTION) > 0 &&
        this.replicas.some(({ isLeader, checkpoints }) => !isLeader && checkpoints.isUnfinished);
      if (writing === undefined && !hasWaitingFollower) return;
      writing?.checkpoints.resumeWriting();
      await sleep(this.clock, POLL_MS);
    }
  }

  private leftMs(fraction: number): number {
    return this.startMs + fraction * this.timeoutMs - this.clock.monotonicMs();
  }
}
