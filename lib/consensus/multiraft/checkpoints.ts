/**
 * Checkpoints: the state machine's state as of the entry before a segment's first. They serve a
 * restart (apply only what follows), a follower that lags behind the log (sent as the group's
 * snapshot), and the trimming of whole segments.
 *
 * One is due at a segment's start when the log since the last one is long against the state, so that
 * the work and the space of checkpoints stay a fraction of the log's own. It is taken from a frozen
 * state in slices, while commands go on. Only when it is durable and was read back, older ones and
 * the log before them may go.
 *
 * A crash or a full disk:
 * - crash while a checkpoint is written: the temporary file is removed; the older states count
 * - crash while a snapshot is received: the temporary file is removed; the transfer begins again
 * - crash between storing and adopting it: the old log counts; the stored file is removed
 * - crash after it was adopted: it is the log's base; older states are removed
 * - no room to begin, write or store it: what there is of it is dropped; offers are refused for 3 s
 * - no room to adopt it: the adoption waits, and what follows it (write_queue.ts)
 * - a file does not read back as written: it is dropped; nothing older goes
 * - crash during a trim: the old base counts, or the new one; remains are removed
 * - a noted base rots before the next sync: the replica is rebuilt, since either base may count
 *   after a crash
 * - no room for a checkpoint, or for a trim: it is skipped; the next one tries again
 */

import { assert } from "../../base/assert.ts";
import { type Clock, giveWay } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import type { Logger } from "../../base/logger.ts";
import type { Index, LogId, SnapshotMeta } from "../raft/types.ts";
import { isCorrupt } from "../storage/corrupt_file.ts";
import { isDiskFull, unlessFull } from "../storage/disk.ts";
import { sameId } from "../storage/snapshot_format.ts";
import type { LogStore } from "../storage/store.ts";
import { SnapshotTask } from "./snapshot_task.ts";
import type { StateMachine } from "./state_machine.ts";
import { frozenState, restoreState } from "./state_stream.ts";

/**
 * `previous`: when a checkpoint is stored, the log before the checkpoint before it is dropped, so a
 * follower that lags by less than a segment never needs a snapshot. `manual`: only `trimTo` drops
 * anything (the queue's retention).
 */
export type Compaction = "previous" | "manual";

export interface CheckpointOptions {
  readonly store: LogStore;
  readonly compaction: Compaction;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Bytes of state that are written at a time. */
  readonly sliceBytes: number;
  /**
   * The last entry up to which the states stored here are certainly right. Where that is before
   * `wanted`, {@link Checkpoints.confirmed} is to be called when it is not any more.
   */
  readonly confirmedUpTo: (wanted: Index) => Index;
  /** The log starts after this state from now on. */
  readonly onTrimmed: (base: SnapshotMeta) => void;
  /** The disk has failed. */
  readonly onFailed: (error: unknown) => void;
}

/**
 * Least log since the last checkpoint, in sizes of that one. With `previous` it bounds the work:
 * two bytes of state are written for each byte of log at most. With `manual` all checkpoints stay
 * as long as their log does, and take at most an eighth of its space.
 */
const LOG_PER_STATE: Readonly<Record<Compaction, number>> = { previous: 0.5, manual: 8 };

export class Checkpoints {
  /**
   * A checkpoint is also due at a segment's start when the last one is this old, so that a log that
   * grows slowly can be trimmed by age. With 0 only the size of the log counts.
   */
  maxIntervalMs = 0;
  private readonly store: LogStore;
  private readonly logger: Logger;
  /** Start of the newest segment seen, so that a roll is noticed in constant time. */
  private newestStart: Index;
  /** Segment starts that wait for everything before them to be applied. */
  private due: Index[] = [];
  /** The log's base snapshot, durably. */
  private durableBase: LogId | null;
  /** The base that the log notes: the same, or that of a trim whose note is not yet durable. */
  private notedBase: LogId | null;
  /** The newest stored state and its size. */
  private last = { index: 0, bytes: 0 };
  /** The checkpoint that is being written. */
  private task: SnapshotTask | null = null;
  /** The log's start is being dropped. */
  private trimming = false;
  /** Where the log is to begin when that state is confirmed and no other trim is under way. */
  private unconfirmed: SnapshotMeta | null = null;
  /** Followers that are being sent a state. */
  private sending = 0;
  private closed = false;

  constructor(private readonly options: CheckpointOptions) {
    this.store = options.store;
    this.logger = options.logger;
    this.newestStart = this.store.segmentStarts().at(-1)?.first ?? 0;
    this.durableBase = this.store.recovered.snapshot?.last ?? null;
    this.notedBase = this.durableBase;
  }

  /**
   * Stored states of this log, ascending. A snapshot that was received and never adopted is none of
   * them: its last entry is not in the log, or another one is there in its place.
   */
  list(): SnapshotMeta[] {
    return this.store.snapshots().filter(({ last }) => this.store.termAt(last.index) === last.term);
  }

