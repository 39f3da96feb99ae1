/**
 * PURE. This module holds the state of the key-value store, a sorted map from byte keys to byte
 * values. Every change gets a higher number, called its revision, and remains available to the
 * `watch` command for a while.
 */

import { batched } from "../../base/collections/batched.ts";
import { mix, mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { storeRestore, type StoreRestoreState } from "../../protocol/backups/store_backups.ts";
import type { FrozenState } from "../replicated_app/machine.ts";
import { type Change, type ChangeKind, ChangeLog, type Gap } from "./changes.ts";
import type { EvictedKey } from "./evicted_keys.ts";
import { type Expiry, ExpiryHeap } from "./expiries.ts";
import { byteAt, bytesOf, keyOf, type StoredBytes, toStored } from "./stored_bytes.ts";
import { OrderedMap } from "./ordered_map.ts";

/** The target size of one snapshot frame of keys and values. */
const FRAME_BYTES = 64 * 1024;
/** The overhead that is counted for each key in addition to the bytes of the key and value. */
export const KEY_OVERHEAD_BYTES = 64;
/** The length of a snapshot's head in a cluster's store, including the number of requests. */
const CLUSTER_HEAD_VALUES = 5;

export interface StoredEntry {
  readonly value: StoredBytes;
  readonly revision: number;
  /** The expiry, or null if the key does not expire. */
  readonly expiry: Expiry | null;
}

export type PackedEntry = readonly [
  key: Uint8Array,
  value: Uint8Array,
  revision: number,
  expiresAtMs: number | null,
];
export type PackedChange =
  | readonly [kind: ChangeKind, key: Uint8Array, value: Uint8Array | null]
  | readonly [kind: "gap", width: number]
  | readonly [kind: "evicted", key: Uint8Array | null, previousRevision: number];

export class Store {
  readonly entries = new OrderedMap<StoredEntry>();
  /** Whether the entry that is being applied has a feature level that stores evicted keys. */
  storesEvictedKeys = false;
  changes = new ChangeLog();
  private readonly expiries = new ExpiryHeap();
  /** The current size of the state, which must not exceed {@link limits.stateBytes}. */
  private usedBytes = 0;
  /** The sum of {@link checksumOf} over all keys, modulo 2^32. */
  private contentSum = 0;
  private lastRevision = 0;
  /** The revision of the empty store. It is 0 except in the store of a cluster. */
  firstRevision = 0;
  /** The state of the latest restore from a backup, or null if there was none. */
  restore: StoreRestoreState | null = null;

  /**
   * `stateBytes` is the maximum size of all keys and values, plus a fixed overhead per key. `toDate`
   * converts a log time for the response to a query.
   */
  constructor(
    private readonly stateBytes: number,
    private readonly toDate: (logTimeMs: number) => number = (logTimeMs) => logTimeMs,
  ) {}

  /** Returns the date at which an entry expires, or null. Commands must not depend on it. */
  expiryDateOf({ expiry }: StoredEntry): number | null {
    return expiry && this.toDate(expiry.atMs);
  }

  /** The revision of the latest change, or the end of a later gap. */
  get revision(): number {
    return this.lastRevision;
  }

  get usage() {
    return { keys: this.entries.size, sizeBytes: this.usedBytes, limitBytes: this.stateBytes };
  }

  /** The next expiry time in milliseconds since 1970, or null if no key expires. */
  get nextExpiryMs(): number | null {
    return this.expiries.first?.atMs ?? null;
  }

  /** Whether an unfinished restore keeps clients out. */
  get isClosed(): boolean {
    return this.restore !== null && this.restore.phase !== "done";
  }

  /** Whether any key has no time to live. */
  get hasPermanentKeys(): boolean {
    return this.entries.size > this.expiries.size;
  }

  /** Whether a key that does not exist can be added. */
  hasRoomFor(key: string, value: Uint8Array): boolean {
    return this.usedBytes + sizeOf(key, value) <= this.stateBytes;
  }

  /** Expires every key that is due at `timeMs`, earliest first. */
  expireUntil(timeMs: number): void {
    for (let due = this.expiries.first; due !== null; due = this.expiries.first) {
      if (due.atMs > timeMs) return;
      this.delete(due.key, "expire");
    }
  }

  /** Sets a value and returns the revision of the change, or null if the store is full. */
  set(key: string, value: Uint8Array, expiresAtMs: number | null): number | null {
    const before = this.entries.get(key);
    const growth = sizeOf(key, value) - (before === undefined ? 0 : sizeOf(key, before.value));
    if (growth > 0 && this.usedBytes + growth > this.stateBytes) return null;
    const stored = toStored(value);
    const revision = this.addChange("set", key, stored);
    this.put(key, before, stored, revision, expiresAtMs);
    return revision;
  }

  /** Sets a key's expiry time and returns its revision, or null if there is no such key. */
  renew(key: string, expiresAtMs: number): number | null {
    const entry = this.entries.get(key);
    if (entry === undefined) return null;
    this.put(key, entry, entry.value, entry.revision, expiresAtMs);
    return entry.revision;
  }

  /**
   * Raises the revision to at least `revision` and discards the retained changes, so that every
   * watcher must list the keys again. Keys that expire get new revisions, because they may be locks
   * that passed to other holders in the lost history. Their former tokens then pass no fence.
   */
  skipTo(revision: number): void {
    this.lastRevision = Math.max(this.lastRevision + 1, revision);
    for (const key of this.expiries.keys().sort()) {
      const entry = this.entries.get(key)!;
      this.put(key, entry, entry.value, this.lastRevision += 1, entry.expiry!.atMs);
    }
    this.changes = new ChangeLog(this.lastRevision);
  }

  /** Raises the revision to `revision` if it is lower. Keys and watchers are not affected. */
  leaveGapTo(revision: number): void {
    const width = revision - this.lastRevision;
    if (width <= 0) return;
    this.lastRevision = revision;
    this.changes.add({ revision, kind: "gap", width }, this.storesEvictedKeys);
  }

  /** Adds `stepMs` to every expiry time. Like a renewal, this is not a change. */
  postponeExpiries(stepMs: number): void {
    for (const key of this.expiries.keys()) {
      this.renew(key, this.entries.get(key)!.expiry!.atMs + stepMs);
    }
  }

  /** Deletes a key, which must exist. */
  delete(key: string, kind: "delete" | "expire"): void {
    const entry = this.entries.get(key)!;
    this.release(key, entry);
    if (entry.expiry !== null) this.expiries.remove(entry.expiry);
    this.entries.delete(key);
    this.addChange(kind, key, null);
  }

  /**
   * Returns a checksum of every key's revision and expiry, and of three sample bytes of its value.
   */
  checksum(): number {
    const sum = mixOf(this.contentSum, this.usedBytes, this.lastRevision);
    return this.restore === null ? sum : mixOf(sum, this.restore.loaded, Number(this.isClosed));
  }

  /** Returns a point-in-time view of the state. Its frames are built lazily. */
  frozen(): FrozenState {
    const [entries, changes] = [this.entries.frozen(), this.changes.all()];
    const { firstRevision, restore } = this;
    const origin = firstRevision > 0
      ? [firstRevision, restore && storeRestore.encode(restore)]
      : [];
    return {
      head: [this.lastRevision, changes.length, ...origin],
      lists: framesOf(entries, this.changes.evictedKeys.stored(), changes),
    };
  }

  /** Loads the values that only a cluster's store has in the head of its snapshots. */
  loadOrigin(head: readonly Packable[]): void {
    if (head.length < CLUSTER_HEAD_VALUES) return;
    const [, , firstRevision, restore] = head;
    this.firstRevision = firstRevision as number;
    this.restore = restore === null ? null : storeRestore.decode(restore, "restore");
  }

  /** Loads entries from a snapshot into an empty store. Call it before loading the changes. */
  loadEntries(entries: readonly PackedEntry[]): void {
    for (const [bytes, value, revision, expiresAtMs] of entries) {
      const key = keyOf(bytes);
      this.put(key, this.entries.get(key), toStored(value), revision, expiresAtMs);
    }
  }

  /** Loads the changes from a snapshot. `revision` is the revision of the last one. */
  loadChanges(changes: readonly PackedChange[], revision: number): void {
    const span = changes.filter(([kind]) => kind !== "evicted")
      .reduce((sum, change) => sum + (change[0] === "gap" ? change[1] : 1), 0);
    this.lastRevision = revision - span;
    this.changes = new ChangeLog(this.lastRevision);
    for (const change of changes) {
      if (change[0] === "gap") this.leaveGapTo(this.lastRevision + change[1]);
      else if (change[0] === "evicted") {
        this.changes.evictedKeys.add(change[1] && keyOf(change[1]), change[2], true);
      } else this.addChange(change[0], keyOf(change[1]), change[2] && toStored(change[2]));
    }
  }

  private addChange(kind: ChangeKind, key: string, value: StoredBytes | null): number {
    this.lastRevision += 1;
    this.changes.add({ revision: this.lastRevision, kind, key, value }, this.storesEvictedKeys);
    return this.lastRevision;
  }

  private put(
    key: string,
    before: StoredEntry | undefined,
    value: StoredBytes,
    revision: number,
    expiresAtMs: number | null,
  ): void {
    if (before !== undefined) this.release(key, before);
    const former = before?.expiry ?? null;
    const expiry = expiresAtMs === null ? null : this.expiries.add(key, expiresAtMs, former);
    if (expiry === null && former !== null) this.expiries.remove(former);
    const next = { value, revision, expiry };
    this.entries.set(key, next);
    this.usedBytes += sizeOf(key, value);
    this.contentSum = (this.contentSum + checksumOf(next)) | 0;
  }

  /** Subtracts a key's old entry from the size and the checksum. */
  private release(key: string, before: StoredEntry): void {
    this.usedBytes -= sizeOf(key, before.value);
    this.contentSum = (this.contentSum - checksumOf(before)) | 0;
  }
}

/**
 * Yields the entries and then the changes in batches. Each of the two lists ends with null, and the
 * second one begins with the evicted keys.
 */
function* framesOf(
  entries: Iterable<readonly [string, StoredEntry]>,
  evictedKeys: Iterable<EvictedKey>,
  changes: readonly (Change | Gap)[],
): Generator<Packable, void, void> {
  for (const batch of batched(entries, ([key, { value }]) => sizeOf(key, value), FRAME_BYTES)) {
    yield batch.map(([key, { value, revision, expiry }]) => {
      return [bytesOf(key), bytesOf(value), revision, expiry?.atMs ?? null];
    });
  }
  yield null;
  const sizeOfEvicted = ([key]: EvictedKey) => KEY_OVERHEAD_BYTES + (key?.length ?? 0);
  for (const batch of batched(evictedKeys, sizeOfEvicted, FRAME_BYTES)) {
    yield batch.map(([key, revision]) => ["evicted", key === null ? null : bytesOf(key), revision]);
  }
  const sizeOfChange = (change: Change | Gap) =>
    change.kind === "gap" ? KEY_OVERHEAD_BYTES : sizeOf(change.key, change.value);
  for (const batch of batched(changes, sizeOfChange, FRAME_BYTES)) yield batch.map(packedChangeOf);
  yield null;
}

function packedChangeOf(change: Change | Gap): PackedChange {
  if (change.kind === "gap") return [change.kind, change.width];
  const { kind, key, value } = change;
  return [kind, bytesOf(key), value === null ? null : bytesOf(value)];
}

/**
 * Returns the checksum of an entry. The key's bytes are not included, because the entry's revision
 * already identifies the key.
 */
function checksumOf({ value, revision, expiry }: StoredEntry): number {
  const { length } = value;
  const bytes = length === 0
    ? 0
    : byteAt(value, 0) | byteAt(value, length >> 1) << 8 | byteAt(value, length - 1) << 16;
  return mix(mix(revision, bytes), expiry?.atMs ?? 0);
}

function sizeOf(key: string, value: StoredBytes | null): number {
  return key.length + (value?.length ?? 0) + KEY_OVERHEAD_BYTES;
}
