/**
 * This randomized test checks the write queue against a model. A model core appends, overwrites,
 * commits and adopts snapshots, and the disk is sometimes full. A crash may come at any moment, so
 * after each write no entry may wrongly count as committed, and no message may have been sent
 * before its data is durable. At the end the log must equal the core's.
 */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { WriteQueue } from "../../../lib/consensus/multiraft/write_queue.ts";
import type {
  Entry,
  HardState,
  Index,
  LogId,
  Message,
  Ready,
  SnapshotMeta,
  Term,
} from "../../../lib/consensus/raft/types.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { commands, initialMembership } from "../storage/fixtures.ts";

const NO_STATE: HardState = { term: 0, vote: null, commit: 0 };

/** A log that stores only the terms of the entries after a snapshot. */
class ModelLog {
  base: LogId = { index: 0, term: 0 };
  terms: Term[] = [];

  get last(): Index {
    return this.base.index + this.terms.length;
  }

  termAt(index: Index): Term | null {
    if (index === this.base.index) return this.base.term;
    return this.terms[index - this.base.index - 1] ?? null;
  }

  append(entries: readonly Entry[]): void {
    for (const { index, term } of entries) {
      assert(index > this.base.index && index <= this.last + 1, `entry ${index} has no place`);
      this.terms.length = index - this.base.index - 1;
      this.terms.push(term);
    }
  }

  adopt({ index, term }: LogId): void {
    const kept = this.termAt(index) === term;
    this.terms = kept ? this.terms.slice(index - this.base.index) : [];
    this.base = { index, term };
  }
}

/** A log on a disk that may have space only for hard states, or for nothing. */
class ModelDisk extends ModelLog {
  room: "all" | "hard states" | "none" = "all";
  hardState = NO_STATE;

  /** `onWritten` is called after each write, because a crash may come before the next. */
  constructor(private readonly onWritten: (disk: ModelDisk) => void) {
    super();
  }

  store(): LogStore {
    return {
      termAt: (index: Index) => this.termAt(index),
      append: (hardState: HardState | null, entries: readonly Entry[]) => {
        this.need(entries.length > 0);
        this.append(entries);
        this.hardState = hardState ?? this.hardState;
        this.onWritten(this);
      },
      adoptSnapshot: ({ last }: SnapshotMeta, hardState: HardState) => {
        this.need(true);
        this.adopt(last);
        this.hardState = hardState;
        this.onWritten(this);
      },
    } as unknown as LogStore;
  }

  private need(much: boolean): void {
    if (this.room === "all" || (this.room === "hard states" && !much)) return;
    throw new TrilogError("disk_full", "Cannot write: no space left");
  }
}

/** A model of a Raft core that produces Readys. */
class ModelCore extends ModelLog {
  term = 1;
  commit: Index = 0;
  /** The term of each committed entry, or 0 if only a snapshot contains it. */
  readonly committed: Term[] = [0];
  private durable: Index = 0;
  private unsynced: { readonly sequence: number; last: Index }[] = [];
  private stored = NO_STATE;
  private sequence = 0;

  constructor(private readonly random: Prng) {
    super();
  }

  next(): Ready {
    const act = this.random.below(10);
    const snapshot = act < 2 ? this.takeSnapshot() : null;
    const entries = act < 7 && (snapshot === null || this.random.chance(0.3)) ? this.extend() : [];
    if (act === 7) this.term += 1;
    if (act > 7) this.commitTo(this.commit + this.random.below(this.last - this.commit + 1));
    const known = Math.max(Math.min(this.commit, this.durable), this.stored.commit);
    const commit = Math.max(known, snapshot?.last.index ?? 0);
    this.stored = { term: this.term, vote: null, commit };
    this.sequence += 1;
    this.unsynced.push({ sequence: this.sequence, last: this.last });
    const rest = { messages: [], committed: [], fetches: [], snapshotsToSend: [], outcomes: [] };
    const messagesAfterSync = [this.acknowledgement()];
    const written = { snapshot, entries, hardState: this.stored, messagesAfterSync };
    return { sequence: this.sequence, mustSync: true, ...written, ...rest };
  }

