/**
 * This module writes, restores and trims checkpoints. A checkpoint is the state of the state
 * machine just before the first entry of a log segment. Checkpoints shorten a restart, serve as the
 * snapshot for a follower that has fallen behind the start of the log, and allow whole segments to
 * be deleted ("trimming").
 *
 * A checkpoint is due at the start of a segment when the log since the previous checkpoint is large
 * relative to the state. This keeps the work and space for checkpoints proportional to the log. A
 * checkpoint is written in slices from a frozen state while commands continue to be applied. Older
 * checkpoints and log segments are deleted only after the new one is durable and has been read
 * back. `early_checkpoints.ts` starts segments before they are full.
 *
 * A crash or a full disk is handled as follows:
 * - Crash while a checkpoint is written: The temporary file is removed, and the older checkpoints
 *   remain valid.
 * - Crash while a snapshot is received: The temporary file is removed, and the transfer restarts.
 * - Crash after a snapshot is stored but before the log adopts it: The old log remains valid, and
 *   the snapshot is removed.
 * - Crash after the log adopts a snapshot: The snapshot is the base, and older checkpoints are
 *   removed.
 * - No space to begin, write or store a snapshot: The partial file is deleted, and offers are
 *   refused for 3 s.
 * - No space to adopt a snapshot: The adoption and all later writes wait (see write_queue.ts).
 * - A file does not read back as written: The file is deleted, and all older files are kept.
 * - Crash during a trim: Either the old or the new base is valid, and leftover files are removed.
 * - A newly recorded base is corrupted before the next sync: The replica is rebuilt, because either
 *   base may be the valid one after a crash.
 * - No space for a checkpoint or a trim: It is skipped, and the next one tries again.
 * - A library user's machine fails to give its state: The checkpoint is skipped in the same way.
 */

import { assert } from "../../../base/assert.ts";
import { type Clock, type Timer, yieldToEventLoop } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { levelOf } from "../../../base/levels.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import type { Index, LogId, SnapshotMeta } from "../../raft/types.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import {
  causeOfRefusal,
  FileInUseError,
  isDiskFull,
  tryWrite,
  unlessFull,
  unlessInUse,
} from "../../storage/disks/disk.ts";
import { sameId } from "../../storage/snapshots/snapshot_format.ts";
import type { LogStore } from "../../storage/store.ts";
import type { MaintenancePacer } from "./maintenance_pacer.ts";
import { SnapshotTask } from "./snapshot_task.ts";
import type { HistoryMoves, StateHistory, StateMachine } from "../state_machine.ts";
import { frozenState, restoreState } from "./state_stream.ts";
import { HistoryKeeper } from "./history_keeper.ts";

/**
 * The policy for trimming the log. With `previous`, storing a checkpoint deletes the log before the
 * previous checkpoint, so a follower that lags by less than a segment never needs a snapshot. With
 * `manual`, only `trimTo` deletes anything. The queue uses `manual` for retention.
 */
export type Compaction = "previous" | "manual";

/** Returns whether a frozen state omits nothing that is still needed at the log's latest time. */
export type IsComplete = (logTimeMs: number) => boolean;

export interface CheckpointOptions {
  readonly store: LogStore;
  readonly compaction: Compaction;
  readonly clock: Clock;
  readonly pacer: MaintenancePacer;
  readonly logger: Logger;
  /** The number of bytes of state that are written at a time. */
  readonly sliceBytes: number;
  /**
   * Returns the last index up to which this replica's checkpoints are known to be correct
   * ("confirmed", see divergence.ts). If the result is below `requiredIndex`, the owner must call
   * {@link Checkpoints.onConfirmed} once the confirmed index has reached `requiredIndex`.
   */
  readonly confirmedUpTo: (requiredIndex: Index) => Index;
  readonly history: StateHistory | undefined;
  /** Returns the feature level as of the last applied entry. */
  readonly level: () => number;
  /** Called when a checkpoint may have become due although no entry was applied. */
  readonly onDue: () => void;
  /**
   * Is called when a state is frozen, if snapshots omit something that a replay would rebuild. The
   * checkpoint waits until it is complete, unless a full segment or a full disk has made it due.
   */
  readonly watchOmitted?: (() => IsComplete) | undefined;
  readonly onFrozen: () => void;
  readonly onStored: () => void;
  /** Called when the log has a new base. */
  readonly onTrimmed: (base: SnapshotMeta) => void;
  /** Called when the disk has failed. */
  readonly onFailed: (error: unknown) => void;
}