  /**
   * Restores the newest state of this log that can be read; null: the machine starts empty. What
   * is of no use is removed. Throws `corrupt` where the log does not reach down to a good state.
   */
  restoreNewest(machine: StateMachine): SnapshotMeta | null {
    this.removeForeign(Infinity);
    for (const meta of this.list().reverse()) {
      if (this.unlessRotted(meta, () => this.restoreAt(meta, machine)) !== null) return meta;
    }
    return null;
  }

  /**
   * What `read` brings from a stored state; null where that has rotted and is not needed, as only
   * the log's base is: then it is removed. Else the replica has to be rebuilt,
   * and the `corrupt` error goes on.
   */
  unlessRotted<T>(meta: SnapshotMeta, read: () => T): T | null {
    try {
      return read();
    } catch (error) {
      if (!isCorrupt(error) || this.isBase(meta)) throw error;
      this.logger.warn("a checkpoint has rotted and is removed", { index: meta.last.index });
      this.remove(meta);
      return null;
    }
  }

  /** Whether the log may begin with this state after a crash. */
  private isBase({ last }: SnapshotMeta): boolean {
    return [this.durableBase, this.notedBase].some((base) => base !== null && sameId(base, last));
  }

  /** Removes states up to `last` that are not of this log, and those before it begins. */
  private removeForeign(last: Index): void {
    const own = new Set(this.list());
    for (const meta of this.store.snapshots()) {
      if (own.has(meta) || this.isBase(meta) || meta.last.index > last) continue;
      this.logger.warn("a snapshot is not of this log and is removed", { index: meta.last.index });
      this.remove(meta);
    }
  }

  /** Removes a state that nothing needs. Where the disk refuses, a later start does it. */
  private remove({ last: { index } }: SnapshotMeta): void {
    unlessFull(() => this.store.removeSnapshot(index), ({ message: reason }) => {
      this.logger.warn("a snapshot could not be removed yet", { index, reason });
    });
  }

  private restoreAt(meta: SnapshotMeta, machine: StateMachine): void {
    using reader = this.store.openSnapshot(meta.last.index);
    if (reader === null) {
      throw new TrilogError("corrupt", `Cannot restore snapshot ${meta.last.index}: it is missing`);
    }
    try {
      restoreState(machine, reader.parts());
    } catch (thrown) {
      // It was stored whole by a machine whose state was wrong: the log gives the right one.
      if (!(thrown instanceof TrilogError) || thrown.code !== "malformed") throw thrown;
      throw new TrilogError("corrupt", thrown.message, { cause: thrown });
    }
    this.last = { index: meta.last.index, bytes: reader.size };
    this.due = this.due.filter((start) => start > meta.last.index + 1);
  }

  /** Whether a checkpoint of the state after `applied` is to be begun. `nowMs`: the log's time. */
  dueAfter(applied: Index, nowMs: number): boolean {
    this.noticeSegments();
    if (this.due.length === 0 || this.due[0] > applied + 1) return false;
    const atStart = this.due.includes(applied + 1);
    this.due = this.due.filter((start) => start > applied + 1);
    if (!atStart || this.task !== null) return false;
    const log = this.store.segmentStarts()
      .filter(({ first }) => first > this.last.index && first <= applied)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    if (log === 0) return false;
    if (log >= LOG_PER_STATE[this.options.compaction] * this.last.bytes) return true;
    return this.maxIntervalMs > 0 &&
      nowMs - (this.list().at(-1)?.timeMs ?? 0) >= this.maxIntervalMs;
  }

  private noticeSegments(): void {
    const newest = this.store.segmentStarts().at(-1)?.first ?? 0;
    if (newest === this.newestStart) return;
    // A log whose tail was replaced may end in an earlier segment than before.
    if (newest < this.newestStart) this.due = this.due.filter((start) => start <= newest);
    else {
      for (const { first } of this.store.segmentStarts()) {
        if (first > this.newestStart) this.due.push(first);
      }
    }
    this.newestStart = newest;
  }

  /**
   * Begins to store the machine's present state, as of `meta`. A full disk skips it, and so does a
   * file that does not read back as it was written: the next one tries again.
   */
  begin(machine: StateMachine, meta: SnapshotMeta): void {
    const { clock, onFailed } = this.options;
    try {
      const task = new SnapshotTask(this.store.beginSnapshot(meta), clock);
      this.task = task;
      this.write(task, frozenState(machine, levelOf(meta.membership))).catch((error) => {
        task.cancel();
        if (this.task === task) this.task = null;
        if (!this.isSkipped(error, meta)) onFailed(error);
      });
    } catch (error) {
      if (!this.isSkipped(error, meta)) throw error;
    }
  }

  private async write(task: SnapshotTask, state: Iterable<Uint8Array>): Promise<void> {
    const { writer } = task;
    if (!await task.writeAll(state, this.options.sliceBytes)) return;
    if (!await task.store() || this.closed) return;
    this.task = null;
    this.last = { index: writer.meta.last.index, bytes: writer.size };
    this.trimToPrevious();
  }

  private isSkipped(error: unknown, { last: { index } }: SnapshotMeta): boolean {
    if (isDiskFull(error)) this.logger.warn("no room for a checkpoint: skipped", { index });
    else if (isCorrupt(error)) {
      const { message: reason } = error;
      this.logger.error("a checkpoint does not read back as written: dropped", { index, reason });
    } else return false;
    return true;
  }

