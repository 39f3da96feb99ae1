/**
 * MACHINE. This module stores the schedules of the topics whose names hash to one coordinator
 * partition. It never evaluates a cron expression, because replicas may have different time zone
 * data. The leader computes every tick (a time that matches the expression) and writes it into a
 * command.
 */

import { equalBytes } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import { pack, type Packable } from "../../base/encoding/msgpack.ts";
import { responseCodec } from "../../partition/commands.ts";
import { partitionRef } from "../../protocol/coordinators.ts";
import {
  pausedFlag,
  type ScheduleDefinition,
  scheduleDefinition,
  scheduleName,
} from "../../protocol/jobs/schedules.ts";
import type { CommandOf } from "../commands.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../base/server_limits.ts";
import { type HasFeatureLevel, levelOf, TENANT_SCHEDULES_LEVEL } from "../../base/levels.ts";
import { storedDate } from "../../base/time/time_kinds.ts";
import { refusal } from "../../base/refusals/refusal.ts";

/** The number of deletions whose retries are recognised. */
const REMEMBERED_DELETIONS = 100;

/** The limit on the schedules below {@link TENANT_SCHEDULES_LEVEL}. */
const FORMER_MAX_SCHEDULES = 1_000;

const storedSchedule = t.record({
  name: scheduleName,
  /** The partition that receives the messages. */
  target: partitionRef,
  definition: scheduleDefinition,
  /**
   * The log index at which the schedule got its times and its partition, or was paused or resumed.
   * Ticks that were computed for an earlier version are ignored.
   */
  version: t.whole,
  /** The time from which `nextAtMs` was computed. */
  plannedAtMs: storedDate,
  nextAtMs: t.nullable(storedDate),
  lastAtMs: t.nullable(storedDate),
  /** A paused schedule has no `nextAtMs`. */
  isPaused: pausedFlag,
});
export type StoredSchedule = t.Decoded<typeof storedSchedule>;

const clockRecord = t.record({
  /** The latest time at which a leader trusted its clock, or 0 if there is no schedule. */
  trustedMs: t.whole,
  /** The time to which the clock has jumped since then, or 0 if it has not jumped. */
  jumpedToMs: t.whole,
});
type ClockRecord = t.Decoded<typeof clockRecord>;

const NO_CLOCK_RECORD: ClockRecord = { trustedMs: 0, jumpedToMs: 0 };

const storedTable = t.record({
  schedules: t.list(storedSchedule),
  clock: clockRecord,
  deletions: t.list(t.token),
});

export type ScheduleCommand =
  | CommandOf<"set_schedule">
  | CommandOf<"pause_schedule">
  | CommandOf<"delete_schedule">
  | CommandOf<"advance_schedule">
  | CommandOf<"record_clock">;

/** The response to a command, which is whether the command had an effect. */
export const scheduleResponse = responseCodec(t.flag);

export class ScheduleTable {
  private readonly schedules = new Map<string, StoredSchedule>();
  /** The keys of `schedules` in order, or null after a change. Each page of a list needs them. */
  private sortedKeys: string[] | null = null;
  /** The request ids of the latest deletions, oldest first. */
  private deletions: readonly string[] = [];
  clock: ClockRecord = NO_CLOCK_RECORD;

  constructor(readonly limits: ServerLimits = DEFAULT_LIMITS) {}

  get size(): number {
    return this.schedules.size;
  }

  get(topic: string, name: string): StoredSchedule | undefined {
    return this.schedules.get(keyOf(topic, name));
  }

  all(): IteratorObject<StoredSchedule> {
    return this.schedules.values();
  }

  /** Returns all schedules, sorted by topic and name. */
  list(): StoredSchedule[] {
    return this.from("", "").toArray();
  }

  /** Yields the schedules in the order of {@link list}, beginning at a topic and a name. */
  *from(topic: string, name: string): Generator<StoredSchedule, undefined> {
    const keys = this.sortedKeys ??= [...this.schedules.keys()].sort();
    const first = keyOf(topic, name);
    for (const key of keys) if (key >= first) yield this.schedules.get(key)!;
  }

  /**
   * Applies the command at a log index. Returns whether it had an effect. Throws `storage_full` if
   * a new schedule would exceed the limit.
   */
  apply(command: ScheduleCommand, context: HasFeatureLevel & { readonly index: number }): boolean {
    const hasTenants = levelOf(context) >= TENANT_SCHEDULES_LEVEL;
    switch (command.kind) {
      case "set_schedule": {
        const max = Math.min(this.limits.schedules, hasTenants ? Infinity : FORMER_MAX_SCHEDULES);
        return this.set(command, context.index, max);
      }
      case "pause_schedule":
        return hasTenants && this.pause(command, context.index);
      case "delete_schedule":
        return this.delete(command);
      case "advance_schedule":
        return this.advance(command);
      case "record_clock": {
        if (this.schedules.size === 0) return false;
        const trustedMs = Math.max(this.clock.trustedMs, command.trustedMs);
        this.clock = { trustedMs, jumpedToMs: command.jumpedToMs };
        return true;
      }
    }
  }

