/**
 * MACHINE. The entry of a round names the keys whose jobs it starts under a rate for each key, so
 * that the successor of a failed coordinator knows how much of each rate has been used.
 */

import * as t from "../../../base/encoding/codec.ts";
import { xxHash32 } from "../../../protocol/batch/xxhash32.ts";
import { keyOfName } from "../keys/key_names.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { slotOf } from "./start_table.ts";

/** The table has at most this many counts. A key takes one for each slot in which it has started. */
export const MAX_KEY_COUNTS = 50_000;

/** The hash of the key of each start. */
export const entryKeyStarts = t.nullable(t.list(t.record({
  group: t.name,
  hashes: t.list(t.whole),
})));
export type EntryKeyStarts = t.Decoded<typeof entryKeyStarts>;

export const storedKeyStarts = t.nullable(t.list(t.record({
  group: t.name,
  slots: t.list(t.record({
    lastMs: t.whole,
    untilMs: t.whole,
    hashes: t.list(t.whole),
    counts: t.list(t.whole),
  })),
})));
type StoredKeyStarts = t.Decoded<typeof storedKeyStarts>;

export interface KeySlot {
  /** The time of the last start. */
  readonly lastMs: number;
  /** The number of starts for each hash. */
  readonly counts: Map<number, number>;
}

/** A slot has its own end, so that it also expires if its group starts no further job. */
type ExpiringSlot = KeySlot & { readonly untilMs: number };

/** Two keys with the same hash are charged with each other's starts, so neither exceeds its rate. */
export function hashOfKey(name: string): number {
  return xxHash32(keyOfName(name)!) >>> 0;
}

export class KeyStartTable {
  /** The slots of each group, oldest first, in log time. */
  private readonly groups = new Map<string, ExpiringSlot[]>();
  private size = 0;

  constructor(stored: StoredKeyStarts = null) {
    for (const { group, slots } of stored ?? []) {
      const decoded = slots.map(({ hashes, counts, ...times }) => (
        { ...times, counts: new Map(hashes.map((hash, at) => [hash, counts[at]])) }
      ));
      this.groups.set(group, decoded);
      this.size += sizeOf(decoded);
    }
  }

  /** Returns a copy, because later entries add the starts that their leader counts by itself. */
  of(group: string): KeySlot[] {
    return (this.groups.get(group) ?? [])
      .map(({ lastMs, counts }) => ({ lastMs, counts: new Map(counts) }));
  }

  record({ name, settings }: WorkGroup, hashes: readonly number[], timeMs: number): void {
    const periodMs = settings.perKey?.rate?.periodMs;
    if (periodMs === undefined || hashes.length === 0) return;
    const slots = this.groups.getOrInsert(name, []);
    const last = slots.at(-1);
    const isSameSlot = last && slotOf(last.lastMs, periodMs) === slotOf(timeMs, periodMs);
    const counts = isSameSlot ? slots.pop()!.counts : new Map<number, number>();
    this.size -= counts.size;
    for (const hash of hashes) counts.set(hash, (counts.get(hash) ?? 0) + 1);
    this.size += counts.size;
    slots.push({ lastMs: timeMs, untilMs: timeMs + periodMs, counts });
    while (this.size > MAX_KEY_COUNTS) this.dropFromLargest();
  }

  expire(timeMs: number): void {
    for (const [group, slots] of this.groups) {
      while (slots.length > 0 && slots[0].untilMs <= timeMs) this.dropOldest(group);
    }
  }

  forget(group: string): void {
    while (this.groups.has(group)) this.dropOldest(group);
  }

  store(): StoredKeyStarts {
    if (this.groups.size === 0) return null;
    return [...this.groups.keys()].sort().map((group) => ({
      group,
      slots: this.groups.get(group)!.map(({ counts, ...times }) => (
        { ...times, hashes: [...counts.keys()], counts: [...counts.values()] }
      )),
    }));
  }

  /** A queue with very many keys must not displace the counts of its neighbours. */
  private dropFromLargest(): void {
    const sizes = [...this.groups.keys()].sort()
      .map((group) => ({ group, size: sizeOf(this.groups.get(group)!) }));
    this.dropOldest(sizes.reduce((most, one) => one.size > most.size ? one : most).group);
  }

  private dropOldest(group: string): void {
    const slots = this.groups.get(group)!;
    this.size -= slots.shift()!.counts.size;
    if (slots.length === 0) this.groups.delete(group);
  }
}

function sizeOf(slots: readonly KeySlot[]): number {
  return slots.reduce((sum, { counts }) => sum + counts.size, 0);
}
