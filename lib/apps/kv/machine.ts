/**
 * MACHINE. This module implements the state machine of the key-value store. It validates every
 * command itself, even if a client already did, because a log entry may come from any node.
 *
 * Keys with a time to live expire in log order. Before a command takes effect, every key that is
 * due by the command's timestamp expires. No clock is read, so all replicas agree. A key remains
 * visible to every reader until an entry has expired it, and the leader proposes such an entry
 * promptly (`expirer.ts`).
 */

import { levelOf } from "../../base/levels.ts";
import { EVICTED_KEYS_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import { type Packable, unpack } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import type { StateReader } from "../../consensus/multiraft/snapshots/state_stream.ts";
import { AppMachine } from "../replicated_app/machine.ts";
import { digestFrom, digestOf } from "../replicated_app/request_memory.ts";
import { kvApp } from "./application.ts";
import { type PackedChange, type PackedEntry, Store } from "./store.ts";

/**
 * Older snapshots store commands up to this length in full, and only this many bytes of longer
 * ones.
 */
const SHORT_BYTES = 64;
/**
 * No key expires before these commands. A `postpone` already has the timestamp after the step, by
 * which its keys seem to be due. An expiry before a `raise` could repeat a revision.
 */
const BEFORE_EXPIRIES: ReadonlySet<string | undefined> = new Set(["postpone", "raise"]);

export class KvMachine extends AppMachine<Store> {
  protected state: Store;
  /** Converts the expiry times in responses to dates, which differ while the log is ahead. */
  toDate = (logTimeMs: number): number => logTimeMs;

  /** `stateBytes` is the maximum size of all keys and values, plus a fixed overhead per key. */
  constructor(private readonly stateBytes: number = limits.stateBytes) {
    super(kvApp);
    this.state = this.resetState();
  }

  get revision(): number {
    return this.state.revision;
  }

  /** The number of keys, their size and the size limit. */
  get usage(): Store["usage"] {
    return this.state.usage;
  }

  /** The next expiry time in milliseconds since 1970, or null if no key expires. */
  get nextExpiryMs(): number | null {
    return this.state.nextExpiryMs;
  }

  /** Whether the changes after a watcher's revision will soon be evicted. */
  isNearEviction(revision: number): boolean {
    return this.state.changes.isNearEviction(revision);
  }

  /**
   * Whether a key that starts with `prefix` changed after `revision`, or changes since then were
   * evicted.
   */
  hasChanges(prefix: string, revision: number): boolean {
    return this.state.changes.affectsPrefix(prefix, revision);
  }

  /** Advances a watcher's revision past evicted changes, unless one of their keys `matches`. */
  skipEvicted(matches: (key: string) => boolean, revision: number): number {
    return this.state.changes.skipEvicted(matches, revision);
  }

  override apply(command: Uint8Array, context: ApplyContext): Packable {
    this.state.storesEvictedKeys = levelOf(context) >= EVICTED_KEYS_LEVEL;
    const isAnyDue = (this.state.nextExpiryMs ?? Infinity) <= context.timeMs;
    if (isAnyDue && !BEFORE_EXPIRIES.has(kvApp.changes.unpack(command, levelOf(context))?.op)) {
      this.state.expireUntil(context.timeMs);
    }
    return super.apply(command, context);
  }

  timeStepCommand(stepMs: number): Uint8Array {
    return kvApp.encodeCommand({ op: "postpone", stepMs });
  }

  protected *read(head: readonly Packable[], reader: StateReader): Generator<void, Store, void> {
    const [revision] = head as readonly [number];
    const store = this.resetState();
    store.loadOrigin(head);
    for (const batch of reader.list()) {
      store.loadEntries(batch as unknown as PackedEntry[]);
      yield;
    }
    const listed = [...reader.list()].flat() as unknown as PackedChange[];
    store.loadChanges(listed, revision);
    return store;
  }

  protected readFirstVersion(body: readonly Packable[]): Store {
    const [revision, entries, changes] = body as unknown as readonly [
      number,
      readonly PackedEntry[],
      readonly PackedChange[],
    ];
    const store = this.resetState();
    store.loadEntries(entries);
    store.loadChanges(changes, revision);
    return store;
  }

  /**
   * Replaces the state with an empty one before a restore, because two full states might not fit
   * into memory.
   */
  private resetState(): Store {
    this.state = new Store(this.stateBytes, (logTimeMs) => this.toDate(logTimeMs));
    return this.state;
  }

  /** Older snapshots store a long command as its length, its checksum and its first bytes. */
  protected override olderDigest(stored: Uint8Array): number {
    if (stored.length <= SHORT_BYTES) return digestOf(stored);
    const sum = unpack(stored.subarray(0, stored.length - SHORT_BYTES));
    return digestFrom(...sum as [length: number, checksum: number]);
  }
}