  /** Removes the schedules that send to these partitions, whose topics were deleted. */
  forget(raftGroupIds: ReadonlySet<string>): void {
    for (const [key, { target }] of this.schedules) {
      if (raftGroupIds.has(target.raftGroupId)) this.remove(key);
    }
  }

  /** Mixes the table into a checksum. An unused table leaves the checksum unchanged. */
  mixInto(checksum: number): number {
    let sum = checksum;
    for (const { version, nextAtMs, lastAtMs } of this.schedules.values()) {
      sum = (sum + mixOf(version, nextAtMs ?? 0, lastAtMs ?? 0, this.clock.trustedMs)) >>> 0;
    }
    return sum;
  }

  /** Returns the stored form, which is null if the table has never been used. */
  store(): Packable {
    const { clock, deletions } = this;
    if (this.schedules.size === 0 && deletions.length === 0) return null;
    return storedTable.encode({ schedules: this.list(), clock, deletions });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, limits?: ServerLimits): ScheduleTable {
    const table = new ScheduleTable(limits);
    if (packed === null) return table;
    const { schedules, clock, deletions } = storedTable.decode(packed, "schedules");
    for (const schedule of schedules) table.put(detached(schedule));
    table.clock = clock;
    table.deletions = deletions;
    return table;
  }

  private set(command: CommandOf<"set_schedule">, index: number, max: number): boolean {
    const { name, target, definition, plannedAtMs, nextAtMs } = command;
    const existing = this.get(target.topic, name);
    if (existing === undefined && this.schedules.size >= max) {
      throw refusal("too_many_schedules", { name, max });
    }
    if (this.schedules.size === 0) this.clock = { trustedMs: plannedAtMs, jumpedToMs: 0 };
    const former = command.isSameTopic ? existing : undefined;
    const isPaused = command.isPaused || (former?.isPaused ?? false);
    const keepsTicks = existing?.target.raftGroupId === target.raftGroupId &&
      existing.isPaused === isPaused &&
      (["cron", "zone", "everyMs"] as const)
        .every((field) => existing.definition[field] === definition[field]);
    const lastAtMs = former?.lastAtMs ?? null;
    const times = { plannedAtMs, nextAtMs: isPaused ? null : nextAtMs, lastAtMs, isPaused };
    this.put(detached(
      keepsTicks
        ? { ...existing, definition }
        : { name, target, definition, version: index, ...times },
    ));
    return true;
  }

  private pause(command: CommandOf<"pause_schedule">, index: number): boolean {
    const { topic, name, version, isPaused, plannedAtMs, nextAtMs } = command;
    const schedule = this.get(topic, name);
    if (schedule?.version !== version) return false;
    this.put({ ...schedule, version: index, isPaused, plannedAtMs, nextAtMs });
    return true;
  }

  private delete({ topic, name, requestId }: CommandOf<"delete_schedule">): boolean {
    if (this.deletions.includes(requestId)) return true;
    if (this.get(topic, name) === undefined) return false;
    this.deletions = [...this.deletions, requestId].slice(-REMEMBERED_DELETIONS);
    this.remove(keyOf(topic, name));
    return true;
  }

  private advance(command: CommandOf<"advance_schedule">): boolean {
    const { topic, name, version, plannedAtMs, nextAtMs, lastAtMs } = command;
    const schedule = this.get(topic, name);
    if (schedule?.version !== version) return false;
    this.put({ ...schedule, plannedAtMs, nextAtMs, lastAtMs });
    return true;
  }

  private put(schedule: StoredSchedule): void {
    const key = keyOf(schedule.target.topic, schedule.name);
    if (!this.schedules.has(key)) this.sortedKeys = null;
    this.schedules.set(key, schedule);
  }

  private remove(key: string): void {
    this.schedules.delete(key);
    this.sortedKeys = null;
    if (this.schedules.size === 0) this.clock = NO_CLOCK_RECORD;
  }
}

export function areSameDefinitions(left: ScheduleDefinition, right: ScheduleDefinition): boolean {
  const bytesOf = (definition: ScheduleDefinition) =>
    pack(scheduleDefinition.encode(definition)).slice();
  return equalBytes(bytesOf(left), bytesOf(right));
}

/** Copies a schedule's bytes, which are views of a log entry or a snapshot after decoding. */
function detached(schedule: StoredSchedule): StoredSchedule {
  const { key, value, headers } = schedule.definition;
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  const definition = {
    ...schedule.definition,
    key: copy(key),
    value: new Uint8Array(value),
    headers: headers.map((header) => ({ key: header.key, value: copy(header.value) })),
  };
  return { ...schedule, definition };
}

/** A space sorts before every character of a name, so the keys sort by topic and then by name. */
function keyOf(topic: string, name: string): string {
  return `${topic} ${name}`;
}
