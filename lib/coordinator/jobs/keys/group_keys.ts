/**
 * This module holds the keys of a group with the setting `perKey`, across all its partitions. It
 * counts their jobs, enforces their limits, and decides their turns. It outlasts a failed entry,
 * because rates and the slots of cancelled jobs cannot be rebuilt from the tables.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import type { Clock, Timer } from "../../../base/time/clock.ts";
import type { MonotonicMs } from "../../../base/time/time_kinds.ts";
import type { PerKeySetting } from "../../../protocol/jobs/work_features.ts";
import type { OffsetMap } from "../dispatch/offset_map.ts";
import { hashOfKey, type KeySlot } from "../limits/key_start_table.ts";
import { type Rate, RateLimit, type Starts } from "../limits/rate_limit.ts";
import type { KeyName } from "./key_names.ts";
import { KeyState, Line, type LineQueue, type Place } from "./line.ts";
import { SharedCounters } from "./shared_counters.ts";

export interface GroupKeysOptions {
  readonly clock: Clock;
  /** Called when a key that was at its rate limit may start a job again. */
  readonly onAvailable: () => void;
}

// These are estimates of the memory that V8 takes.
const KEY_BYTES = 250;
const LINE_BYTES = 240;
const RATE_BYTES = 300;
const RATE_SLOT_BYTES = 90;
/** The keys without jobs may take this part of the memory, and the shared counters as much again. */
const IDLE_FRACTION = 1 / 4;
/** The sleepers are not compacted while they are fewer than this. */
const MIN_COMPACTED_SLEEPERS = 64;

export class GroupKeys {
  /** The running jobs whose keys have not been read, or cannot be. They count against every key. */
  readonly unknown = new KeyState(null);
  /** The memory of the keys, lines and rate counters, and of the jobs that partitions add to it. */
  bytes = 0;
  /** The number of share partitions whose lines add their jobs to these keys. */
  partitionCount = 0;
  /** The hash of the key of each start that no entry has named yet. */
  readonly unstoredStarts: number[] = [];
  private readonly keys = new Map<KeyName, KeyState>();
  /** The keys that have a rate counter, in the order of `startedAtMs`. */
  private readonly rated = new Set<KeyState>();
  /** The memory of each key that has only its rate counter. The one that is idle longest is first. */
  private readonly idle = new Map<KeyState, number>();
  private idleBytes = 0;
  /** The starts of the idle keys that have found no room. It is null without a rate. */
  private shared: SharedCounters | null = null;
  private sleepers = newSleepers();
  private timer: { readonly atMs: number; readonly timer: Timer } | null = null;
  private concurrency = Infinity;
  private rate: Rate | null = null;
  /** The value of `unknown.running` with which the limits of all keys were last evaluated. */
  private unknownRunning = 0;
  private lastTurn = 0;
  private lastSequence = 0;

  /** `earlierSlots` has the starts under earlier leaders, oldest first. */
  constructor(
    private readonly options: GroupKeysOptions,
    private earlierSlots: KeySlot<MonotonicMs>[],
  ) {}

  all(): IteratorObject<KeyState> {
    return this.keys.values();
  }

  /** The part of {@link bytes} that belongs to no single key. */
  get sharedBytes(): number {
    return this.shared?.bytes ?? 0;
  }

  find(name: KeyName): KeyState | undefined {
    return this.keys.get(name);
  }

  /** Returns the state of a key. The caller must add a job to it. */
  keyOf(name: KeyName): KeyState {
    let key = this.keys.get(name);
    if (key !== undefined) {
      this.endIdleness(key);
      return key;
    }
    this.keys.set(name, key = this.newKey(name));
    this.bytes += bytesOf(key);
    if (key.rate !== null) this.recordCounter(key, this.options.clock.monotonicMs());
    return key;
  }

  /** Returns whether one more job of a key could start now, beside those in its lines. */
  mayStartAnother(name: KeyName): boolean {
    const key = this.keys.get(name) ?? this.newKey(name);
    return key.waiting < this.allowance(key);
  }

  /** Must be called before a round delivers jobs, and after all partitions have followed their tables. */
  prepare({ concurrency, rate }: PerKeySetting): void {
    const isSameRate = rate?.limit === this.rate?.rateLimit &&
      rate?.periodMs === this.rate?.ratePeriodMs;
    const unknownRunning = Math.min(concurrency ?? 0, this.unknown.running);
    const isSame = isSameRate && (concurrency ?? Infinity) === this.concurrency &&
      unknownRunning === this.unknownRunning;
    if (isSame) return;
    this.concurrency = concurrency ?? Infinity;
    this.unknownRunning = unknownRunning;
    if (!isSameRate) {
      this.rate = rate && { rateLimit: rate.limit, ratePeriodMs: rate.periodMs };
      this.bytes -= this.sharedBytes;
      this.shared = this.rate && new SharedCounters(this.rate);
      this.sleepers = newSleepers();
      for (const key of this.rated) key.isSleeping = false;
    }
    for (const key of this.keys.values()) this.review(key);
  }

