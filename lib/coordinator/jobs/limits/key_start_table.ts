/**
 * MACHINE. The entry of a round names the keys whose jobs it starts under a rate for each key, so
 * that the successor of a failed coordinator knows how much of each rate has been used.
 */

import * as t from "../../../base/encoding/codec.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import { xxHash32 } from "../../../protocol/batch/xxhash32.ts";
import { keyOfName } from "../keys/key_names.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { slotOf } from "./start_table.ts";

/** The table has at most this many counts. A key takes one for each slot in which it has started. */
export const MAX_KEY_COUNTS = 50_000;
/** In a full table, slots grow to this many times their usual length, or a third of a period. */
const MAX_WIDTH = 32;
/** One period overlaps this many of the widest slots. */
export const WIDE_SLOTS = 5;

/** The hash of the key of each start. */
export const entryKeyStarts = t.nullable(t.list(t.record({
  group: t.name,
  hashes: t.list(t.whole),
})));
export type EntryKeyStarts = t.Decoded<typeof entryKeyStarts>;

export const storedKeyStarts = t.nullable(t.list(t.record({
  group: t.name,
  width: t.whole,
  slots: t.list(t.record({ lastMs: t.whole, hashes: t.list(t.whole), counts: t.list(t.whole) })),
})));
type StoredKeyStarts = t.Decoded<typeof storedKeyStarts>;

export interface KeySlot<Time extends number = LogMs> {
  /** The time of the last start. */
  readonly lastMs: Time;
  /** The number of starts for each hash. */
  readonly counts: Map<number, number>;
}

interface GroupSlots {
  /** The length of a slot, as a multiple of the usual one. */
  width: number;
  /** The oldest slot is first. */
  readonly slots: KeySlot[];
}

/** Two keys with the same hash are charged with each other's starts, so neither exceeds its rate. */
export function hashOfKey(name: string): number {
  return xxHash32(keyOfName(name)!) >>> 0;
}

export class KeyStartTable {
  private readonly groups = new Map<string, GroupSlots>();
  private size = 0;

  constructor(
    private readonly groupOf: (name: string) => WorkGroup | undefined,
    stored: StoredKeyStarts = null,
  ) {
    for (const { group, width, slots: storedSlots } of stored ?? []) {
      const slots = storedSlots.map(({ lastMs, hashes, counts }) => (
        { lastMs, counts: new Map(hashes.map((hash, at) => [hash, counts[at]])) }
      ));
      this.groups.set(group, { width, slots });
      this.size += sizeOf(slots);
    }
  }

  /** Returns a copy, because later entries add the starts that their leader counts by itself. */
  of(group: string): KeySlot[] {
    return (this.groups.get(group)?.slots ?? [])
      .map(({ lastMs, counts }) => ({ lastMs, counts: new Map(counts) }));
  }

  /** Is called for every round, so that the starts of an idle group also expire. */
  apply(starts: EntryKeyStarts, timeMs: LogMs): void {
    for (const [group, { slots }] of this.groups) {
      const startedByMs = timeMs - this.periodOf(group);
      while (slots.length > 0 && slots[0].lastMs <= startedByMs) this.dropOldest(group);
    }
    for (const { group, hashes } of starts ?? []) {
      if (this.periodOf(group) === 0) continue;
      const counts = new Map<number, number>();
      for (const hash of hashes) counts.set(hash, (counts.get(hash) ?? 0) + 1);
      this.append(group, { lastMs: timeMs, counts });
    }
    while (this.size > MAX_KEY_COUNTS) this.shrink(this.largestGroup());
  }

  forget(group: string): void {
    while (this.groups.has(group)) this.dropOldest(group);
  }

  store(): StoredKeyStarts {
    if (this.groups.size === 0) return null;
    return [...this.groups.keys()].sort().map((group) => {
      const { width, slots } = this.groups.get(group)!;
      const stored = slots.map(({ lastMs, counts }) => (
        { lastMs, hashes: [...counts.keys()], counts: [...counts.values()] }
      ));
      return { group, width, slots: stored };
    });
  }

  private periodOf(group: string): number {
    return this.groupOf(group)?.settings.perKey?.rate?.periodMs ?? 0;
  }

  /** Adds starts to the newest slot, or begins the next one with them. */
  private append(group: string, added: KeySlot): void {
    const { width, slots } = this.groups.getOrInsert(group, { width: 1, slots: [] });
    const numberOf = ({ lastMs }: KeySlot) =>
      Math.floor(slotOf(lastMs, this.periodOf(group)) / width);
    const isSameSlot = slots.length > 0 && numberOf(slots.at(-1)!) === numberOf(added);
    const counts = isSameSlot ? slots.pop()!.counts : new Map<number, number>();
    this.size -= counts.size;
    for (const [hash, count] of added.counts) counts.set(hash, (counts.get(hash) ?? 0) + count);
    this.size += counts.size;
    slots.push({ lastMs: added.lastMs, counts });
  }

  /** A queue with very many keys must not displace the counts of its neighbours. */
  private largestGroup(): string {
    return [...this.groups.keys()].sort()
      .map((group) => ({ group, size: sizeOf(this.groups.get(group)!.slots) }))
      .reduce((most, one) => one.size > most.size ? one : most).group;
  }

  /** Wider slots only make starts count for longer, so dropping the oldest starts comes last. */
  private shrink(group: string): void {
    const own = this.groups.get(group)!;
    if (own.width < MAX_WIDTH) {
      own.width *= 2;
      this.size -= sizeOf(own.slots);
      for (const slot of own.slots.splice(0)) this.append(group, slot);
      return;
    }
    const { counts } = own.slots[0];
    const excess = this.size - MAX_KEY_COUNTS;
    if (excess >= counts.size) return this.dropOldest(group);
    for (const hash of counts.keys().take(excess)) counts.delete(hash);
    this.size -= excess;
  }

  private dropOldest(group: string): void {
    const { slots } = this.groups.get(group)!;
    this.size -= slots.shift()!.counts.size;
    if (slots.length === 0) this.groups.delete(group);
  }
}

function sizeOf(slots: readonly KeySlot[]): number {
  return slots.reduce((sum, { counts }) => sum + counts.size, 0);
}
