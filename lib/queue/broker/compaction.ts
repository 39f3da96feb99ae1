/**
 * Compacts partitions by key, one at a time: each key keeps its last message. The leader appends what is
 * live of the oldest batches again, under their old offsets (`../partition/places.ts`). Then the log may
 * begin behind those, and every replica drops them as after a trim. A stored entry never changes.
 *
 * The segment that is being written stays as it is, so that a reader close to the end sees every message.
 * So do messages behind the start of an open transaction. Aborted ones go.
 *
 * Partitions that are due (`compaction_schedule.ts`) wait in a first-in, first-out queue, so a busy
 * partition cannot starve the others.
 *
 * A crash:
 * - while keys are read: nothing was written; the next leader reads them again
 * - between two batches: each stands for itself; the next leader begins at the first one
 * - behind the last one, before segments went: each replica drops them when it has restored its state
 * - the majority is lost while a replica that caught up has the log's new start and not all batches yet:
 *   a recovery prefers another; when it goes on alone, it leaves out what it lacks (`succession.ts`)
 */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/prng.ts";
import { readBatchHeader } from "../batch/batch_header.ts";
import { endOffsetOf, recordsAsStored, type StoredRecord } from "../batch/batch_reader.ts";
import { KeyMap } from "../batch/key_map.ts";
import { type CommandOf, encodeCommand } from "../partition/commands.ts";
import { LiveBatches, type Placed } from "../partition/live_batches.ts";
import type { CompactionSettings } from "../protocol/mod.ts";
import { isPinned } from "./backup_pins.ts";
import { CompactionReader } from "./compaction_reader.ts";
import {
  activeSegment,
  CompactionSchedule,
  deleteHorizon,
  type RoundPlan,
} from "./compaction_schedule.ts";
import { changeBounds, type ServedPartition } from "./served_partition.ts";

/** Level from which on batches can be placed. */
export const COMPACTED_SINCE = 2;
/** Where it is too early for a round, the partition is looked at again after this time at the latest. */
const REST_MS = 10_000;
/** Of the time after which messages go by age: those in one batch go together. */
const SPANS_IN_RETENTION = 8;

export interface CompactionOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
}

interface Looked {
  readonly settings: CompactionSettings;
  /** After this time messages go by their age; 0: never. */
  readonly retentionMs: number;
  readonly nowMs: number | null;
}

export class Compaction {
  /** Since this process started. */
  readonly totals = { rounds: 0, messages: 0 };
  private running: Promise<void> | null = null;
  private readonly restingUntil = new WeakMap<ServedPartition, number>();
  private readonly schedules = new WeakMap<ServedPartition, CompactionSchedule>();
  /** The partitions that are due, in the order in which they became so. */
  private readonly queue = new Map<ServedPartition, Omit<Looked, "settings">>();

  constructor(private readonly options: CompactionOptions) {}

  /**
   * Queues the partition if it is due; call it every few seconds. `nowMs`: the stamp that an entry would
   * get now; null while that is not trusted.
   */
  lookAfter(partition: ServedPartition, retentionMs: number, nowMs: number | null): void {
    if (!this.isDue(partition, nowMs)) return void this.queue.delete(partition);
    this.queue.set(partition, { retentionMs, nowMs });
    this.running ??= this.drainQueue();
  }

  /** Resolves when the queue is empty and its last round has ended. */
  async idle(): Promise<void> {
    await this.running;
  }

  private isDue(partition: ServedPartition, nowMs: number | null): boolean {
    const settings = this.settingsOf(partition);
    if (settings === null) return false;
    const schedule = this.scheduleOf(partition);
    try {
      return schedule.plan(settings, nowMs) !== null || schedule.needsSearch(settings, nowMs);
    } catch (thrown) {
      // An entry that cannot be read must not end the caller's pass over the other partitions.
      this.logFailure(partition, thrown);
      return false;
    }
  }

  /** Null where the partition is not compacted, or cannot be compacted here now. */
  private settingsOf(partition: ServedPartition): CompactionSettings | null {
    const isAtRest = (this.restingUntil.get(partition) ?? 0) > this.options.clock.monotonicMs();
    const { isLeader, diskFull } = partition.replica;
    return isAtRest || !isLeader || diskFull ? null : partition.compaction();
  }

  private scheduleOf(partition: ServedPartition): CompactionSchedule {
    const schedule = this.schedules.get(partition) ?? new CompactionSchedule(partition);
    this.schedules.set(partition, schedule);
    return schedule;
  }

  private async drainQueue(): Promise<void> {
    // The iterator of a Map also visits what is added during the loop.
    for (const [partition, queued] of this.queue) {
      this.queue.delete(partition);
      await this.compact(partition, queued).catch((thrown) => this.logFailure(partition, thrown));
    }
    this.running = null;
  }

  private logFailure({ label }: ServedPartition, thrown: unknown): void {
    const reason = toTrilogError(thrown).message;
    this.options.logger.debug("could not compact", { partition: label, reason });
  }

