/**
 * MACHINE. This module holds the job ids that a partition remembers, and the ticks that each
 * schedule has sent to it. Ids and schedules are identified by 128-bit hashes.
 *
 * While an id is remembered, another message with that id is a duplicate. An id is ignored from its
 * expiry time on, even if it has not been removed from the table yet. Expiry is therefore exact,
 * even in a partition that receives no other entries. A **held** id does not expire, and its lifetime
 * begins when it is released.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import * as t from "../base/encoding/codec.ts";
import { TrilogError } from "../base/errors.ts";
import { TICK_GAPS_LEVEL, WORKFLOWS_LEVEL } from "../base/stored_levels.ts";
import { mixOf } from "../base/encoding/mix.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { VarintReader, writeVarlong } from "../protocol/batch/varint.ts";
import { merged, NO_TICKS, type TickGap, tickGap, type TickHistory } from "./tick_history.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../base/server_limits.ts";
import type { LogMs } from "../base/time/time_kinds.ts";
import { refusal } from "../base/refusals/refusal.ts";

export const ID_HASH_BYTES = 16;
const MAX_VARLONG_BYTES = 10;
/** The maximum stored size of one id, which consists of its hash and two varlongs. */
const STORED_ID_BYTES = ID_HASH_BYTES + 2 * MAX_VARLONG_BYTES;
/** The latest time at which an id can expire. Differences between such times fit in a varlong. */
export const MAX_ID_EXPIRY_MS = 2 ** 50;

/** A held id stores this time plus its lifetime, so it needs no further field in any format. */
const HELD_FROM_MS = MAX_ID_EXPIRY_MS + 1;
/** The longest lifetime of a held id, which is over a century. */
const MAX_HELD_LIFETIME_MS = 2 ** 42;

export function isHeld({ expiresAtMs }: RememberedId<number>): boolean {
  return expiresAtMs >= HELD_FROM_MS;
}

/** Returns the `expiresAtMs` of an id that is held. */
export function heldExpiry(lifetimeMs: number): number {
  return HELD_FROM_MS + Math.min(lifetimeMs, MAX_HELD_LIFETIME_MS);
}

/** Returns the time at which a held id expires if it is released at `timeMs`. */
export function expiryOnRelease({ expiresAtMs }: RememberedId<number>, timeMs: number): number {
  return Math.min(timeMs + (expiresAtMs - HELD_FROM_MS), MAX_ID_EXPIRY_MS);
}

type IdLimits = Pick<ServerLimits, "jobIds" | "tickHistories">;

export interface RememberedId<Time extends number = LogMs> {
  /** The hash, with one character per byte. */
  readonly key: string;
  readonly offset: number;
  /** The first time at which the id no longer counts. It is a date in a backup. */
  readonly expiresAtMs: Time;
}

const storedGaps = t.since(TICK_GAPS_LEVEL, t.nullable(t.list(tickGap)), null);
const storedTable = t.record({
  ids: t.binary,
  ticks: t.list(t.record({ idHash: t.binary, tickMs: t.whole, gaps: storedGaps })),
  evictedTickMs: t.whole,
  evictedGaps: storedGaps,
});

export class IdTable {
  /** The ids in the order of their offsets. */
  private readonly ids = new Map<string, RememberedId>();
  private readonly heldIds = new Map<number, RememberedId>();
  /** The shortest lifetime of an id that was held since the table was last empty. It is not stored. */
  shortestHeldMs = Infinity;
  /** The ids that are not held, by expiry time. It may also contain ids that were forgotten or replaced. */
  private expiries = newExpiryHeap();
  /** The ticks of each schedule. The schedule that has been idle for longest comes first. */
  private readonly ticks = new Map<string, TickHistory>();
  /**
   * The merged ticks of all schedules that were evicted from `ticks`, which count for every schedule
   * that is not in it. An eviction therefore never causes a tick to be appended twice.
   */
  private evictedTicks = NO_TICKS;
  /** The sum of the checksums of all ids and ticks. */
  private sum = 0;

  constructor(private readonly limits: IdLimits = DEFAULT_LIMITS) {}

  /** The number of ids, including expired ones that have not been removed yet. */
  get size(): number {
    return this.ids.size;
  }

  /** The held ids, by the offsets of their messages. */
  get held(): ReadonlyMap<number, RememberedId> {
    return this.heldIds;
  }

  /** Yields all ids in the order of their offsets, including expired ones. */
  all(): IteratorObject<RememberedId> {
    return this.ids.values();
  }

  get scheduleCount(): number {
    return this.ticks.size;
  }

  get isEmpty(): boolean {
    return this.ids.size === 0 && this.ticks.size === 0;
  }