/**
 * A new checkpoint is due once the log since the last checkpoint has reached this multiple of that
 * checkpoint's size. With `previous`, this limits checkpoint writes to two bytes per byte of log.
 * With `manual`, checkpoints are kept as long as their log and take at most an eighth of its space.
 */
const MIN_LOG_TO_STATE_RATIO: Readonly<Record<Compaction, number>> = { previous: 0.5, manual: 8 };

/** The approximate size of the state that one step of `StateMachine.preload` reads. */
const STEP_BYTES = 64 * 1024;

/** The limits on the number and the total size of the frozen states that wait to be written. */
const MAX_WAITING = 16;
const MAX_WAITING_BYTES = 16 * 1024 * 1024;

/** The bounds of the pause after a failed checkpoint, which doubles with each failure. */
const MIN_PAUSE_MS = 5_000;
const MAX_PAUSE_MS = 60 * 60_000;

/** The interval at which a trim retries a file in use. Each refusal blocks the process. */
const TRIM_RETRY_MS = 60_000;

interface PreloadedState {
  readonly last: LogId;
  readonly bytes: number;
  /** Replaces the state machine's state with this one. */
  readonly install: () => void;
}

export class Checkpoints {
  /**
   * A checkpoint is also due at the start of a segment if the last checkpoint is this old, so that
   * a slowly growing log can be trimmed by age. The value 0 disables this rule.
   */
  maxIntervalMs = 0;
  /** Returns whether `previous` compaction should trim to the newest checkpoint, to save space. */
  keepsOnlyNewest: () => boolean = () => false;
  /** Returns whether checkpoints should be frequent, because only a trim can free disk space. */
  isShortOfSpace: () => boolean = () => false;
  /** Is called when a state is frozen. Its checkpoint is stored once the promise, which never rejects, has resolved. */
  beforeStore: (() => Promise<void>) | undefined;
  /**
   * Is asked when a checkpoint is due after the entry `index`. If it returns true, the owner begins that
   * checkpoint later with `Replica.checkpointNow`.
   */
  isDeferred: ((index: Index) => boolean) | undefined;
  /** The number of checkpoints that were skipped because of an error, and the last such error. */
  failures: { readonly count: number; readonly last: TrilogError | null } = {
    count: 0,
    last: null,
  };
  private lacksCheckpoint = false;
  /** The end and the length of the pause after a checkpoint that could not be written. */
  private pause = { endMs: -Infinity, lengthMs: 0 };
  private readonly store: LogStore;
  private readonly logger: Logger;
  /**
   * The first index of the newest known segment, used to detect a segment roll in constant time.
   */
  private newestStart: Index;
  /** The first indexes of segments whose preceding entries are not all applied yet. */
  private dueSegmentStarts: Index[] = [];
  /** The base that is durably recorded in the log. */
  private durableBase: LogId | null;
  /**
   * The base last written to the log. It differs from `durableBase` until a trim has been synced.
   */
  private recordedBase: LogId | null;
  /** The index and size of the newest checkpoint. */
  private last = { index: 0, bytes: 0 };
  /** The checkpoint that is being written. */
  private task: SnapshotTask | null = null;
  /** The checkpoints that wait for the pacer or for `task`, oldest first. */
  private waiting: { readonly state: Iterable<Uint8Array>; readonly meta: SnapshotMeta }[] = [];
  /** Whether a trim is in progress. */
  private trimming = false;
  private trimRetry: Timer | null = null;
  /**
   * The target of a trim that waits for its checkpoint to be confirmed or for another trim to
   * finish.
   */
  private pendingTrimTarget: SnapshotMeta | null = null;
  /** The number of followers to which a snapshot is being sent. */
  private outgoingTransferCount = 0;
  /** The state of a received snapshot that the log is about to adopt. */
  private preloaded: PreloadedState | null = null;
  readonly historyKeeper: HistoryKeeper | undefined;
  /** What each unfinished checkpoint allows to be moved, and the lowest file that it refers to. */
  private readonly histories = new WeakMap<SnapshotMeta, { moves: HistoryMoves; lowest: Index }>();
  /** Whether the next segment start gets a checkpoint, however short the log before it is. */
  private isRequested = false;
  /** The condition for which `task` waits before it is stored, and the function that ends the wait. */
  private incomplete: { readonly isComplete: IsComplete; readonly resume: () => void } | null =
    null;
  /** Is set while frozen states wait for {@link resumeWriting}. */
  private writeTurn: PromiseWithResolvers<void> | null = null;
  private closed = false;