  /** Returns the number of jobs of a key that may start now. */
  allowance(key: KeyState): number {
    return Math.min(this.freeSlots(key), this.tokensOf(key, this.options.clock.monotonicMs()));
  }

  freeSlots({ name, running }: KeyState): number {
    return name === null ? Infinity : Math.max(0, this.concurrency - running - this.unknownRunning);
  }

  /**
   * Adds a line to a queue. It goes just before the line that was served last. At the front, keys
   * that get one job at a time would starve the others, since a key without jobs is forgotten.
   */
  addLine(key: KeyState, queue: LineQueue, places: OffsetMap<Place>): Line {
    const turn = key.lines.find((line) => line.queue.number === queue.number)?.turn ??
      this.lastTurn - 1;
    const line = new Line(key, queue, places, turn, this.lastSequence += 1);
    key.lines = key.lines.concat(line);
    this.bytes += LINE_BYTES;
    queue.lines.add(line);
    return line;
  }

  removeLine(line: Line): void {
    line.queue.lines.delete(line);
    line.key.lines = line.key.lines.filter((other) => other !== line);
    this.bytes -= LINE_BYTES;
  }

  /**
   * Ends the turn of a line. Its key has one turn in that queue for all partitions, and the line
   * that was served goes behind those of the other partitions. {@link review} must follow.
   */
  recordStart(served: Line): void {
    const { key, queue: { number } } = served;
    // Turns are even, which leaves the odd numbers for new lines.
    this.lastTurn += 2;
    served.sequence = this.lastSequence += 1;
    for (const line of key.lines) if (line.queue.number === number) line.turn = this.lastTurn;
    if (this.rate === null || key.name === null) return;
    const nowMs = this.options.clock.monotonicMs();
    key.rate ??= new RateLimit(this.rate.rateLimit, nowMs);
    key.rate.available(this.rate, nowMs);
    key.rate.spend(this.rate, 1, nowMs);
    this.unstoredStarts.push(hashOfKey(key.name));
    this.recordCounter(key, nowMs);
  }

  /** Yields the starts that count against each listed key. The keys that have jobs come first. */
  *recentStarts(nowMs: number): Generator<[string, readonly Starts[]], void, void> {
    for (const isIdle of [false, true]) {
      for (const key of this.rated) {
        if (this.idle.has(key) !== isIdle) continue;
        this.tokensOf(key, nowMs);
        if (key.rate!.starts.length > 0) yield [key.name!, key.rate!.starts];
      }
    }
  }

  /** Gives a key the rate counter that it had under the previous leader. */
  inherit(setting: PerKeySetting, name: KeyName, counter: RateLimit): void {
    this.prepare(setting);
    const key = this.keyOf(name);
    key.rate = counter;
    this.recordCounter(key, this.options.clock.monotonicMs());
    this.review(key);
  }

  /** Keeps the slot of a cancelled job until the returned function is called. */
  hold(key: KeyState): () => void {
    key.running += 1;
    key.cancelled += 1;
    this.review(key);
    return () => {
      key.running -= 1;
      key.cancelled -= 1;
      this.review(key);
    };
  }

  /** Must be called when the running jobs of a key have changed. It forgets a key that is unused. */
  review(key: KeyState): void {
    if (key === this.unknown) return;
    if (key.isUnused) {
      this.keys.delete(key.name);
      this.bytes -= bytesOf(key);
      return;
    }
    if (key.jobCount === 0 && !this.idle.has(key)) {
      this.idle.set(key, bytesOf(key) + key.rateBytes);
      this.idleBytes += bytesOf(key) + key.rateBytes;
    }
    const nowMs = key.rate === null ? 0 : this.options.clock.monotonicMs();
    const isAtRate = this.tokensOf(key, nowMs) === 0;
    key.isLimited = isAtRate || this.freeSlots(key) === 0;
    for (const line of key.lines) line.queue.lines.update(line);
    if (!isAtRate || key.isSleeping || key.lines.length === 0) return;
    key.isSleeping = true;
    this.sleepers.push({ key, atMs: nowMs + key.rate!.waitMs(this.rate!, nowMs) });
    this.setTimer();
  }

