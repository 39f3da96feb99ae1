/**
 * This module moves the history of a state machine from memory into files, and deletes the files that
 * no checkpoint needs. Only items that a stored checkpoint holds are moved, so that a damaged file
 * can be rebuilt from it. Memory is released after the file is durable. A crash or a full disk at any
 * point therefore leaves at most a file to which nothing refers, and the next attempt reuses it.
 */

import { type Clock, type Timer, yieldToEventLoop } from "../../../base/time/clock.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import type { Index, SnapshotMeta } from "../../raft/types.ts";
import { isDiskFull } from "../../storage/disks/disk.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import { readReferences } from "../../../base/encoding/history_references.ts";
import type { SnapshotStore } from "../../storage/store.ts";
import type { HistoryMove, HistoryMoves, StateHistory } from "../state_machine.ts";
import { SnapshotTask } from "./snapshot_task.ts";

export interface HistoryKeeperOptions {
  readonly store: SnapshotStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly sliceBytes: number;
  /** Returns the feature level as of the last applied entry. */
  readonly level: () => number;
  /** Called when the files hold so many items that a new checkpoint would shorten a restart. */
  readonly onShrunk: () => void;
  readonly onFailed: (error: unknown) => void;
}

const RETRY_MS = 10_000;

export class HistoryKeeper {
  /** The moves that the newest checkpoint allows. */
  private moves: HistoryMoves | null = null;
  private task: SnapshotTask | null = null;
  private timer: Timer | null = null;
  private hasShrunk = false;
  private closed = false;
  /** For each snapshot, the lowest index of a file that it refers to or that is derived from it. */
  private readonly lowestIndexes = new WeakMap<SnapshotMeta, Index>();

  constructor(readonly history: StateHistory, private readonly options: HistoryKeeperOptions) {
    history.attach(options.store.history);
  }

  /** Whether memory holds items that belong into a file. */
  get isPending(): boolean {
    return this.moves?.isPending() ?? false;
  }

  /** Call it when a checkpoint has been stored or restored. */
  allow(moves: HistoryMoves): void {
    this.moves = moves;
    this.resume();
  }

  /** Call it when the feature level may have risen. */
  resume(delayMs = 0): void {
    if (this.task !== null || !this.isPending) return;
    this.timer ??= this.options.clock.after(delayMs, () => {
      this.timer = null;
      this.moveNext().catch((error) => {
        if (this.closed) return;
        if (!isDiskFull(error) && !isCorrupt(error)) return this.options.onFailed(error);
        const { message: reason } = error;
        this.options.logger.warn("a history file could not be written yet", { reason });
        this.resume(RETRY_MS);
      });
    });
  }

  private async moveNext(): Promise<void> {
    const { store: { history: files }, level, onShrunk } = this.options;
    const move = this.moves?.next(level()) ?? null;
    if (move === null) return;
    if (!files.has(move.file) && files.hasRoomFor(move.file)) await this.write(move);
    if (this.closed) return;
    // An import that fails removes its files, and this may be one of them.
    if (this.moves === null || !files.has(move.file) || files.isImporting) {
      return this.resume(RETRY_MS);
    }
    files.syncNames();
    move.finish();
    this.hasShrunk ||= move.isPartial;
    if (this.isPending) return this.resume();
    if (this.hasShrunk) onShrunk();
    this.hasShrunk = false;
  }

  private async write({ file, content }: HistoryMove): Promise<void> {
    const { store, clock, sliceBytes } = this.options;
    const task = this.task = new SnapshotTask(store.history.begin(file), clock);
    try {
      if (await task.writeAll([content], sliceBytes)) await task.store();
    } finally {
      task.cancel();
      this.task = null;
    }
  }

  /**
   * Deletes the files that precede all that any snapshot refers to. The base alone would not do,
   * because a received snapshot names the files of another replica. `inUseFrom` returns the lowest
   * index of a file of the checkpoints that are not stored yet.
   */
  async deleteUnused(inUseFrom: () => Index): Promise<void> {
    const { store, clock } = this.options;
    const unread = () => store.snapshots().find((meta) => !this.lowestIndexes.has(meta));
    for (const file of store.history.list()) {
      for (let meta = unread(); meta !== undefined; meta = unread()) {
        this.lowestIndexes.set(meta, this.readLowestIndex(meta));
        await yieldToEventLoop(clock);
        if (this.closed) return;
      }
      const isNeeded = file.index >= Math.min(inUseFrom(), this.history.lowestFileIndex) ||
        store.snapshots().some((meta) => file.index >= this.lowestIndexes.get(meta)!);
      if (isNeeded || store.history.isImporting) return;
      store.history.remove(file);
      await yieldToEventLoop(clock);
      if (this.closed) return;
    }
  }

  private readLowestIndex({ last }: SnapshotMeta): Index {
    try {
      const reader = this.options.store.openSnapshot(last.index)!;
      try {
        const { files } = readReferences(reader);
        return files.reduce((lowest, { index }) => Math.min(lowest, index), last.index);
      } finally {
        reader.close();
      }
    } catch (thrown) {
      if (!isCorrupt(thrown)) throw thrown;
      // The read error may pass, so all files stay until this snapshot is trimmed.
      return 0;
    }
  }

  /** Call it before the state is replaced. */
  cancel(): void {
    this.timer?.cancel();
    this.task?.cancel();
    [this.timer, this.moves] = [null, null];
  }

  close(): void {
    this.closed = true;
    this.cancel();
  }
}