  /**
   * Returns the entry of an id, or null if the id is unknown or has expired by the log append time
   * `timeMs`.
   */
  find(idHash: Uint8Array, timeMs: LogMs): RememberedId | null {
    return this.findKey(keyOf(idHash), timeMs);
  }

  findKey(key: string, timeMs: LogMs): RememberedId | null {
    const id = this.ids.get(key);
    return id !== undefined && timeMs < id.expiresAtMs ? id : null;
  }

  hasExpired(timeMs: LogMs): boolean {
    return (this.firstToExpire()?.expiresAtMs ?? Infinity) <= timeMs;
  }

  /** The number of further ids that fit even if none expires. */
  get room(): number {
    return this.limits.jobIds - this.ids.size;
  }

  /** Throws `storage_full` if the id is new and the table has no room for it. */
  requireCapacity(idHash: Uint8Array, timeMs: LogMs): void {
    if (this.ids.size < this.limits.jobIds || this.hasExpired(timeMs)) return;
    if (this.ids.has(keyOf(idHash))) return;
    throw refusal(this.heldIds.size > this.ids.size / 2 ? "too_many_held_ids" : "too_many_ids", {
      max: this.limits.jobIds,
    });
  }

  /** Returns whether these ids are distinct and new, and whether `count` new ones fit. */
  acceptsAll(keys: readonly string[], timeMs: LogMs, count: number): boolean {
    return count <= this.room && new Set(keys).size === keys.length &&
      keys.every((key) => this.findKey(key, timeMs) === null);
  }

  /** Remembers the id of the partition's newest message. {@link requireCapacity} must allow it. */
  remember(idHash: Uint8Array, offset: number, expiresAtMs: LogMs, timeMs: LogMs): void {
    this.rememberKey(keyOf(idHash), offset, expiresAtMs, timeMs);
  }

  rememberKey(key: string, offset: number, expiresAtMs: LogMs, timeMs: LogMs): void {
    // Removing more ids than are added lets the table shrink after a burst.
    this.removeExpired(timeMs, 4);
    const earlier = this.ids.get(key);
    if (earlier !== undefined) this.remove(earlier);
    this.add({ key, offset, expiresAtMs });
  }

  /** Begins the lifetimes of the held ids of some offsets. */
  release(offsets: readonly number[], timeMs: LogMs): void {
    for (const offset of offsets) {
      const id = this.heldIds.get(offset);
      if (id !== undefined) this.setExpiry(id, expiryOnRelease(id, timeMs));
    }
  }

  /** Holds some ids that have not expired. The rest of their time becomes their lifetime. */
  hold(keys: readonly string[], timeMs: LogMs): void {
    for (const key of keys) {
      const id = this.findKey(key, timeMs);
      if (id !== null && !isHeld(id)) this.setExpiry(id, heldExpiry(id.expiresAtMs - timeMs));
    }
  }

  /** Returns the first `limit` ids of the offsets in [from, to) that have not expired. */
  page(from: number, to: number, limit: number, timeMs: LogMs): RememberedId[] {
    const page = [];
    for (const id of this.ids.values()) {
      if (id.offset >= to || page.length === limit) break;
      if (id.offset >= from && timeMs < id.expiresAtMs) page.push(id);
    }
    return page;
  }

  /** Returns the ids of a page that are neither in the table nor expired. */
  missingAmong(page: readonly RememberedId[], timeMs: LogMs): RememberedId[] {
    return page.filter(({ key, expiresAtMs }) => timeMs < expiresAtMs && !this.ids.has(key));
  }

  /** Adds the ids of a page that follow all others, as far as they fit. */
  load(page: readonly RememberedId[]): void {
    let lastOffset = -1;
    for (const { offset } of this.ids.values()) lastOffset = offset;
    for (const id of page) {
      if (id.offset > lastOffset && this.room > 0 && !this.ids.has(id.key)) this.add(id);
    }
  }

  /** Removes up to `limit` expired ids, so that a burst of expiries cannot stall the broker. */
  removeExpired(timeMs: LogMs, limit: number): void {
    for (let count = 0; count < limit && this.hasExpired(timeMs); count += 1) {
      this.remove(this.expiries.pop()!);
    }
  }

  /**
   * Forgets one id, or all ids if `idHash` is null. The ids of messages at or after `beforeOffset`
   * are kept.
   */
  forget(idHash: Uint8Array | null, beforeOffset: number): void {
    const candidates = idHash === null ? this.ids.values() : [this.ids.get(keyOf(idHash))];
    for (const id of candidates) {
      if (id === undefined || id.offset >= beforeOffset) break;
      this.remove(id);
    }
    // Forgotten ids that expire in the far future would otherwise accumulate in the heap.
    if (this.expiries.length > 2 * this.ids.size) this.rebuildExpiries();
  }