  /** Forgets the rate counters that no longer limit anything. */
  check(setting: PerKeySetting): void {
    this.prepare(setting);
    const nowMs = this.options.clock.monotonicMs();
    this.changeShared((shared) => shared.expire(nowMs));
    const startedByMs = nowMs - (this.rate?.ratePeriodMs ?? 0);
    this.earlierSlots = this.earlierSlots.filter(({ lastMs }) => lastMs > startedByMs);
    for (const key of this.rated) {
      if (key.startedAtMs > startedByMs) return;
      this.removeCounter(key);
    }
  }

  /** Moves the starts of idle keys to the shared counters, until the others fit into their part. */
  evictIdleKeys(maxBytes: number): void {
    const partBytes = maxBytes * IDLE_FRACTION;
    if (this.idleBytes <= partBytes) return;
    const nowMs = this.options.clock.monotonicMs();
    for (const key of this.idle.keys()) {
      if (this.idleBytes <= partBytes) break;
      this.changeShared((shared) => {
        // Starts that no longer count would bring back the sketches of their intervals.
        this.tokensOf(key, nowMs);
        shared.store(key.name!, key.rate!.starts, partBytes);
      });
      this.removeCounter(key);
    }
    if (this.sleepers.length < 2 * this.keys.size + MIN_COMPACTED_SLEEPERS) return;
    const { sleepers } = this;
    this.sleepers = newSleepers();
    for (let next = sleepers.pop(); next !== undefined; next = sleepers.pop()) {
      if (next.key.isSleeping) this.sleepers.push(next);
    }
  }

  stop(): void {
    this.timer?.timer.cancel();
    this.timer = this.rate = null;
  }

  private tokensOf({ name, rate }: KeyState, nowMs: number): number {
    if (this.rate === null || name === null) return Infinity;
    return rate?.available(this.rate, nowMs) ?? this.rate.rateLimit;
  }

  /** Returns the state of a key that is not listed, with the starts that it may have had. */
  private newKey(name: KeyName): KeyState {
    const key = new KeyState(name);
    if (name === null || this.rate === null) return key;
    const starts = this.shared!.startsOf(name);
    if (this.earlierSlots.length > 0) {
      const hash = hashOfKey(name);
      for (const { lastMs, counts } of this.earlierSlots) {
        if (counts.has(hash)) starts.push({ lastMs, count: counts.get(hash)! });
      }
      starts.sort((left, right) => left.lastMs - right.lastMs);
    }
    if (starts.length === 0) return key;
    key.rate = RateLimit.after(starts, this.rate.rateLimit, this.options.clock.monotonicMs());
    return key;
  }

  /** Keeps the rate counter of a key for one period from now. */
  private recordCounter(key: KeyState, nowMs: number): void {
    key.startedAtMs = nowMs;
    this.setRateBytes(key, RATE_BYTES + key.rate!.starts.length * RATE_SLOT_BYTES);
    this.rated.delete(key);
    this.rated.add(key);
  }

  private removeCounter(key: KeyState): void {
    this.endIdleness(key);
    this.rated.delete(key);
    key.rate = null;
    key.isSleeping = false;
    this.setRateBytes(key, 0);
    this.review(key);
  }

  private endIdleness(key: KeyState): void {
    this.idleBytes -= this.idle.get(key) ?? 0;
    this.idle.delete(key);
  }

  private changeShared(change: (shared: SharedCounters) => void): void {
    if (this.shared === null) return;
    this.bytes -= this.shared.bytes;
    change(this.shared);
    this.bytes += this.shared.bytes;
  }

  private setRateBytes(key: KeyState, bytes: number): void {
    this.bytes += bytes - key.rateBytes;
    key.rateBytes = bytes;
  }

  private setTimer(): void {
    const { clock } = this.options;
    const atMs = this.sleepers.peek()?.atMs ?? Infinity;
    if (atMs >= (this.timer?.atMs ?? Infinity)) return;
    this.timer?.timer.cancel();
    const waitMs = Math.max(1, Math.ceil(atMs - clock.monotonicMs()));
    this.timer = { atMs, timer: clock.after(waitMs, () => this.wakeSleepers()) };
  }

  private wakeSleepers(): void {
    const { sleepers, options: { clock, onAvailable } } = this;
    const nowMs = clock.monotonicMs();
    while ((sleepers.peek()?.atMs ?? Infinity) <= nowMs) {
      const { key } = sleepers.pop()!;
      if (!key.isSleeping) continue;
      key.isSleeping = false;
      this.review(key);
    }
    this.timer = null;
    this.setTimer();
    onAvailable();
  }
}

function bytesOf({ name }: KeyState): number {
  return KEY_BYTES + (name?.length ?? 0);
}

function newSleepers() {
  return new BinaryHeap<{ readonly key: KeyState; readonly atMs: number }>(
    (left, right) => left.atMs - right.atMs,
  );
}
