/**
 * This module keeps the point-in-time views of the store that backups read in pages. A view shares
 * its keys and values with the store, so it costs only the memory of those that have been replaced.
 */

import { keyValueOf } from "../apps/kv/commands/get.ts";
import type { StorePartitionMachine } from "../apps/kv/partition_machine.ts";
import type { StoredEntry } from "../apps/kv/store.ts";
import { bytesOf } from "../apps/kv/stored_bytes.ts";
import type { Clock, Timer } from "../base/time/clock.ts";
import { KEY_PAGE, type SavedKeys } from "../protocol/backups/store_backups.ts";
import type { KeyValue } from "../protocol/store_format.ts";

/** A further view replaces the one that was used least recently. */
const MAX_VIEWS = 3;
/** The time after which an unused view is dropped, because its backup has probably died. */
const IDLE_MS = 120_000;

export const NO_VIEW: SavedKeys = { state: "lost", revision: 0, keys: 0, entries: [] };

type Item = readonly [string, StoredEntry];

class View {
  timer: Timer | null = null;
  private readonly revision: number;
  private readonly keys: number;
  private readonly items: Iterator<Item>;
  private nextItem: IteratorResult<Item>;
  /** The latest page, which a retry reads again, and the number of keys before it. */
  private entries: KeyValue[] = [];
  private first = 0;

  constructor(machine: StorePartitionMachine) {
    this.revision = machine.revision;
    this.keys = machine.usage.keys;
    this.items = machine.frozenEntries()[Symbol.iterator]();
    this.nextItem = this.items.next();
  }

  page(first: number): SavedKeys {
    if (first === this.first + this.entries.length) {
      this.first = first;
      this.entries = this.readPage();
    }
    const { revision, keys, entries } = this;
    return first === this.first ? { state: "ok", revision, keys, entries } : NO_VIEW;
  }

  private readPage(): KeyValue[] {
    const entries: KeyValue[] = [];
    for (let bytes = 0; !this.nextItem.done; this.nextItem = this.items.next()) {
      const [key, entry] = this.nextItem.value;
      bytes += key.length + entry.value.length;
      if (entries.length === KEY_PAGE.keys || (bytes > KEY_PAGE.bytes && entries.length > 0)) break;
      entries.push(keyValueOf(bytesOf(key), entry, entry.expiry?.atMs ?? null));
    }
    return entries;
  }
}

export class StoreViews {
  /** The views by id, with the least recently used one first. */
  private readonly views = new Map<string, View>();

  constructor(private readonly machine: StorePartitionMachine, private readonly clock: Clock) {}

  /** Returns the page after the first `first` keys. The first page creates the view. */
  page(viewId: string, first: number): SavedKeys {
    const view = this.views.get(viewId) ?? (first === 0 ? new View(this.machine) : null);
    if (view === null) return NO_VIEW;
    this.drop(viewId);
    if (this.views.size === MAX_VIEWS) this.drop(this.views.keys().next().value!);
    this.views.set(viewId, view);
    view.timer = this.clock.after(IDLE_MS, () => this.drop(viewId));
    return view.page(first);
  }

  close(): void {
    for (const viewId of [...this.views.keys()]) this.drop(viewId);
  }

  private drop(viewId: string): void {
    this.views.get(viewId)?.timer?.cancel();
    this.views.delete(viewId);
  }
}
