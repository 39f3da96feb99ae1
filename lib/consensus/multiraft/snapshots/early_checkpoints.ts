/**
 * A log that holds only the history of a state is rolled long before its segment is full, and gets
 * a checkpoint there, so that a start replays little and old segments are deleted early. See
 * "Early checkpoints" in ../DESIGN.md.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Clock, Timer } from "../../../base/time/clock.ts";
import type { Index, RaftStatus } from "../../raft/types.ts";
import type { LogStore } from "../../storage/store.ts";
import type { Checkpoints, IsComplete } from "./checkpoints.ts";
import type { MaintenancePacer } from "./maintenance_pacer.ts";

export interface EarlyCheckpointPolicy {
  /** The log since the last checkpoint may grow to this size, however small the state is. */
  readonly minLogBytes: number;
  /** Returns a cheap measure of the state's size, in any unit. It shows when the state has shrunk. */
  readonly stateSize?: () => number;
  /** Is called when a state is frozen, also for a checkpoint that is not early. */
  readonly onFrozen?: () => void;
  /** See `CheckpointOptions.watchOmitted`. */
  readonly watchOmitted?: () => IsComplete;
}

export interface EarlyCheckpointOptions extends EarlyCheckpointPolicy {
  readonly store: LogStore;
  readonly checkpoints: Checkpoints;
  readonly clock: Clock;
  readonly pacer: MaintenancePacer;
  readonly appliedIndex: () => Index;
  readonly status: () => Pick<RaftStatus, "progress">;
  /** Returns whether every entry that the replica has received is in the log's files. */
  readonly isWritten: () => boolean;
  /** Returns whether the syncs of a roll would block the process for long enough to lose a leader. */
  readonly risksElections: () => boolean;
  /** Returns whether a leader may have to read the entries that followed a jump of the clocks. */
  readonly hasBackdatedEntries: () => boolean;
  readonly onFailed: (error: unknown) => void;
}

/** A stop takes a checkpoint of a log above this fraction of `minLogBytes`. */
const STOP_FRACTION = 1 / 16;
/** Replaying a log below this fraction of its checkpoint adds little to loading that checkpoint. */
const STOP_STATE_FRACTION = 1 / 32;
/** A checkpoint is replaced once the state has shrunk to this fraction of what it holds. */
const SHRUNK_FRACTION = 1 / 4;
/** The interval at which a postponed checkpoint is considered again, and the state is measured. */
const RETRY_MS = 1_000;
/** A follower that has not responded for this long is not catching up. */
const SILENCE_MS = 3_000;

export class EarlyCheckpoints {
  /** The measure of the state in the newest checkpoint, and in the one that is being written. */
  private storedSize = 0;
  private frozenSize = 0;
  /** Whether the log before the newest checkpoint is much longer than this policy makes it. */
  private keepsLongLog = false;
  /** Whether a roll waits for its sync, for the pacer or for a retry. */
  private isScheduled = false;
  private retryTimer: Timer | null = null;
  private measureTimer: Timer | null = null;
  /** Whether the state had shrunk when it was last measured. */
  private isOversized = false;
  private hasChecked = false;
  private isStopped = false;

  constructor(private readonly options: EarlyCheckpointOptions) {
    this.onRestored();
  }

  /** The size of the log beyond the newest checkpoint at which the next one is due. */
  get thresholdBytes(): number {
    return Math.max(this.options.minLogBytes, this.options.checkpoints.newestBytes);
  }

  onRestored(): void {
    this.storedSize = this.options.stateSize?.() ?? 0;
    this.isOversized = false;
    this.measureKeptLog();
  }

  onFrozen(): void {
    this.frozenSize = this.options.stateSize?.() ?? 0;
    this.options.onFrozen?.();
  }

  onStored(): void {
    this.storedSize = this.frozenSize;
    this.isOversized = false;
    this.measureKeptLog();
    this.check();
  }

  /** Schedules a roll and a checkpoint if they are due. Call it when entries have been applied. */
  check(): void {
    const { checkpoints, clock } = this.options;
    if (this.isStopped) return;
    // The previous process may have ended before a quorum confirmed its last checkpoint.
    if (!this.hasChecked) checkpoints.resumeTrimToPrevious();
    this.hasChecked = true;
    // Measuring visits every queue, which would be too slow for each entry.
    if (this.mayShrink) this.measureTimer ??= clock.after(RETRY_MS, () => this.measureState());
    this.scheduleIfDue();
  }