  /** Plans again, because the partition may have changed while it waited in the queue. */
  private async compact(
    partition: ServedPartition,
    queued: Omit<Looked, "settings">,
  ): Promise<void> {
    const settings = this.settingsOf(partition);
    if (settings === null) return;
    const schedule = this.scheduleOf(partition);
    if (schedule.needsSearch(settings, queued.nowMs)) {
      await schedule.search(new CompactionReader(partition, this.options.clock));
    }
    const plan = schedule.plan(settings, queued.nowMs);
    if (plan !== null) await this.run(partition, { ...queued, settings }, plan);
  }

  private async run(partition: ServedPartition, looked: Looked, plan: RoundPlan): Promise<void> {
    const { clock, logger, random } = this.options;
    const { replica } = partition;
    const restFor = (ms: number) => this.restingUntil.set(partition, clock.monotonicMs() + ms);
    // The level rises before a command, and a segment that is old enough ends before one.
    if (replica.level < COMPACTED_SINCE || plan.rollsSegment) {
      await replica.propose(encodeCommand({ kind: "stamp" }));
    }
    if (replica.level < COMPACTED_SINCE) return void restFor(REST_MS);
    await replica.readBarrier();
    if (isPinned(partition)) return void restFor(REST_MS);
    logger.debug("compacting", { partition: partition.label });
    const dropped = await new Round(partition, looked, clock, random).run(plan);
    if (dropped === null) return void restFor(Math.min(looked.settings.lagMs, REST_MS));
    this.totals.rounds += 1;
    this.totals.messages += dropped;
    const { machine: { places } } = partition;
    logger.info("compacted", {
      partition: partition.label,
      before: places.judgedTo,
      dropped,
      bytes: places.sizeBytes,
    });
  }
}

/** One pass over a partition. */
class Round {
  private readonly reader: CompactionReader;
  private readonly keys: KeyMap;
  /** Messages from here on are not looked at: they are in the segment that is being written. */
  private readonly end: number;

  constructor(
    private readonly partition: ServedPartition,
    private readonly looked: Looked,
    clock: Clock,
    random: Random,
  ) {
    const { machine } = partition;
    const { places } = machine;
    this.reader = new CompactionReader(partition, clock);
    const newest = activeSegment(partition);
    // Messages behind the first open transaction may be aborted yet.
    this.end = Math.min(Math.max(places.end, machine.offsetFrom(newest)), machine.stableOffset);
    const secret = Uint32Array.from({ length: 4 }, () => random.below(2 ** 32));
    this.keys = new KeyMap(secret, this.end - places.judgedTo);
  }

  /** How many messages were superseded; null: there was nothing to look at yet. */
  async run({ removesTombstones }: RoundPlan): Promise<number | null> {
    const { machine } = this.partition;
    const to = await this.readKeys();
    const first = machine.locate(machine.startOffset);
    if (first === null || to <= first.baseOffset) return null;
    if (to <= machine.places.judgedTo && !removesTombstones) return null;
    const { nowMs, retentionMs, settings } = this.looked;
    const deletedTo = deleteHorizon(machine, settings, nowMs);
    const spanMs = retentionMs === 0 ? Infinity : retentionMs / SPANS_IN_RETENTION;
    const live = new LiveBatches((record) => this.isLive(record, deletedTo), spanMs);
    for await (const source of this.reader.sources(first.baseOffset, to)) {
      const full = live.add(source);
      if (full !== null) await this.place(full, null);
    }
    const last = live.finish();
    if (last !== null) await this.place(last, { deletedTo, dropped: live.dropped });
    return live.dropped;
  }

  /** Notes the last offset of each key that is new since the last round; returns up to where. */
  private async readKeys(): Promise<number> {
    const { keys, looked: { nowMs, settings: { lagMs } } } = this;
    const { judgedTo } = this.partition.machine.places;
    const youngestMs = lagMs === 0 ? Infinity : (nowMs ?? -Infinity) - lagMs;
    let to = judgedTo;
    for await (const { batch, newestMs, isVoid } of this.reader.sources(judgedTo, this.end)) {
      if (newestMs > youngestMs || !keys.hasRoomFor(readBatchHeader(batch).count)) break;
      const records = isVoid ? [] : recordsAsStored(batch);
      for (const { key, offset } of records) if (key !== null) keys.set(key, offset);
      to = endOffsetOf(batch);
    }
    return to;
  }

  private isLive({ key, value, offset }: StoredRecord, deletedTo: number): boolean {
    if (key === null || offset < this.partition.machine.startOffset) return false;
    return (value !== null || offset >= deletedTo) && this.keys.get(key) <= offset;
  }

  private async place(placed: Placed, ended: CommandOf<"place">["ended"]): Promise<void> {
    this.reader.requireTerm();
    await changeBounds(this.partition, { kind: "place", ...placed, ended });
  }
}