  constructor(private readonly options: CheckpointOptions) {
    this.store = options.store;
    this.logger = options.logger;
    this.newestStart = this.store.segmentStarts().at(-1)?.first ?? 0;
    this.durableBase = this.store.recovered.snapshot?.last ?? null;
    this.recordedBase = this.durableBase;
    // The next restart then need not read the history that has been moved.
    const onShrunk = () => void this.rollForCheckpoint();
    this.historyKeeper = options.history &&
      new HistoryKeeper(options.history, { ...options, onShrunk });
  }

  /** Starts a segment, which gets a checkpoint. Returns false if the disk has refused it. */
  rollForCheckpoint(): boolean {
    this.isRequested = true;
    if (!tryWrite(() => this.store.roll())) return false;
    this.detectNewSegments();
    this.dueSegmentStarts.push(this.store.lastIndex() + 1);
    this.options.onDue();
    return true;
  }

  /** Makes the states that are frozen from now on wait for {@link resumeWriting}. */
  suspendWriting(): void {
    this.writeTurn ??= Promise.withResolvers();
  }

  resumeWriting(): void {
    this.writeTurn?.resolve();
    this.writeTurn = null;
  }

  /** Whether a checkpoint makes the log before it unnecessary, unlike that of a log of messages. */
  get holdsOnlyState(): boolean {
    return this.options.compaction === "previous";
  }

  /** Whether a segment has been started whose preceding entries are not all applied yet. */
  get awaitsEntries(): boolean {
    return this.dueSegmentStarts.length > 0;
  }

  get isUnfinished(): boolean {
    return this.isBusy || this.awaitsEntries;
  }

  /** Whether a checkpoint is being written that waits for no further entry. */
  get needsOnlyTheDisk(): boolean {
    return this.task !== null && this.incomplete === null;
  }

  /** Whether a checkpoint has failed so recently that no segment should be started for another. */
  get isPaused(): boolean {
    return this.options.clock.monotonicMs() < this.pause.endMs;
  }

  /**
   * Whether the newest segment start lacks a checkpoint that a full disk would have made due, so that
   * another segment should be started.
   */
  get isPostponed(): boolean {
    return this.lacksCheckpoint && !this.isPaused;
  }

  /** The size of the newest checkpoint, or 0 if there is none. */
  get newestBytes(): number {
    return this.last.bytes;
  }

  /** The last index that the newest checkpoint covers, or 0 if there is none. */
  get newestIndex(): Index {
    return this.last.index;
  }

  /** The size of the segments that a start would replay, in whole or in part. */
  get replayedBytes(): number {
    if (this.store.lastIndex() <= this.last.index) return 0;
    const starts = this.store.segmentStarts();
    let bytes = 0;
    for (let at = starts.length - 1; at >= 0; at -= 1) {
      bytes += starts[at].bytes;
      if (starts[at].first <= this.last.index + 1) break;
    }
    return bytes;
  }

  /**
   * Returns the checkpoints of this log in ascending order. A snapshot that was received but never
   * adopted is excluded, because the log lacks its last entry or has a different entry at that
   * index.
   */
  list(): SnapshotMeta[] {
    return this.store.snapshots().filter(({ last }) => this.store.termAt(last.index) === last.term);
  }

  /**
   * Restores the newest readable checkpoint and removes unusable ones. Returns null if the state
   * machine starts empty. Throws `corrupt` if the log does not reach back to an intact checkpoint.
   */
  restoreNewest(machine: StateMachine): SnapshotMeta | null {
    this.removeForeign(Infinity);
    if (this.options.compaction === "manual") {
      // The replay adds the checkpoints that a crash has prevented, or that a copied log lacks.
      this.dueSegmentStarts = this.store.segmentStarts().slice(1).map(({ first }) => first);
    }
    for (const meta of this.list().reverse()) {
      if (this.unlessCorrupt(meta, () => this.restoreAt(meta, machine)) !== null) return meta;
    }
    return null;
  }

  /**
   * Returns the result of `read`. If the checkpoint is corrupt and is not the base, it is removed
   * and the result is null. If the base is corrupt, the `corrupt` error is rethrown because the
   * replica must be rebuilt.
   */
  unlessCorrupt<T>(meta: SnapshotMeta, read: () => T): T | null {
    try {
      return read();
    } catch (error) {
      if (!isCorrupt(error) || !this.removeCorrupt(meta)) throw error;
      return null;
    }
  }