  private measureState(): void {
    this.measureTimer = null;
    this.isOversized = this.hasShrunk();
    this.scheduleIfDue();
  }

  private scheduleIfDue(): void {
    const { store, pacer } = this.options;
    if (this.isScheduled || !this.isDue()) return;
    if (this.isPostponed()) return this.retryLater();
    this.isScheduled = true;
    void store.prepareRoll().catch(ignoreBecause("the log reports it at its next sync"))
      .then(() => this.isStopped || pacer.enqueue(this.roll));
  }

  /** Whether a stop can start a checkpoint without harm. */
  get mayRollForStop(): boolean {
    return this.mayRoll() && !this.options.hasBackdatedEntries();
  }

  /** The bytes that a checkpoint at a stop would save the next start, or 0 if it is not worth it. */
  get bytesSavedByStop(): number {
    const { checkpoints, minLogBytes } = this.options;
    if (!this.mayRollForStop) return 0;
    const bytes = checkpoints.replayedBytes + (this.hasShrunk() ? checkpoints.newestBytes : 0);
    const minBytes = Math.max(
      STOP_FRACTION * minLogBytes,
      STOP_STATE_FRACTION * checkpoints.newestBytes,
    );
    return bytes > minBytes ? bytes : 0;
  }

  /** Schedules no further roll. */
  stop(): void {
    this.isStopped = true;
    this.retryTimer?.cancel();
    this.measureTimer?.cancel();
    this.options.pacer.cancel(this.roll);
  }

  private isDue(): boolean {
    const { checkpoints, appliedIndex } = this.options;
    if (this.isStopped || checkpoints.isUnfinished) return false;
    if (appliedIndex() <= checkpoints.newestIndex) return false;
    return checkpoints.replayedBytes > this.thresholdBytes || this.keepsLongLog || this.isOversized;
  }

  private get mayShrink(): boolean {
    const { checkpoints, minLogBytes } = this.options;
    return this.storedSize > 0 && checkpoints.newestBytes > STOP_FRACTION * minLogBytes;
  }

  private hasShrunk(): boolean {
    return this.mayShrink && this.options.stateSize!() < SHRUNK_FRACTION * this.storedSize;
  }

  private mayRoll(): boolean {
    const { checkpoints, isWritten, risksElections } = this.options;
    if (risksElections()) return false;
    return isWritten() && !checkpoints.isPaused && !checkpoints.keepsOnlyNewest();
  }

  private isPostponed(): boolean {
    return !this.mayRoll() || this.options.hasBackdatedEntries() || this.hasFollowerCatchingUp();
  }

  /** The next trim would delete the entries that such a follower is receiving. */
  private hasFollowerCatchingUp(): boolean {
    const { checkpoints, clock, status } = this.options;
    const heardAfterMs = clock.monotonicMs() - SILENCE_MS;
    return status().progress.some(({ match, lastHeardMs }) =>
      match < checkpoints.newestIndex && lastHeardMs !== null && lastHeardMs > heardAfterMs
    );
  }

  /** Only a further checkpoint deletes the log between the two newest ones. */
  private measureKeptLog(): void {
    const { store, checkpoints } = this.options;
    const previousIndex = checkpoints.previous()?.last.index ?? 0;
    const keptBytes = store.segmentStarts()
      .filter(({ first }) => first > previousIndex && first <= checkpoints.newestIndex)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    this.keepsLongLog = keptBytes > 2 * this.thresholdBytes;
  }

  private readonly roll = (): void => {
    const { checkpoints, onFailed } = this.options;
    this.isScheduled = false;
    try {
      if (!this.isDue()) return;
      if (this.isPostponed() || !checkpoints.rollForCheckpoint()) this.retryLater();
    } catch (thrown) {
      onFailed(thrown);
    }
  };

  private retryLater(): void {
    this.isScheduled = true;
    this.retryTimer = this.options.clock.after(RETRY_MS, () => {
      this.isScheduled = false;
      this.scheduleIfDue();
    });
  }
}