  /** Adds `stepMs` to the expiry times of the ids of the messages from `fromOffset` on. */
  postpone(fromOffset: number, stepMs: number): void {
    for (const { key, offset, expiresAtMs } of this.ids.values()) {
      if (offset < fromOffset || this.heldIds.has(offset)) continue;
      const postponedMs = Math.min(expiresAtMs + stepMs, MAX_ID_EXPIRY_MS);
      this.ids.set(key, { key, offset, expiresAtMs: postponedMs });
      this.addToSum(key, -1, mixOf(offset, expiresAtMs));
      this.addToSum(key, 1, mixOf(offset, postponedMs));
    }
    this.rebuildExpiries();
  }

  private rebuildExpiries(): void {
    this.expiries = newExpiryHeap();
    for (const id of this.ids.values()) if (!isHeld(id)) this.expiries.push(id);
  }

  ticksOf(idHash: Uint8Array): TickHistory {
    return this.ticks.get(keyOf(idHash)) ?? this.evictedTicks;
  }

  rememberTicks(idHash: Uint8Array, history: TickHistory): void {
    const key = keyOf(idHash);
    this.removeTicks(key);
    this.ticks.set(key, history);
    this.addToSum(key, 1, checksumOf(history));
    if (this.ticks.size <= this.limits.tickHistories) return;
    const [[idleKey, idleHistory]] = this.ticks;
    this.evictedTicks = merged(this.evictedTicks, idleHistory);
    this.removeTicks(idleKey);
  }

  checksum(): number {
    return mixOf(this.sum, checksumOf(this.evictedTicks));
  }

  store(): Packable {
    const ticks = [...this.ticks].map(([key, history]) => {
      const idHash = new Uint8Array(ID_HASH_BYTES);
      writeKey(idHash, 0, key);
      return { idHash, tickMs: history.lastMs, gaps: storedGapsOf(history) };
    });
    const { evictedTicks } = this;
    const evicted = { evictedTickMs: evictedTicks.lastMs, evictedGaps: storedGapsOf(evictedTicks) };
    return storedTable.encode({ ids: encodeIds([...this.ids.values()]), ticks, ...evicted });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, limits: IdLimits = DEFAULT_LIMITS): IdTable {
    const { ids: bytes, ticks, evictedTickMs, evictedGaps } = storedTable.decode(packed, "job ids");
    const table = new IdTable(limits);
    for (const id of decodeIds(bytes)) table.add(id);
    for (const { idHash, tickMs, gaps } of ticks) {
      table.rememberTicks(idHash, { lastMs: tickMs, gaps: gaps ?? [] });
    }
    table.evictedTicks = { lastMs: evictedTickMs, gaps: evictedGaps ?? [] };
    return table;
  }

  private firstToExpire(): RememberedId | undefined {
    for (;;) {
      const first = this.expiries.peek();
      if (first === undefined || this.ids.get(first.key) === first) return first;
      this.expiries.pop();
    }
  }

  private add(id: RememberedId): void {
    this.ids.set(id.key, id);
    this.addToSum(id.key, 1, mixOf(id.offset, id.expiresAtMs));
    if (!isHeld(id)) return void this.expiries.push(id);
    this.heldIds.set(id.offset, id);
    this.shortestHeldMs = Math.min(this.shortestHeldMs, id.expiresAtMs - HELD_FROM_MS);
  }

  /** The id keeps its place in the order of offsets. */
  private setExpiry(id: RememberedId, expiresAtMs: LogMs): void {
    this.uncount(id);
    this.add({ key: id.key, offset: id.offset, expiresAtMs });
  }

  private remove(id: RememberedId): void {
    this.ids.delete(id.key);
    this.uncount(id);
    if (this.ids.size === 0) this.shortestHeldMs = Infinity;
  }

  private uncount(id: RememberedId): void {
    if (isHeld(id)) this.heldIds.delete(id.offset);
    this.addToSum(id.key, -1, mixOf(id.offset, id.expiresAtMs));
  }

  private removeTicks(key: string): void {
    const history = this.ticks.get(key);
    if (history === undefined) return;
    this.ticks.delete(key);
    this.addToSum(key, -1, checksumOf(history));
  }

  private addToSum(key: string, sign: 1 | -1, value: number): void {
    this.sum = (this.sum + sign * mixOf(key.charCodeAt(0), key.charCodeAt(1), value)) >>> 0;
  }
}