  /** Ends what is under way; the store is about to be closed. */
  close(): void {
    this.closed = true;
    this.cancel();
  }

  private cancel(): void {
    this.task?.cancel();
    this.task = null;
  }

  /** With `previous` compaction: drops the log before the last checkpoint but one. */
  private trimToPrevious(): void {
    if (this.options.compaction === "manual") return;
    // A snapshot that was received and never adopted may be of this log by now, and ahead of it.
    const previous = this.list().findLast(({ last }) => last.index < this.last.index);
    if (previous !== undefined) this.trimTo(previous);
  }

  /** The first entry that anything may still need: with `previous` compaction none before the base. */
  get neededFrom(): Index {
    const behindBase = this.options.compaction === "previous"
      ? (this.durableBase?.index ?? 0) + 1
      : 0;
    return Math.max(this.store.firstIndex(), behindBase);
  }

  /**
   * Whether the log may go on without its entries up to `index`: with `previous` compaction, where the
   * newest state contains them. Then it is about to begin behind that state.
   */
  canDoWithout(index: Index): boolean {
    const newest = this.list().findLast(({ last }) => last.index <= this.last.index);
    const contains = this.options.compaction === "previous" && (newest?.last.index ?? 0) >= index;
    if (contains) this.trimTo(newest!);
    return contains;
  }

  /**
   * Begins to drop the log and the checkpoints before `base`, which must be in {@link list}, when the
   * trim that is under way has ended. Nothing happens while a follower is sent a state (it needs the
   * log behind that), or where the full disk has no room to note it: a later call may succeed.
   *
   * A log never begins with a state that may be wrong: nothing could correct it then, and followers
   * would be sent it. Until `base` is confirmed, the log goes up to the last state that is.
   */
  trimTo(base: SnapshotMeta): void {
    const { index, term } = base.last;
    assert(this.store.termAt(index) === term, "a log is trimmed to a state of its own");
    if (this.trimming) {
      if (index > (this.unconfirmed?.last.index ?? 0)) this.unconfirmed = base;
      return;
    }
    if (this.sending > 0) return;
    const right = this.options.confirmedUpTo(index);
    this.unconfirmed = right < index ? base : null;
    const confirmed = right < index
      ? this.list().findLast(({ last }) => last.index <= right)
      : base;
    if (confirmed !== undefined) this.beginTrim(confirmed);
  }

  /** More of the states are confirmed: a trim that waited for that goes on. */
  confirmed(): void {
    const waiting = this.unconfirmed;
    if (waiting === null || this.trimming || this.closed) return;
    this.unconfirmed = null;
    if (this.list().includes(waiting)) this.trimTo(waiting);
  }

  private beginTrim(base: SnapshotMeta): void {
    const isNoted = unlessFull(() => this.store.noteBase(base), () => {
      this.logger.warn("no room to note a trim: nothing is dropped", { index: base.last.index });
    });
    if (!isNoted) return;
    this.notedBase = base.last;
    this.trimming = true;
    this.dropBefore(base).finally(() => {
      this.trimming = false;
    }).then(() => this.confirmed()).catch((error) => {
      // What could not be removed now goes with the next trim, or at the next start.
      if (!this.closed && !isDiskFull(error)) this.options.onFailed(error);
    });
  }

  /** Drops files one by one, in turns: to remove a large one takes its time. */
  private async dropBefore(base: SnapshotMeta): Promise<void> {
    await this.store.sync();
    // Meanwhile the log may have adopted a newer snapshot.
    if (this.closed || base.last.index <= (this.durableBase?.index ?? 0)) return;
    this.durableBase = base.last;
    this.options.onTrimmed(base);
    const olders = this.store.snapshots().filter(({ last }) => last.index < base.last.index);
    const steps = [
      () => this.store.dropSegment(),
      ...olders.map(({ last }) => this.store.retireSnapshot(last.index)),
    ];
    for (const step of steps) {
      while (step()) {
        await giveWay(this.options.clock);
        if (this.closed) return;
      }
    }
  }

  /** A follower is sent a state: until the returned function is called, nothing is trimmed. */
  hold(): () => void {
    this.sending += 1;
    let held = true;
    return () => {
      if (held) this.sending -= 1;
      held = false;
    };
  }

  /** Restores the machine from a snapshot that the log has just adopted. */
  adopted(meta: SnapshotMeta, machine: StateMachine): void {
    this.cancel();
    this.durableBase = meta.last;
    this.notedBase = meta.last;
    this.restoreAt(meta, machine);
    // A newer one may be stored by now, which is adopted next.
    this.removeForeign(meta.last.index);
  }

  /**
   * What a follower behind the log is sent: the oldest state from which the log goes on, also when
   * the trim that is under way has ended.
   */
  base(): SnapshotMeta | null {
    const needed = Math.max(this.store.firstIndex() - 1, this.notedBase?.index ?? 0);
    return this.list().find((meta) => meta.last.index >= needed) ?? null;
  }
}
