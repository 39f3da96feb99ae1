/**
 * This module scrubs logs: it reads closed segments in the background, so that corruption is found
 * while other replicas still have intact copies. Otherwise old entries are read only when a
 * follower or consumer requests them, because opening a log trusts the index files. It then reads the
 * history files, each of which can be rebuilt only while a certain checkpoint is intact.
 *
 * The scrubber reads one range of one group at a time, at a low rate, and pauses while the
 * process's timers are late. Corrupt entries are repaired from other members (see repair.ts), or
 * reported if there are no other members. The operating system may serve reads from its page cache,
 * which hides corruption on the disk until the pages are read from it again.
 */

import type { HistoryFile } from "../../../base/encoding/history_references.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Index } from "../../raft/types.ts";
import type { Replica } from "../replica.ts";
import type { ReplicaContext } from "../replica_context.ts";

export interface ScrubOptions {
  /** The maximum number of entry bytes that are read per second. */
  readonly bytesPerSecond: number;
  /** The time from the end of one pass over all groups to the start of the next. */
  readonly intervalMs: number;
}

/**
 * The default settings. At this rate half a tebibyte takes three days. Checksumming a mebibyte
 * takes less than a millisecond.
 */
export const DEFAULT_SCRUB_OPTIONS: ScrubOptions = {
  bytesPerSecond: 2 * 1024 * 1024,
  intervalMs: 6 * 60 * 60 * 1_000,
};

const STEP_MS = 125;
/** A timer that fires later than this shows that the process is busy. */
const LATE_MS = 25;
const MAX_REPAIR_WAIT_MS = 30_000;

export class Scrubber {
  /** Groups that this pass has yet to read. */
  private remainingGroups: string[] = [];
  private nextIndex: Index = 0;
  /**
   * The index at which the pass over the current log ends. It is fixed in advance, because a busy
   * log grows faster than it is read.
   */
  private endIndex: Index | null = null;
  private currentGroup: string | null = null;
  /** The number of steps since the last successful read of the current log. */
  private waitedSteps = 0;
  /** The history files that remain of the current group, or null until its segments have been read. */
  private historyFiles: HistoryFile[] | null = null;

  constructor(
    private readonly context: ReplicaContext<Replica>,
    private readonly groups: ReadonlyMap<string, Replica>,
    private readonly options: ScrubOptions,
    private readonly stopped: () => boolean,
  ) {}

  scheduleStep(delayMs: number = STEP_MS): void {
    const { clock, fatal } = this.context;
    const dueMs = clock.monotonicMs() + delayMs;
    clock.after(delayMs, () => {
      if (this.stopped()) return;
      try {
        const passEnds = clock.monotonicMs() - dueMs <= LATE_MS && !this.step();
        this.scheduleStep(passEnds ? this.options.intervalMs : STEP_MS);
      } catch (thrown) {
        fatal(thrown);
      }
    });
  }

  /** Reads the next range. Returns false at the end of a pass. */
  private step(): boolean {
    if (this.currentGroup === null) {
      if (this.remainingGroups.length === 0) this.remainingGroups = [...this.groups.keys()];
      this.currentGroup = this.remainingGroups.shift() ?? null;
      this.nextIndex = 0;
      this.endIndex = null;
      this.waitedSteps = 0;
      this.historyFiles = null;
    }
    const replica = this.currentGroup === null ? undefined : this.groups.get(this.currentGroup);
    if (replica === undefined || !this.read(replica)) this.currentGroup = null;
    return this.currentGroup !== null || this.remainingGroups.length > 0;
  }

  /** Returns false if this pass has finished the group. */
  private read(replica: Replica): boolean {
    if (this.historyFiles === null && this.readEntries(replica)) return true;
    this.historyFiles ??= [...replica.machine.history?.references ?? []];
    if (this.historyFiles.length > 0 && this.readHistory(replica, this.historyFiles.at(-1)!)) {
      this.historyFiles.pop();
    }
    return this.historyFiles.length > 0;
  }

  /** Reads one file, which is about as large as one range. Returns false if it must be read again. */
  private readHistory({ group, machine, corruptIndexes }: Replica, file: HistoryFile): boolean {
    try {
      machine.history!.verify(file);
    } catch (thrown) {
      const { code, message: reason } = toTrilogError(thrown);
      if (code === "disk_full") return false;
      if (code !== "corrupt") throw thrown;
      corruptIndexes.add(file.index);
      this.context.logger.error("a history file is corrupt, and its checkpoint cannot rebuild it", {
        group,
        reason,
      });
    }
    return true;
  }

  /** Reads the next range of one log. Returns false if this pass has finished the log. */
  private readEntries({ group, store, repair, corruptIndexes }: Replica): boolean {
    const newest = store.segmentStarts().at(-1)?.first ?? 0;
    this.endIndex = Math.min(this.endIndex ?? newest, newest);
    const from = Math.max(this.nextIndex, store.firstIndex());
    if (from >= this.endIndex) return false;
    if (repair.isInProgress) return this.waitsForRepair();
    const maxBytes = this.options.bytesPerSecond * STEP_MS / 1_000;
    try {
      const entries = repair.read(from, maxBytes);
      if (entries === null) return this.waitsForRepair();
      if (entries.length === 0) return false;
      this.waitedSteps = 0;
      this.nextIndex = from + entries.length;
      for (const index of corruptIndexes) {
        if (index >= from && index < this.nextIndex) corruptIndexes.delete(index);
      }
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // The code `disk_full` here means that the process has run out of file descriptors. The same
      // range is read again later.
      if (error.code === "disk_full") return true;
      if (error.code !== "corrupt") throw thrown;
      corruptIndexes.add(from);
      const fields = { group, from, reason: error.message };
      this.context.logger.error(
        "log entries are corrupt, and no other replica can repair them",
        fields,
      );
      const following = store.segmentStarts().find(({ first }) => first > from);
      if (following === undefined) return false;
      this.nextIndex = following.first;
    }
    return true;
  }

  /** A log with one corrupt segment often has more, but a stuck repair must not end all scrubbing. */
  private waitsForRepair(): boolean {
    this.waitedSteps += 1;
    return this.waitedSteps * STEP_MS <= MAX_REPAIR_WAIT_MS;
  }
}