/** Encodes ids as one byte array, because there may be hundreds of thousands. */
export function encodeIds(ids: readonly RememberedId<number>[]): Uint8Array {
  const bytes = new Uint8Array(ids.length * STORED_ID_BYTES);
  let at = 0;
  let previous = { offset: 0, expiresAtMs: 0 };
  for (const id of ids) {
    writeKey(bytes, at, id.key);
    at = writeVarlong(bytes, at + ID_HASH_BYTES, id.offset - previous.offset);
    at = writeVarlong(bytes, at, id.expiresAtMs - previous.expiresAtMs);
    previous = id;
  }
  return bytes.subarray(0, at);
}

/** Throws a `TrilogError` if the bytes end within an id. */
export function decodeIds(bytes: Uint8Array): RememberedId<number>[] {
  const ids = [];
  const reader = new VarintReader(bytes, 0, bytes.length);
  let [offset, expiresAtMs] = [0, 0];
  while (reader.at < bytes.length) {
    const key = keyOf(bytes.subarray(reader.at, reader.at += ID_HASH_BYTES));
    offset += reader.varlong();
    expiresAtMs += reader.varlong();
    ids.push({ key, offset, expiresAtMs });
  }
  return ids;
}

/** Decodes a page of a backup. Throws `malformed` unless its offsets ascend within [from, to). */
export function decodeIdPage(
  bytes: Uint8Array,
  from: number,
  to: number,
  level = Infinity,
): RememberedId<number>[] {
  const ids = decodeIds(bytes);
  const latestMs = level >= WORKFLOWS_LEVEL ? heldExpiry(Infinity) : MAX_ID_EXPIRY_MS;
  const areValid = ids.every(({ offset, expiresAtMs }, at) =>
    offset > (ids[at - 1]?.offset ?? from - 1) && offset < to && expiresAtMs >= 0 &&
    expiresAtMs <= latestMs
  );
  if (areValid) return ids;
  throw new TrilogError("malformed", "Cannot decode job ids: an offset or a time is out of range");
}

/** A history without gaps has the stored form and the checksum of feature level 3. */
function storedGapsOf({ gaps }: TickHistory): readonly TickGap[] | null {
  return gaps.length === 0 ? null : gaps;
}

function checksumOf({ lastMs, gaps }: TickHistory): number {
  return gaps.reduce((sum, { fromMs, toMs }) => mixOf(sum, fromMs, toMs), lastMs);
}

/** The offset breaks ties, so that every replica removes expired ids in the same order. */
function newExpiryHeap(): BinaryHeap<RememberedId> {
  return new BinaryHeap<RememberedId>((left, right) =>
    left.expiresAtMs - right.expiresAtMs || left.offset - right.offset
  );
}

/** Throws `malformed` unless a value has the length of a hash. */
export function requireIdHash({ length }: Uint8Array): void {
  if (length === ID_HASH_BYTES) return;
  const reason = `its hash has ${length} bytes instead of ${ID_HASH_BYTES}`;
  throw new TrilogError("malformed", `Cannot decode job id: ${reason}`);
}

/** Splits consecutive hashes. Throws `malformed` if the last one is incomplete. */
export function keysOf(idHashes: Uint8Array): string[] {
  const keys = [];
  for (let at = 0; at < idHashes.length; at += ID_HASH_BYTES) {
    keys.push(keyOf(idHashes.subarray(at, at + ID_HASH_BYTES)));
  }
  return keys;
}

/** The inverse of {@link keysOf}. */
export function hashesOf(keys: readonly string[]): Uint8Array {
  const bytes = new Uint8Array(keys.length * ID_HASH_BYTES);
  keys.forEach((key, at) => writeKey(bytes, at * ID_HASH_BYTES, key));
  return bytes;
}

/** Encodes offsets as differences, because a command has room for few MessagePack values. */
export function encodeOffsets(offsets: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(offsets.length * MAX_VARLONG_BYTES);
  const end = offsets.reduce(
    (at, offset, index) => writeVarlong(bytes, at, offset - (offsets[index - 1] ?? 0)),
    0,
  );
  return bytes.subarray(0, end);
}

export function decodeOffsets(bytes: Uint8Array): number[] {
  const offsets: number[] = [];
  const reader = new VarintReader(bytes, 0, bytes.length);
  while (reader.at < bytes.length) offsets.push((offsets.at(-1) ?? 0) + reader.varlong());
  return offsets;
}

export function keyOf(idHash: Uint8Array): string {
  requireIdHash(idHash);
  return Reflect.apply(String.fromCharCode, null, idHash);
}

function writeKey(bytes: Uint8Array, at: number, key: string): void {
  for (let index = 0; index < ID_HASH_BYTES; index += 1) bytes[at + index] = key.charCodeAt(index);
}
