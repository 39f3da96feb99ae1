/**
 * Compacts partitions by key, one at a time: each key keeps its last message. The leader appends what is
 * live of the oldest batches again, under their old offsets (`../partition/places.ts`). Then the log may
 * begin behind those, and every replica drops them as after a trim. A stored entry never changes.
 *
 * The segment that is being written stays as it is, so that a reader close to the end sees every message.
 * So do messages behind the start of an open transaction. Aborted ones go.
 *
 * A crash:
 * - while keys are read: nothing was written; the next leader reads them again
 * - between two batches: each stands for itself; the next leader begins at the first one
 * - behind the last one, before segments went: each replica drops them when it has restored its state
 * - the majority is lost while a replica that caught up has the log's new start and not all batches yet:
 *   a recovery prefers another; when it goes on alone, it leaves out what it lacks (`succession.ts`)
 */

import { type Clock, giveWay } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/prng.ts";
import { readBatchHeader } from "../batch/batch_header.ts";
import { endOffsetOf, recordsAsStored, type StoredRecord } from "../batch/batch_reader.ts";
import { KeyMap } from "../batch/key_map.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { type CommandOf, decodeCommand, encodeCommand, isBatch } from "../partition/commands.ts";
import { LiveBatches, type Placed, type Source } from "../partition/live_batches.ts";
import type { CompactionSettings } from "../protocol/mod.ts";
import { isPinned } from "./backup_pins.ts";
import { holding, isAborted, stored, unwritten } from "./fetching.ts";
import { changeBounds, type ServedPartition } from "./served_partition.ts";