  /** Removes a corrupt checkpoint, so that it never becomes the base. Returns false if it is the base. */
  removeCorrupt(meta: SnapshotMeta): boolean {
    if (this.isBase(meta)) return false;
    this.logger.warn("removing a corrupt checkpoint", { index: meta.last.index });
    this.remove(meta);
    return true;
  }

  /** Whether this checkpoint could be the base after a crash. */
  private isBase({ last }: SnapshotMeta): boolean {
    return [this.durableBase, this.recordedBase].some((base) =>
      base !== null && sameId(base, last)
    );
  }

  /**
   * Removes the snapshots up to index `last` that belong to another log or precede the start of
   * this one.
   */
  private removeForeign(last: Index): void {
    const ofThisLog = new Set(this.list());
    for (const meta of this.store.snapshots()) {
      if (ofThisLog.has(meta) || this.isBase(meta) || meta.last.index > last) continue;
      const { index } = meta.last;
      // The installation of a snapshot and an unfinished trim leave older ones, which are superseded.
      if (index >= Math.max(this.store.firstIndex() - 1, this.durableBase?.index ?? 0)) {
        this.logger.warn("removing a snapshot that does not belong to this log", { index });
      }
      this.remove(meta);
    }
  }

  /** Removes an unneeded checkpoint. If the disk is full, a later start removes it. */
  private remove({ last: { index } }: SnapshotMeta): void {
    unlessFull(() => this.store.removeSnapshot(index), ({ message: reason }) => {
      this.logger.warn("a snapshot could not be removed yet", { index, reason });
    });
  }

  private restoreAt(meta: SnapshotMeta, machine: StateMachine): void {
    const reader = this.store.openSnapshot(meta.last.index);
    try {
      if (reader === null) {
        throw new TrilogError(
          "corrupt",
          `Cannot restore snapshot ${meta.last.index}: it is missing`,
        );
      }
      try {
        restoreState(machine, reader.parts());
      } catch (thrown) {
        // The file is intact, but it holds an invalid state. It is reported as corrupt so that an
        // older checkpoint is used, from which replaying the log gives the correct state.
        if (!isMalformed(thrown)) throw thrown;
        throw new TrilogError("corrupt", thrown.message, { cause: thrown });
      }
      this.onRestored(meta.last.index, reader.size);
    } finally {
      reader?.close();
    }
  }

  private onRestored(index: Index, bytes: number): void {
    this.last = { index, bytes };
    this.historyKeeper?.allow(this.historyKeeper.history.movesAt(index));
    this.dueSegmentStarts = this.dueSegmentStarts.filter((start) => start > index + 1);
    this.lacksCheckpoint = this.logBytesUpTo(this.newestStart - 1) > bytes;
  }

