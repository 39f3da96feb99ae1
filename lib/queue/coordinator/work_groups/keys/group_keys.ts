/**
 * This module holds the keys of a group with the setting `perKey`, across all its partitions. It
 * counts their jobs, enforces their limits, and decides their turns. It outlasts a failed entry,
 * because rates and the slots of cancelled jobs cannot be rebuilt from the tables.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import type { Clock, Timer } from "../../../../base/clock.ts";
import type { PerKeySetting } from "../../../protocol/work_features.ts";
import type { OffsetMap } from "../dispatch/offset_map.ts";
import { type Rate, RateLimit } from "../limits/rate_limit.ts";
import type { KeyName } from "./key_names.ts";
import { KeyState, Line, type LineQueue, type Place } from "./line.ts";

export interface GroupKeysOptions {
  readonly clock: Clock;
  /** Called when a key that was at its rate limit may start a job again. */
  readonly onAvailable: () => void;
}

// These are estimates of the memory that V8 takes.
const KEY_BYTES = 250;
const LINE_BYTES = 200;
const RATE_BYTES = 300;
const RATE_SLOT_BYTES = 90;

export class GroupKeys {
  /** The running jobs whose keys have not been read, or cannot be. They count against every key. */
  readonly unknown = new KeyState(null);
  /** The memory of the keys, lines and rate counters, and of the jobs that partitions add to it. */
  bytes = 0;
  rateBytes = 0;
  private readonly keys = new Map<KeyName, KeyState>();
  /** The keys that have a rate counter, in the order of their last starts. */
  private readonly rated = new Set<KeyState>();
  private sleepers = newSleepers();
  private timer: { readonly atMs: number; readonly timer: Timer } | null = null;
  private concurrency = Infinity;
  private rate: Rate | null = null;
  /** The value of `unknown.running` with which the limits of all keys were last evaluated. */
  private unknownRunning = 0;
  private lastTurn = 0;
  private lastSequence = 0;

  constructor(private readonly options: GroupKeysOptions) {}

  all(): IteratorObject<KeyState> {
    return this.keys.values();
  }

  find(name: KeyName): KeyState | undefined {
    return this.keys.get(name);
  }

  /** Returns the state of a key. The caller must add a job to it. */
  keyOf(name: KeyName): KeyState {
    let key = this.keys.get(name);
    if (key !== undefined) return key;
    this.keys.set(name, key = new KeyState(name));
    this.bytes += KEY_BYTES + (name?.length ?? 0);
    return key;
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
    const nowMs = key.startedAtMs = this.options.clock.monotonicMs();
    key.rate ??= new RateLimit(this.rate.rateLimit, nowMs);
    key.rate.available(this.rate, nowMs);
    key.rate.spend(this.rate, 1, nowMs);
    this.setRateBytes(key, RATE_BYTES + key.rate.slotCount * RATE_SLOT_BYTES);
    this.rated.delete(key);
    this.rated.add(key);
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
      this.bytes -= KEY_BYTES + (key.name?.length ?? 0);
      return;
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
    const startedByMs = this.options.clock.monotonicMs() - (this.rate?.ratePeriodMs ?? 0);
    for (const key of this.rated) {
      if (key.startedAtMs > startedByMs) return;
      this.rated.delete(key);
      key.rate = null;
      key.isSleeping = false;
      this.setRateBytes(key, 0);
      this.review(key);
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

  private setRateBytes(key: KeyState, bytes: number): void {
    this.bytes += bytes - key.rateBytes;
    this.rateBytes += bytes - key.rateBytes;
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

function newSleepers() {
  return new BinaryHeap<{ readonly key: KeyState; readonly atMs: number }>(
    (left, right) => left.atMs - right.atMs,
  );
}
