/**
 * This helper models a log. It records the states that the log passed through and which of them
 * were acknowledged, to determine the valid states after a crash.
 */

import { assert } from "@std/assert";
import type { Entry, HardState, SnapshotMeta } from "../../../lib/consensus/raft/types.ts";
import type { LogStore } from "../../../lib/consensus/storage/store.ts";
import { allEntries, membershipOf, storeSnapshot, trim } from "./fixtures.ts";

/** The content of a log as Raft sees it. */
export interface State {
  readonly hardState: HardState;
  readonly base: SnapshotMeta | null;
  /** The entries above the base. */
  readonly entries: readonly Entry[];
}

/** A state, and the number of disk changes after which the log could first be in it. */
export interface RecordedState {
  readonly state: State;
  readonly since: number;
}

const START: State = { hardState: { term: 0, vote: null, commit: 0 }, base: null, entries: [] };

/** Runs a script on a log and records every state and acknowledgement. */
export class Recorder {
  readonly passed: RecordedState[];
  /** After `from` disk changes, recovery must find the state numbered `state` or a later one. */
  readonly acknowledged: { readonly state: number; readonly from: number }[] = [];

  /** `changes` returns the number of disk changes. `start` is the log's initial content. */
  constructor(
    readonly log: LogStore,
    private readonly changes: () => number,
    start: State = START,
  ) {
    this.passed = [{ state: start, since: 0 }];
    this.acknowledged.push({ state: 0, from: changes() });
  }

  /** The current content of the log. */
  get state(): State {
    return this.passed[this.passed.length - 1].state;
  }

  private recordState(state: State): void {
    this.passed.push({ state, since: this.changes() });
  }

  append(hardState: HardState | null, entries: readonly Entry[]): void {
    if (hardState !== null) this.recordState({ ...this.state, hardState });
    for (const entry of entries) {
      const before = this.state.entries.filter((item) => item.index < entry.index);
      this.recordState({ ...this.state, entries: [...before, entry] });
    }
    this.log.append(hardState, entries);
  }

  acknowledge(): void {
    this.acknowledged.push({ state: this.passed.length - 1, from: this.changes() });
  }

  sync(): void {
    this.log.syncNow();
    this.acknowledge();
  }

  snapshot(index: number, term: number): SnapshotMeta {
    return storeSnapshot(this.log, index, term, new Uint8Array(150), membershipOf("r1", "r2"));
  }

  trim(base: SnapshotMeta): void {
    const entries = this.state.entries.filter((entry) => entry.index > base.last.index);
    this.recordState({ ...this.state, base, entries });
    trim(this.log, base);
    this.acknowledge();
  }

  /**
   * Records the base of a trim. `sync` makes it durable, and {@link dropBefore} deletes the
   * segments.
   */
  noteBase(base: SnapshotMeta): void {
    const entries = this.state.entries.filter((entry) => entry.index > base.last.index);
    this.recordState({ ...this.state, base, entries });
    this.log.recordBase(base);
  }

  dropBefore({ last }: SnapshotMeta): void {
    while (this.log.dropSegment());
    for (const older of this.log.snapshots().filter((meta) => meta.last.index < last.index)) {
      const free = this.log.retireSnapshot(older.last.index);
      while (free());
    }
  }

  adopt(base: SnapshotMeta, hardState: HardState): void {
    const kept = this.log.termAt(base.last.index) === base.last.term;
    const after = this.state.entries.filter((entry) => entry.index > base.last.index);
    if (kept) this.recordState({ ...this.state, hardState });
    this.recordState({ hardState, base, entries: kept ? after : [] });
    this.log.adoptSnapshot(base, hardState);
    this.acknowledge();
  }
}

export function stateOf(log: LogStore): State {
  const { hardState, snapshot } = log.recovered;
  const from = (snapshot?.last.index ?? 0) + 1;
  assert(log.firstIndex() <= from, "the entries reach down to the base");
  assert(hardState.commit <= log.lastIndex(), "no more is committed than is there");
  return { hardState, base: snapshot, entries: allEntries(log, from) };
}

/**
 * Returns a state in comparable form. A log may lose its commit index, but it never exceeds the
 * last entry.
 */
export function comparable(state: State): string {
  const last = state.entries.at(-1)?.index ?? state.base?.last.index ?? 0;
  const commit = Math.min(state.hardState.commit, last);
  return JSON.stringify({ ...state, hardState: { ...state.hardState, commit } });
}

/**
 * Whether `found` is a valid state after a crash that followed `count` disk changes, meaning the
 * last acknowledged state or a later one.
 */
export function isValidAfterCrash(run: Recorder, count: number, found: State): boolean {
  const acknowledged = run.acknowledged.filter((item) => item.from <= count).at(-1)?.state ?? 0;
  const wanted = comparable(found);
  return run.passed.slice(acknowledged)
    .some(({ state, since }) => since <= count && comparable(state) === wanted);
}