  /**
   * Returns the size of the segments that start after the newest checkpoint, which may be unfinished,
   * and up to `index`.
   */
  private logBytesUpTo(index: Index): number {
    const newest = (this.waiting.at(-1) ?? this.task?.writer)?.meta.last ?? this.last;
    return this.store.segmentStarts()
      .filter(({ first }) => first > newest.index && first <= index)
      .reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Builds the state of the snapshot that `task` has stored, one slice in each event-loop turn, so
   * that its adoption does not block the process. Resolves to false if the task was cancelled.
   */
  async preload(machine: StateMachine, task: SnapshotTask): Promise<boolean> {
    const { meta: { last }, size: bytes } = task.writer;
    this.preloaded = null;
    try {
      const reader = this.store.openSnapshot(last.index);
      try {
        if (reader === null) return true;
        const steps = machine.preload!(reader.parts());
        let step = steps.next();
        for (let count = 1; !step.done; count += 1, step = steps.next()) {
          const endsSlice = count % Math.ceil(this.options.sliceBytes / STEP_BYTES) === 0;
          if (endsSlice && !await task.yieldToOthers()) return false;
        }
        this.preloaded = { last, bytes, install: step.value };
      } finally {
        reader?.close();
      }
    } catch (thrown) {
      // The adoption then reads the file itself, and handles the error if it occurs again.
      if (!isCorrupt(thrown) && !isDiskFull(thrown) && !isMalformed(thrown)) throw thrown;
    }
    return true;
  }

  /**
   * Returns whether a checkpoint should begin now that entry `applied` is applied. `nowMs` is the
   * log time.
   */
  dueAfter(applied: Index, nowMs: number): boolean {
    // If the core ignored a snapshot and received the entries instead, its state is garbage.
    if (this.preloaded !== null && applied >= this.preloaded.last.index) this.preloaded = null;
    if (this.incomplete?.isComplete(nowMs)) this.endWait();
    this.detectNewSegments();
    if (this.dueSegmentStarts.length === 0 || this.dueSegmentStarts[0] > applied + 1) return false;
    const atStart = this.dueSegmentStarts.includes(applied + 1);
    this.dueSegmentStarts = this.dueSegmentStarts.filter((start) => start > applied + 1);
    // A checkpoint that waits must not keep the log from being trimmed for good.
    if (atStart && this.incomplete !== null && this.replacesIncomplete(applied)) this.cancel();
    const logBytes = this.logBytesUpTo(applied);
    const freesSpace = this.lacksCheckpoint = logBytes > this.last.bytes;
    // An adopted snapshot may lie in the middle of the segment that has just been closed.
    const hasNewEntries = logBytes > 0 ||
      (this.isRequested && this.options.compaction === "previous" && applied > this.last.index);
    if (!atStart || !this.mayBegin || !hasNewEntries) return false;
    const isDue = logBytes >= MIN_LOG_TO_STATE_RATIO[this.options.compaction] * this.last.bytes ||
      this.isRequested ||
      (freesSpace && this.isShortOfSpace()) ||
      (this.maxIntervalMs > 0 && nowMs - (this.list().at(-1)?.timeMs ?? 0) >= this.maxIntervalMs);
    if (isDue) this.lacksCheckpoint = false;
    return isDue && this.isDeferred?.(applied) !== true;
  }

  /** Whether the log has to be trimmed, even if the checkpoint omits something that is needed. */
  private get isForced(): boolean {
    return this.keepsOnlyNewest() || this.replayedBytes >= this.store.fullSegmentBytes();
  }

  private replacesIncomplete(applied: Index): boolean {
    return this.isForced && applied > this.task!.writer.meta.last.index;
  }

  /** Returns a promise that resolves when the present state is complete, unless it is already. */
  private whenComplete({ timeMs }: SnapshotMeta): Promise<void> | undefined {
    const { watchOmitted } = this.options;
    if (watchOmitted === undefined || this.isForced) return undefined;
    const isComplete = watchOmitted();
    if (isComplete(timeMs)) return undefined;
    return new Promise((resume) => this.incomplete = { isComplete, resume });
  }

  /** Lets a checkpoint be stored although it is not complete. */
  endWait(): void {
    this.incomplete?.resume();
    this.incomplete = null;
  }

  get isTrimming(): boolean {
    return this.trimming;
  }

  /** Whether a checkpoint is being written or waits for that. */
  get isBusy(): boolean {
    return this.task !== null || this.waiting.length > 0;
  }

  /** A replica that catches up passes several segment starts at once, and retention needs each. */
  private get mayBegin(): boolean {
    const count = this.waiting.length + 1;
    const hasRoom = count <= MAX_WAITING && count * this.last.bytes <= MAX_WAITING_BYTES;
    return !this.isBusy || (this.options.compaction === "manual" && hasRoom);
  }

  private detectNewSegments(): void {
    const newest = this.store.segmentStarts().at(-1)?.first ?? 0;
    if (newest === this.newestStart) return;
    // If the tail of the log was replaced, the log may end in an earlier segment than before.
    if (newest < this.newestStart) {
      this.dueSegmentStarts = this.dueSegmentStarts.filter((start) => start <= newest);
    } else {
      for (const { first } of this.store.segmentStarts()) {
        if (first > this.newestStart) this.dueSegmentStarts.push(first);
      }
    }
    this.newestStart = newest;
  }

  /**
   * Starts writing a checkpoint of the current state, which `meta` describes. The checkpoint is
   * skipped if the disk is full or the file does not read back as written. If many groups begin one
   * at the same time, the state is frozen now and written later.
   */
  begin(machine: StateMachine, meta: SnapshotMeta): void {
    const { pacer, compaction } = this.options;
    const freeze = () => this.freeze(machine, meta);
    // Only `manual` compaction is used by many groups of one process.
    if (compaction === "previous") return this.start(freeze, meta);
    if (!this.isBusy && pacer.tryRun(() => this.start(freeze, meta))) return;
    this.waiting.push({ state: freeze(), meta });
    this.scheduleWaiting();
  }

  private freeze(machine: StateMachine, meta: SnapshotMeta): Iterable<Uint8Array> {
    const state = frozenState(machine, levelOf(meta.membership));
    const { history } = this.options;
    if (history !== undefined) {
      const moves = history.movesAt(meta.last.index);
      this.histories.set(meta, { moves, lowest: history.lowestFileIndex });
    }
    this.isRequested = false;
    this.options.onFrozen();
    return state;
  }

  private scheduleWaiting(): void {
    if (this.task === null && this.waiting.length > 0) {
      this.options.pacer.enqueue(this.startWaiting);
    }
  }

  private readonly startWaiting = (): void => {
    const { state, meta } = this.waiting.shift()!;
    try {
      this.start(() => state, meta);
      this.scheduleWaiting();
    } catch (error) {
      this.options.onFailed(error);
    }
  };

  private start(stateOf: () => Iterable<Uint8Array>, meta: SnapshotMeta): void {
    const { clock, onFailed } = this.options;
    try {
      const task = new SnapshotTask(this.store.beginSnapshot(meta), clock);
      this.task = task;
      this.write(task, stateOf(), this.beforeStore?.() ?? this.whenComplete(meta)).catch(
        (error) => {
          task.cancel();
          if (this.task === task) this.dropTask();
          if (this.skipIfHarmless(error, meta)) this.scheduleWaiting();
          else onFailed(error);
        },
      );
    } catch (error) {
      this.dropTask();
      if (!this.skipIfHarmless(error, meta)) throw error;
    }
  }

  private async write(
    task: SnapshotTask,
    state: Iterable<Uint8Array>,
    permission: Promise<void> | undefined,
  ): Promise<void> {
    const { writer } = task;
    if (this.writeTurn !== null && await this.writeTurn.promise.then(() => this.task !== task)) {
      return;
    }
    if (!await task.writeAll(state, this.options.sliceBytes)) return;
    if (permission !== undefined && await permission.then(() => this.task !== task)) return;
    const measure = (publish: () => void) => this.options.pacer.run(publish, 0);
    if (!await task.store(measure) || this.closed) return;
    this.task = null;
    this.last = { index: writer.meta.last.index, bytes: writer.size };
    this.historyKeeper?.allow(this.histories.get(writer.meta)!.moves);
    this.histories.delete(writer.meta);
    this.pause = { endMs: -Infinity, lengthMs: 0 };
    this.scheduleWaiting();
    this.trimToPrevious();
    this.options.onStored();
  }

  private dropTask(): void {
    this.task?.cancel();
    this.task = null;
    this.endWait();
  }

  private skipIfHarmless(error: unknown, { last: { index } }: SnapshotMeta): boolean {
    if (isDiskFull(error)) {
      this.logger.warn(`skipped a checkpoint because ${causeOfRefusal(error)}`, { index });
    } else if (isCorrupt(error)) {
      const { message: reason } = error;
      this.logger.error("discarded a checkpoint that does not read back as written", {
        index,
        reason,
      });
    } else if (error instanceof TrilogError && error.code === "machine_failed") {
      this.logger.error("skipped a snapshot, so the log grows until one succeeds", {
        index,
        reason: error.message,
      });
    } else return false;
    this.failures = { count: this.failures.count + 1, last: error };
    // Each further attempt starts a segment, which takes space from a disk that may stay full.
    const lengthMs = Math.min(Math.max(2 * this.pause.lengthMs, MIN_PAUSE_MS), MAX_PAUSE_MS);
    const nowMs = this.options.clock.monotonicMs();
    if (nowMs >= this.pause.endMs) this.pause = { endMs: nowMs + lengthMs, lengthMs };
    this.lacksCheckpoint = true;
    return true;
  }

  /** Cancels work in progress before the store is closed. */
  close(): void {
    this.closed = true;
    this.trimRetry?.cancel();
    this.historyKeeper?.close();
    this.cancel();
  }

  private cancel(): void {
    this.historyKeeper?.cancel();
    this.dropTask();
    this.options.pacer.cancel(this.startWaiting);
    this.waiting = [];
  }

  /**
   * Deletes the log before the second newest checkpoint, if the compaction policy is `previous`.
   */
  private trimToPrevious(): void {
    if (this.options.compaction === "manual") return;
    if (this.keepsOnlyNewest()) return void this.trimIfCovered(this.last.index);
    const previous = this.previous();
    if (previous !== undefined && this.mayBecomeBase(previous)) this.trimTo(previous);
  }

  /** A log does not open if the header of its base is corrupt, even if a newer checkpoint is intact. */
  private mayBecomeBase(meta: SnapshotMeta): boolean {
    if (this.isBase(meta)) return true;
    const open = () => this.store.openSnapshot(meta.last.index)?.close();
    return unlessFull(() => this.unlessCorrupt(meta, open) !== null, () => false);
  }

  /** Starts the trim that should have followed the newest checkpoint, unless it has been recorded. */
  resumeTrimToPrevious(): void {
    if ((this.previous()?.last.index ?? 0) > (this.recordedBase?.index ?? 0)) this.trimToPrevious();
  }

  /** Returns the second newest checkpoint. */
  previous(): SnapshotMeta | undefined {
    // A snapshot that was received but never adopted may match this log by now, and may be newer
    // than the last checkpoint.
    return this.list().findLast(({ last }) => last.index < this.last.index);
  }

  /**
   * The index of the first entry that may still be needed. With `previous` compaction, entries up
   * to the base are not needed.
   */
  get neededFrom(): Index {
    const afterBase = this.options.compaction === "previous"
      ? (this.durableBase?.index ?? 0) + 1
      : 0;
    return Math.max(this.store.firstIndex(), afterBase);
  }

  /**
   * Returns whether the entries up to `index` are dispensable, and if so, starts trimming them.
   * They are dispensable if the compaction policy is `previous` and the newest checkpoint covers
   * them.
   */
  trimIfCovered(index: Index): boolean {
    const newest = this.list().findLast(({ last }) => last.index <= this.last.index);
    if (this.options.compaction !== "previous" || newest === undefined) return false;
    const isCovered = newest.last.index >= index;
    if (isCovered) this.trimTo(newest);
    return isCovered;
  }

  /**
   * Starts deleting the log and the checkpoints before `base`, which must be in {@link list}. A
   * trim in progress finishes first. The call does nothing while a snapshot is being sent, because
   * the follower needs the log after that snapshot. It also does nothing if the disk is too full to
   * record the trim. A later call may succeed.
   *
   * The base must never be a state that may be wrong, because nothing could correct it and
   * followers would receive it. Until a quorum confirms `base`, the log is trimmed only to the last
   * confirmed checkpoint.
   */
  trimTo(base: SnapshotMeta): void {
    const { index, term } = base.last;
    assert(
      this.store.termAt(index) === term,
      "a log is trimmed only to one of its own checkpoints",
    );
    if (this.trimming) {
      if (index > (this.pendingTrimTarget?.last.index ?? 0)) this.pendingTrimTarget = base;
      return;
    }
    if (this.outgoingTransferCount > 0) return;
    const confirmedIndex = this.options.confirmedUpTo(index);
    this.pendingTrimTarget = confirmedIndex < index ? base : null;
    const confirmedBase = confirmedIndex < index
      ? this.list().findLast(({ last }) => last.index <= confirmedIndex)
      : base;
    if (confirmedBase !== undefined) this.beginTrim(confirmedBase);
  }

  /** Resumes a trim that was waiting for its checkpoint to be confirmed. */
  onConfirmed(): void {
    const waiting = this.pendingTrimTarget;
    if (waiting === null || this.trimming || this.closed) return;
    this.pendingTrimTarget = null;
    if (this.list().includes(waiting)) this.trimTo(waiting);
  }

  /**
   * Starts a trim that is waiting for confirmation, if the leader's log starts at `leaderFirstIndex`,
   * after its base. The other replicas no longer have the checksums of a follower that is so far
   * behind, and the leader's base keeps a confirmed state available to the group.
   */
  trimBehindLeader(leaderFirstIndex: Index): void {
    const waiting = this.pendingTrimTarget;
    if (waiting === null || waiting.last.index >= leaderFirstIndex) return;
    if (this.trimming || this.outgoingTransferCount > 0 || !this.list().includes(waiting)) return;
    this.pendingTrimTarget = null;
    this.beginTrim(waiting);
  }

  private beginTrim(base: SnapshotMeta): void {
    const isRecorded = unlessFull(() => this.store.recordBase(base), () => {
      this.logger.warn("skipped a log trim because the disk is too full to record it", {
        index: base.last.index,
      });
    });
    if (!isRecorded) return;
    this.recordedBase = base.last;
    this.runTrim(() => this.dropBefore(base));
  }

  /**
   * Starts deleting the files that precede the base of a log that has just been opened. A crash may
   * have interrupted their deletion, and a power failure may have undone it, because removals are
   * not synced. An idle log has no later trim that would delete them.
   */
  resumeTrim(): void {
    const index = this.durableBase?.index ?? 0;
    const hasLeftovers = this.store.firstIndex() <= index ||
      this.store.snapshots().some(({ last }) => last.index < index);
    if (hasLeftovers) this.runTrim(() => this.deleteFilesBefore(index));
    else if (index > 0) this.deleteUnusedHistory();
  }

  private resumeTrimLater(): void {
    if (this.closed) return;
    this.trimRetry ??= this.options.clock.after(TRIM_RETRY_MS, () => {
      this.trimRetry = null;
      if (this.trimming || this.outgoingTransferCount > 0) this.resumeTrimLater();
      else this.resumeTrim();
    });
  }

  private runTrim(trim: () => Promise<void>): void {
    this.trimming = true;
    trim().finally(() => {
      this.trimming = false;
    }).then(() => this.onConfirmed()).catch((error) => {
      if (error instanceof FileInUseError) this.resumeTrimLater();
      // Files that could not be removed now are removed by the next trim or at the next start.
      if (!this.closed && !isDiskFull(error)) this.options.onFailed(error);
    });
  }

  private async dropBefore(base: SnapshotMeta): Promise<void> {
    await this.store.sync();
    // The log may have adopted a newer snapshot during the sync.
    if (this.closed || base.last.index <= (this.durableBase?.index ?? 0)) return;
    this.durableBase = base.last;
    this.options.onTrimmed(base);
    await this.deleteFilesBefore(base.last.index);
  }

  /**
   * Deletes files one at a time and yields to the event loop in between, because removing a large
   * file is slow. The base at `baseIndex` must be durable.
   */
  private async deleteFilesBefore(baseIndex: Index): Promise<void> {
    const olderSnapshots = this.store.snapshots().filter(({ last }) => last.index < baseIndex);
    const steps = [
      () => this.store.dropSegment(),
      ...olderSnapshots.map(({ last }) => this.store.retireSnapshot(last.index)),
    ];
    for (const step of steps) {
      while (unlessInUse(step, () => this.resumeTrimLater())) {
        await yieldToEventLoop(this.options.clock);
        if (this.closed) return;
      }
    }
    this.deleteUnusedHistory();
  }

  private deleteUnusedHistory(): void {
    const inUseFrom = () => {
      const oldest = (this.task?.writer ?? this.waiting.at(0))?.meta;
      return (oldest && this.histories.get(oldest)?.lowest) ?? Infinity;
    };
    this.historyKeeper?.deleteUnused(inUseFrom).catch((error) => {
      if (!this.closed && !isDiskFull(error)) this.options.onFailed(error);
    });
  }

  /** Blocks trimming while a snapshot is sent. Returns a function that lifts the block. */
  blockTrimming(): () => void {
    this.outgoingTransferCount += 1;
    let isBlocking = true;
    return () => {
      if (isBlocking) this.outgoingTransferCount -= 1;
      isBlocking = false;
    };
  }

  /** Restores the state machine from a snapshot that the log has just adopted as its base. */
  onSnapshotAdopted(meta: SnapshotMeta, machine: StateMachine): void {
    this.cancel();
    this.durableBase = meta.last;
    this.recordedBase = meta.last;
    const { preloaded } = this;
    if (preloaded !== null && sameId(preloaded.last, meta.last)) {
      this.preloaded = null;
      preloaded.install();
      this.onRestored(meta.last.index, preloaded.bytes);
    } else this.restoreAt(meta, machine);
    // A newer snapshot may already be stored. It is kept because it will be adopted next.
    this.removeForeign(meta.last.index);
    this.deleteUnusedHistory();
  }

  /**
   * Returns the snapshot to send to a follower that is behind the start of the log. This is the
   * oldest checkpoint whose following entries will all still be in the log after any trim in
   * progress.
   */
  base(): SnapshotMeta | null {
    const minIndex = Math.max(this.store.firstIndex() - 1, this.recordedBase?.index ?? 0);
    return this.list().find((meta) => meta.last.index >= minIndex) ?? null;
  }
}

function isMalformed(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "malformed";
}
