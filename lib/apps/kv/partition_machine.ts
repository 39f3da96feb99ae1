/**
 * MACHINE. This module adapts the store's state machine to a partition of a cluster. One entry holds
 * all commands of an event-loop turn. Request ids detect repeats, so no sessions are needed.
 */

import { levelOf } from "../../base/levels.ts";
import { EVICTED_KEYS_LEVEL, STORE_LEVEL } from "../../base/stored_levels.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import {
  restoreOutcome,
  type RestoreStep,
  restoreSteps,
  type StoreRestoreState,
} from "../../protocol/backups/store_backups.ts";
import { kvApp } from "./application.ts";
import { MAX_TIME_MS } from "./commands/skip.ts";
import { KvMachine } from "./machine.ts";
import { applyRestoreStep } from "./restore_steps.ts";
import type { StoredEntry } from "./store.ts";

/** The first element of an entry. The entries of all other partitions begin with a number. */
const TAG = "kv";
/** The first element of an entry that holds a step of a restore. */
const RESTORE_TAG = "kv.restore";

/** The size limit of a cluster's store, which shares the memory of a broker. */
export const CLUSTER_STORE_BYTES = 256 * 1024 * 1024;

export function encodeStoreEntry(commands: readonly Uint8Array[]): Uint8Array {
  return pack([TAG, ...commands]);
}

/** Returns the commands of an entry, or null if it is not an entry of the store. */
export function decodeStoreEntry(entry: Uint8Array): Uint8Array[] | null {
  try {
    const [tag, ...commands] = unpack(entry) as Packable[];
    return tag === TAG && commands.every((one) => one instanceof Uint8Array) ? commands : null;
  } catch {
    return null;
  }
}

export function encodeRestoreEntry(step: RestoreStep): Uint8Array {
  return pack([RESTORE_TAG, restoreSteps.encode(step)]);
}

/** Returns the step of a restore that an entry holds, or null if it is another kind of entry. */
export function decodeRestoreEntry(entry: Uint8Array): RestoreStep | null {
  try {
    const [tag, step] = unpack(entry) as Packable[];
    return tag === RESTORE_TAG ? restoreSteps.decode(step) : null;
  } catch {
    return null;
  }
}

export class StorePartitionMachine extends KvMachine {
  constructor() {
    super(CLUSTER_STORE_BYTES);
  }

  /** The revision of the empty store, or 0 until the first entry has been applied. */
  get firstRevision(): number {
    return this.state.firstRevision;
  }

  /** The state of the restore that keeps the store closed, or null if the store is open. */
  get unfinishedRestore(): StoreRestoreState | null {
    return this.state.isClosed ? this.state.restore : null;
  }

  /** Returns all keys and their entries in order. Later commands do not affect the result. */
  frozenEntries(): Iterable<readonly [string, StoredEntry]> {
    return this.state.entries.frozen();
  }

  /**
   * Returns one response for each command, which is null if the store is closed. The store needs
   * feature level 3, but releases up to 0.10.0 may write its first entries at a lower level.
   */
  override apply(entry: Uint8Array, context: ApplyContext): Packable {
    const raised = { ...context, level: Math.max(levelOf(context), STORE_LEVEL) };
    if (this.state.firstRevision === 0) this.startRevisions(context.timeMs);
    const commands = decodeStoreEntry(entry);
    if (commands === null) return this.applyRestoreEntry(entry, context);
    return commands.map((command) =>
      this.state.isClosed && isWriteToKey(command) ? null : super.apply(command, raised)
    );
  }

  override timeStepCommand(stepMs: number): Uint8Array {
    return encodeStoreEntry([super.timeStepCommand(stepMs)]);
  }

  /**
   * A new store may replace a lost one, and clients may take locks in it before any restore begins.
   * It therefore starts at the time in microseconds, above all revisions of earlier stores.
   */
  private startRevisions(timeMs: number): void {
    this.state.skipTo(Math.min(timeMs, MAX_TIME_MS) * 1_000);
    this.state.firstRevision = this.state.revision;
  }

  private applyRestoreEntry(entry: Uint8Array, context: ApplyContext): Packable {
    const { timeMs } = context;
    const step = decodeRestoreEntry(entry);
    if (step === null) return [];
    this.state.storesEvictedKeys = levelOf(context) >= EVICTED_KEYS_LEVEL;
    this.state.expireUntil(timeMs);
    const refusal = applyRestoreStep(this.state, step, timeMs);
    return restoreOutcome.encode({ refusal, restore: this.state.restore });
  }

  /** Loading a full store in one step would cause elections in the broker's other partitions. */
  *preload(parts: Iterable<Uint8Array>): Generator<void, () => void, void> {
    const loaded = new StorePartitionMachine();
    loaded.toDate = (logTimeMs) => this.toDate(logTimeMs);
    yield* loaded.restoreInSteps(parts);
    return () => this.takeStateOf(loaded);
  }
}

function isWriteToKey(bytes: Uint8Array): boolean {
  return "key" in (kvApp.decodeCommand(bytes) ?? {});
}