  synced(sequence: number): void {
    for (const ready of this.unsynced) {
      if (ready.sequence <= sequence) this.durable = Math.max(this.durable, ready.last);
    }
    this.unsynced = this.unsynced.filter((ready) => ready.sequence > sequence);
  }

  /** Appends new entries, possibly overwriting uncommitted ones. */
  private extend(): Entry[] {
    const replaces = this.random.chance(0.4) && this.last > this.commit;
    const from = replaces
      ? this.commit + 1 + this.random.below(this.last - this.commit)
      : this.last + 1;
    if (replaces) this.cut(from - 1);
    const term = this.term += Number(replaces);
    const entries = commands(from, from + this.random.below(4), term, 0);
    this.append(entries);
    return entries;
  }

  private commitTo(index: Index): void {
    for (let at = this.commit + 1; at <= index; at += 1) this.committed[at] = this.termAt(at)!;
    this.commit = index;
  }

  private takeSnapshot(): SnapshotMeta {
    const index = this.commit + 1 + this.random.below(8);
    const own = this.random.chance(0.5) ? this.termAt(index) : null;
    if (own === null) {
      this.cut(this.commit);
      this.term += 1;
      for (let at = this.commit + 1; at <= index; at += 1) this.committed[at] = 0;
      this.commit = index;
    } else this.commitTo(index);
    const last = { index, term: own ?? this.term };
    this.committed[index] = last.term;
    this.adopt(last);
    return { last, timeMs: 0, membership: initialMembership };
  }

  /** Stops counting entries after `last` as durable, even if a sync in flight covers them. */
  private cut(last: Index): void {
    this.durable = Math.min(this.durable, last);
    for (const ready of this.unsynced) ready.last = Math.min(ready.last, last);
  }

  private acknowledgement(): Message {
    const envelope = { from: "b", to: "a", term: this.term, round: 1 };
    return { kind: "append_response", ...envelope, prevIndex: 0, match: this.last, hint: null };
  }
}

function checkCrash(disk: ModelDisk, core: ModelCore): void {
  const { base, last, hardState } = disk;
  for (let at = base.index + 1; at <= Math.min(hardState.commit, last); at += 1) {
    assertEquals(disk.termAt(at), core.committed[at], `entry ${at} counts as committed`);
  }
}

function checkPromises(messages: readonly Message[], disk: ModelDisk): void {
  for (const message of messages) {
    assert(message.kind === "append_response");
    const { term, hardState } = { ...message, hardState: disk.hardState };
    assert(hardState.term >= term, "a term is durable before a message names it");
    if (hardState.term === term) assert(disk.last >= message.match!, "entries are, too");
  }
}

Deno.test("a random core and a disk that is sometimes full end with the same log", () => {
  for (let seed = 1; seed <= 2_000; seed += 1) {
    const random = new Prng(seed);
    const core = new ModelCore(random);
    const disk = new ModelDisk((written) => checkCrash(written, core));
    const queue = new WriteQueue(disk.store(), NO_STATE, () => {});
    for (let step = 0; step < 25; step += 1) {
      if (random.chance(0.3)) {
        disk.room = (["all", "hard states", "none"] as const)[random.below(3)];
      }
      if (random.chance(0.3)) queue.retry();
      queue.enqueue(core.next());
      queue.checkInvariants();
      if (!queue.wantsSync || random.chance(0.5)) continue;
      const { messages, sequence } = queue.startSync();
      queue.finishSync();
      checkPromises(messages, disk);
      core.synced(sequence);
    }
    disk.room = "all";
    assert(queue.retry());
    assertEquals([disk.base, disk.terms, disk.hardState.term], [core.base, core.terms, core.term]);
  }
});