/** Level from which on batches can be placed. */
export const COMPACTED_SINCE = 2;
/** What is read of the log in one turn of the event loop. */
const READ_BYTES = 1024 * 1024;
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
  /** The entry with the first message that no round has judged: it is read once. */
  private readonly waiting = new WeakMap<ServedPartition, Pick<Entry, "index" | "timeMs">>();

  constructor(private readonly options: CompactionOptions) {}

  /**
   * Begins a round where one is due and no other is under way; call it every few seconds. `nowMs`: the
   * stamp that an entry would get now; null while that is not trusted.
   */
  lookAfter(partition: ServedPartition, retentionMs: number, nowMs: number | null): void {
    const { clock, logger } = this.options;
    const settings = partition.compaction();
    const isAtRest = (this.restingUntil.get(partition) ?? 0) > clock.monotonicMs();
    const { isLeader, diskFull } = partition.replica;
    if (settings === null || this.running !== null || isAtRest || !isLeader || diskFull) return;
    const looked = { settings, retentionMs, nowMs };
    const overdue = this.overdueEntry(partition, looked);
    if (overdue === null && !isDue(partition, settings)) return;
    this.running = this.run(partition, looked, overdue).catch((thrown) => {
      const reason = toTrilogError(thrown).message;
      logger.debug("could not compact", { partition: partition.label, reason });
    }).finally(() => this.running = null);
  }

  /** Resolves when the round that is under way has ended. */
  async idle(): Promise<void> {
    await this.running;
  }

  /** The entry whose messages have waited too long for a round; null: there is none. */
  private overdueEntry(partition: ServedPartition, looked: Looked): number | null {
    const { machine, replica } = partition;
    const latestMs = (looked.nowMs ?? 0) - looked.settings.longestLagMs;
    const first = latestMs > 0 ? machine.locate(machine.places.judgedTo) : null;
    if (first === null || first.baseOffset >= machine.stableOffset) return null;
    const { index } = first;
    if (this.waiting.get(partition)?.index !== index) {
      const [entry] = replica.readCommitted(index, 1);
      if (entry?.index !== index) return null;
      this.waiting.set(partition, { index, timeMs: entry.timeMs });
    }
    return this.waiting.get(partition)!.timeMs <= latestMs ? index : null;
  }

  private async run(
    partition: ServedPartition,
    looked: Looked,
    overdue: number | null,
  ): Promise<void> {
    const { clock, logger, random } = this.options;
    const { replica } = partition;
    const restFor = (ms: number) => this.restingUntil.set(partition, clock.monotonicMs() + ms);
    // The level rises before a command, and a segment that is old enough ends before one.
    if (replica.level < COMPACTED_SINCE || (overdue ?? -1) >= newestSegment(partition)) {
      await replica.propose(encodeCommand({ kind: "stamp" }));
    }
    if (replica.level < COMPACTED_SINCE) return void restFor(REST_MS);
    await replica.readBarrier();
    if (isPinned(partition)) return void restFor(REST_MS);
    logger.debug("compacting", { partition: partition.label });
    const dropped = await new Round(partition, looked, clock, random).run();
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

/** Whether enough of a partition was written since the last round, or that was interrupted. */
function isDue(partition: ServedPartition, { dirtyPermille }: CompactionSettings): boolean {
  const { machine } = partition;
  const { places } = machine;
  if (places.end > places.judgedTo) return true;
  const newest = newestSegment(partition);
  const hasMore = machine.offsetFrom(newest) > Math.max(places.judgedTo, machine.startOffset);
  const newBytes = machine.sizeBefore(newest);
  return hasMore && newBytes * 1_000 >= dirtyPermille * (newBytes + places.sizeBytes);
}

/** The first entry of the segment that is being written. */
function newestSegment({ replica }: ServedPartition): number {
  return replica.store.segmentStarts().at(-1)?.first ?? 0;
}

/** One pass over a partition. */
class Round {
  private readonly term: number;
  private readonly keys: KeyMap;
  /** Messages from here on are not looked at: they are in the segment that is being written. */
  private readonly end: number;

  constructor(
    private readonly partition: ServedPartition,
    private readonly looked: Looked,
    private readonly clock: Clock,
    random: Random,
  ) {
    const { machine, replica } = partition;
    const { places } = machine;
    this.term = replica.raft.term;
    const newest = newestSegment(partition);
    // Messages behind the first open transaction may be aborted yet.
    this.end = Math.min(Math.max(places.end, machine.offsetFrom(newest)), machine.stableOffset);
    const secret = Uint32Array.from({ length: 4 }, () => random.below(2 ** 32));
    this.keys = new KeyMap(secret, this.end - places.judgedTo);
  }

  /** How many messages were superseded; null: there was nothing to look at yet. */
  async run(): Promise<number | null> {
    const { machine } = this.partition;
    const to = await this.readKeys();
    const first = machine.locate(machine.startOffset);
    if (first === null || to <= Math.max(machine.places.judgedTo, first.baseOffset)) return null;
    const { nowMs, retentionMs, settings: { tombstoneMs } } = this.looked;
    const { ripening } = machine.places;
    const isRipe = ripening !== null && nowMs !== null && nowMs - ripening.timeMs >= tombstoneMs;
    const deletedTo = isRipe ? ripening.to : 0;
    const spanMs = retentionMs === 0 ? Infinity : retentionMs / SPANS_IN_RETENTION;
    const live = new LiveBatches((record) => this.isLive(record, deletedTo), spanMs);
    for await (const source of this.sources(first.baseOffset, to)) {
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
    for await (const { batch, newestMs, isVoid } of this.sources(judgedTo, this.end)) {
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

  /** The batches that hold the offsets from `from` to before `to`. */
  private async *sources(from: number, to: number): AsyncGenerator<Source, void, undefined> {
    const { partition } = this;
    for (let next = from; next < to;) {
      await giveWay(this.clock);
      this.requireTerm();
      const place = partition.machine.locate(next);
      if (place === null || place.baseOffset >= to) return;
      const entries = partition.replica.readCommitted(place.index, READ_BYTES);
      if (entries[0]?.index !== place.index) throw unwritten(partition, "compact", next);
      for (const [entry, { baseOffset, count }] of holding(partition, entries, next)) {
        if (baseOffset >= to) return;
        next = baseOffset + count;
        // A view would keep all that was read with it.
        const batch = stored(entry, baseOffset).slice();
        const isVoid = isAborted(partition.machine, batch);
        yield { batch, newestMs: newestIn(entry), isVoid };
      }
    }
  }

  private async place(placed: Placed, ended: CommandOf<"place">["ended"]): Promise<void> {
    this.requireTerm();
    await changeBounds(this.partition, { kind: "place", ...placed, ended });
  }

  /** Another leader may have compacted meanwhile. */
  private requireTerm(): void {
    const { label } = this.partition;
    if (this.partition.leadsIn(this.term)) return;
    throw new TrilogError("not_leader", `Cannot compact ${label}: its leader has changed`);
  }
}

/** The stamp of an entry's newest message when that was first in the log. */
function newestIn({ data, timeMs }: Entry): number {
  const command = isBatch(data) ? null : decodeCommand(data);
  return command?.kind === "place" ? command.newestMs : timeMs;
}
