/**
 * A clean stop takes checkpoints of the logs that the next start would otherwise replay, and of
 * those without another replica, whose state in memory may be the only intact copy. It spends a bounded
 * time on them, and closing a replica drops its unfinished checkpoint.
 */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import type { Replica } from "../replica.ts";

/** The fraction of the time in which logs are rolled. It delays the transfer of leaderships. */
const PREPARATION_FRACTION = 1 / 4;
/** The fraction of the time after which no log of messages is rolled, because there may be thousands. */
const MESSAGES_FRACTION = 1 / 16;
/** The fraction of the time for which a follower waits for the entries that its checkpoint needs. */
const FOLLOWER_FRACTION = 1 / 2;
const POLL_MS = 2;

export class StopCheckpoints {
  /** The replicas with a checkpoint, in the order in which they write it. */
  private readonly replicas: Replica[] = [];
  /** The logs that can be opened again only if all their present segments are deleted. */
  private readonly damaged: Replica[] = [];
  private readonly startMs: number;

  /**
   * Rolls the logs that hold only a state before those of messages, and the longest first. The states
   * are written during {@link finish}.
   */
  constructor(
    replicas: Iterable<Replica>,
    private readonly clock: Clock,
    private readonly timeoutMs: number,
  ) {
    this.startMs = clock.monotonicMs();
    const logs = [...replicas].map((replica) => ({ replica, bytes: bytesToCover(replica) }))
      .sort((left, right) => right.bytes - left.bytes);
    for (const { replica } of logs) replica.earlyCheckpoints?.stop();
    const due = logs.filter(({ bytes }) => bytes > 0).map(({ replica }) => replica);
    const holdsOnlyState = ({ checkpoints }: Replica) => checkpoints.holdsOnlyState;
    this.roll(due.filter(holdsOnlyState), this.preparationLeftMs);
    const messagesMs = Math.min(MESSAGES_FRACTION * timeoutMs, this.preparationLeftMs);
    this.roll(due.filter((replica) => !holdsOnlyState(replica)), messagesMs);
  }

  private roll(replicas: readonly Replica[], durationMs: number): void {
    const endMs = this.clock.monotonicMs() + durationMs;
    for (const replica of replicas) {
      if (this.clock.monotonicMs() >= endMs) return;
      const { checkpoints, repair, store } = replica;
      if (repair.isOnlyReplica && checkpoints.holdsOnlyState && !store.hasReadableHeaders()) {
        checkpoints.keepsOnlyNewest = () => true;
        this.damaged.push(replica);
      }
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
      const isTrimming = this.damaged.some(({ checkpoints }) => checkpoints.isTrimming);
      if (writing === undefined && !hasWaitingFollower && !isTrimming) return;
      writing?.checkpoints.resumeWriting();
      await sleep(this.clock, POLL_MS);
    }
  }

  private leftMs(fraction: number): number {
    return this.startMs + fraction * this.timeoutMs - this.clock.monotonicMs();
  }
}

/** Returns the size of the log that a checkpoint at the stop would cover, or 0 if none is due. */
function bytesToCover({ earlyCheckpoints, checkpoints, repair, applied }: Replica): number {
  const savedBytes = earlyCheckpoints?.bytesSavedByStop ?? 0;
  // Each start appends a no-op, for which an idle log must not get another segment.
  const isOnlyCopy = repair.isOnlyReplica && applied.lastCommandIndex > checkpoints.newestIndex;
  // An owner that defers checkpoints also takes the last one itself.
  const mayRoll = earlyCheckpoints?.mayRollForStop ??
    (!checkpoints.isPaused && !checkpoints.isShortOfSpace() &&
      checkpoints.isDeferred === undefined);
  return isOnlyCopy && mayRoll ? Math.max(savedBytes, checkpoints.replayedBytes) : savedBytes;
}
