/**
 * Keeps partitions to their limits of size and age. Every replica ends its segments by age, too.
 * The leader proposes where the log shall begin, and an entry where nothing is written any more;
 * every replica, when it has applied that, drops what lies before its own last checkpoint at or
 * before that place, so that the checkpoint a follower would be sent still brings everything kept.
 *
 * On a full disk that decision would wait for the room that it makes. A replica whose entries wait
 * for room therefore drops by itself what the limits allow of its own files: compaction, which Raft
 * leaves to each replica, of entries that are applied. What the group agrees on follows when it can
 * write again: the leader proposes the trim that its own log has anticipated. Until then a replica
 * with more of the log may still hand out messages beyond the limits, and none lacks any within.
 *
 * What a compaction has appended again is younger in the log than it is: its places say how old it is,
 * and it goes by its offsets.
 */

import { Chores } from "../../base/chores.ts";
import { TrilogError } from "../../base/errors.ts";
import type { TopicSettings } from "../protocol/mod.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { Term } from "../../consensus/raft/types.ts";
import { SEGMENTS } from "../../consensus/storage/segment_size.ts";
import { encodeCommand, type PartitionCommand } from "../partition/commands.ts";
import {
  type ClockWatch,
  isStampDue,
  isWorthATrim,
  jumpedFrom,
  placesPlan,
  type RetainedSegment,
  type RetentionPlan,
  retentionPlan,
  rollAfterMs,
  SHORTEST_ROLL_MS,
  trustedNowMs,
  watchClock,
} from "../partition/retention_plan.ts";
import { Compaction, type CompactionOptions } from "./compaction.ts";
import { DAY_MS, tombstoneLagMs } from "./compaction_schedule.ts";
import { changeBounds, type ServedPartition } from "./served_partition.ts";

/** Level from which on a partition begins at a message rather than at a batch. */
const EXACT_SINCE = 2;

export class Retention {
  readonly compaction: Compaction;
  /** Per partition that is led here; a new leadership checks the clock again. */
  private readonly watches = new WeakMap<
    ServedPartition,
    { readonly term: number; readonly watch: ClockWatch }
  >();
  private readonly proposing: Chores;
  private readonly known = new WeakSet<ServedPartition>();

  constructor(private readonly options: CompactionOptions) {
    this.compaction = new Compaction(options);
    this.proposing = new Chores(options.logger, "could not drop old messages");
  }

  /** Whether a partition was looked after: its log ends segments as its limits ask for it. */
  hasSeen(partition: ServedPartition): boolean {
    return this.known.has(partition);
  }

  /** Looks after one partition; call it every few seconds. */
  lookAfter(partition: ServedPartition, settings: TopicSettings): void {
    const { replica, machine } = partition;
    this.known.add(partition);
    divideLog(partition, settings);
    if (this.proposing.isBusy(partition) || !(replica.isLeader || replica.diskFull)) return;
    const { clock, logger } = this.options;
    const now = { wallMs: replica.stampMs(), monotonicMs: clock.monotonicMs() };
    const { term } = replica.raft;
    const known = this.watches.get(partition);
    const previous = known?.term === term ? known.watch : null;
    const watch = watchClock(previous, now, stampBefore(partition, term, clock.wallMs()));
    this.watches.set(partition, { term, watch });
    if (watch.distrustUntilMs !== null && (previous?.distrustUntilMs ?? null) === null) {
      logger.warn("the time is far ahead of the log's last entry: retention by age waits", {
        partition: partition.label,
      });
    }
    const nowMs = trustedNowMs(watch);
    this.compaction.lookAfter(partition, settings.retentionMs, nowMs);
    if (!machine.places.isEmpty) return this.dropPlaced(partition, settings, nowMs);
    const segments = segmentsOf(partition);
    const plan = retentionPlan(segments, settings, nowMs, clock.wallMs());
    if (replica.diskFull) return this.makeRoom(partition, plan);
    const { trimTo } = plan;
    const planned = trimTo !== null && drops(partition, trimTo) ? trimTo : 0;
    const index = Math.max(planned, anticipated(partition));
    if (index > 0) {
      logger.info("dropping old messages", {
        partition: partition.label,
        reason: plan.reason ?? "disk_full",
        before: partition.machine.offsetFrom(index),
      });
      return this.propose(partition, { kind: "trim", index });
    }
    // A crash or a full disk may have cost later segments the checkpoint that a trim needs.
    const last = segments.findLast(({ stampBeforeMs }) => stampBeforeMs !== null) ?? segments[0];
    const holdsMessages = last !== undefined && machine.offsetFrom(last.first) < machine.endOffset;
    if (isStampDue(holdsMessages, replica.raft.lastTimeMs, settings, nowMs)) {
      this.propose(partition, { kind: "stamp" });
    }
  }

  /** The same where a compaction has appended the first messages again. */
  private dropPlaced(
    partition: ServedPartition,
    settings: TopicSettings,
    nowMs: number | null,
  ): void {
    const { machine } = partition;
    const laterBytes = machine.sizeBefore(Infinity);
    const wallMs = this.options.clock.wallMs();
    const offset = placesPlan(machine.places, laterBytes, settings, nowMs, wallMs);
    if (offset > machine.startOffset) this.propose(partition, { kind: "delete_before", offset });
  }

  private propose(partition: ServedPartition, command: PartitionCommand): void {
    this.proposing.begin(() => partition.replica.propose(encodeCommand(command)), partition);
  }

  private makeRoom(partition: ServedPartition, { trimTo, reason }: RetentionPlan): void {
    if (trimTo === null || !dropBefore(partition.replica, trimTo)) return;
    this.options.logger.warn("the disk is full: what the limits allow is dropped at once", {
      partition: partition.label,
      reason,
      before: partition.machine.offsetFrom(trimTo),
    });
  }
}

/** Ends segments so that messages can go by the limits, and by compaction. */
function divideLog(partition: ServedPartition, settings: TopicSettings): void {
  const { replica: { store, checkpoints }, machine } = partition;
  const compaction = partition.compaction();
  const byAgeMs = rollAfterMs(settings);
  if (compaction === null) {
    store.rollAfterMs = checkpoints.maxIntervalMs = byAgeMs;
    store.segmentSize.retainedBytes = settings.retentionBytes;
    return;
  }
  const { segmentMs, segmentBytes, longestLagMs } = compaction;
  const deadlineMs = Math.min(byAgeMs || Infinity, longestLagMs);
  const spanMs = Math.min(deadlineMs, segmentMs, tombstoneLagMs(compaction));
  store.rollAfterMs = Math.max(SHORTEST_ROLL_MS, spanMs);
  // A short `segment.ms` does not count here: without a round, its checkpoints would pile up.
  checkpoints.maxIntervalMs = Math.max(SHORTEST_ROLL_MS, Math.min(deadlineMs, DAY_MS));
  // What is live is kept.
  const retainedBytes = Math.min(settings.retentionBytes || Infinity, machine.places.sizeBytes);
  store.segmentSize.retainedBytes = Math.max(1, Math.min(retainedBytes, SEGMENTS * segmentBytes));
}

/**
 * What a new leader holds the time against: the last stamp of an earlier leader, or the one before a
 * jump of less than an hour ago, since all their clocks may be wrong. Stamps of this leader's own say
 * nothing about its clock. Where the log ends with a checkpoint the machine has seen no stamp yet.
 */
function stampBefore({ machine, replica }: ServedPartition, term: Term, wallMs: number): number {
  const nowMs = replica.stampMs();
  const marks = replica.checkpoints.list()
    .map(({ last, timeMs }) => ({ term: last.term, timeMs }))
    // The entries that found a group have no stamps.
    .filter((mark) => mark.term < term && mark.timeMs > 0);
  const last = machine.stampBefore(term) || (marks.at(-1)?.timeMs ?? nowMs);
  return jumpedFrom([...marks, { term, timeMs: nowMs }], wallMs) ?? last;
}

/** Where the log begins here, if that is beyond what the group has agreed on; else 0. */
function anticipated({ startOffset, machine, replica }: ServedPartition): number {
  return startOffset > machine.startOffset ? replica.store.firstIndex() : 0;
}

/** Whether a trim to this entry drops enough. */
export function drops({ machine, replica: { store } }: ServedPartition, trimTo: number): boolean {
  const dropped = store.segmentStarts().filter(({ first }) => first < trimTo);
  const bytes = dropped.reduce((sum, segment) => sum + segment.bytes, 0);
  return isWorthATrim(machine.offsetFrom(trimTo) - machine.startOffset, bytes);
}

/** The log's segments, as retention plans with them. */
export function segmentsOf(
  { replica: { checkpoints, store } }: ServedPartition,
): RetainedSegment[] {
  const stamps = new Map(checkpoints.list().map((meta) => [meta.last.index + 1, meta.timeMs]));
  return store.segmentStarts().map(({ first, bytes }) => ({
    first,
    bytes,
    stampBeforeMs: stamps.get(first) ?? null,
  }));
}

/** Drops what an applied trim allows; cheap where there is nothing. */
export function dropTrimmed({ machine, replica }: ServedPartition): void {
  dropBefore(replica, machine.trimmedTo);
}

/** Begins to drop what lies before the last checkpoint below `index`; false: there is nothing. */
function dropBefore(replica: Replica, index: number): boolean {
  const { store } = replica;
  if (index <= store.firstIndex()) return false;
  const base = replica.checkpoints.list().findLast(({ last }) => last.index < index);
  if (base === undefined || base.last.index < store.firstIndex()) return false;
  replica.trimTo(base);
  return true;
}

/**
 * Deletes the messages before `offset`; in groups of the first level those in one batch with the message
 * there stay. Resolves with the offset of the first message that is left. Rejects with
 * `offset_out_of_range`.
 */
export async function deleteBefore(partition: ServedPartition, offset: number): Promise<number> {
  partition.requireLeader("delete messages of");
  partition.requireOpen("delete messages of");
  const { machine, replica } = partition;
  await replica.readBarrier();
  if (offset > machine.endOffset) {
    const state = `it ends at ${machine.endOffset}`;
    const message = `Cannot delete messages of ${partition.label} before ${offset}: ${state}`;
    throw new TrilogError("offset_out_of_range", message);
  }
  const index = machine.locate(offset)?.index ?? replica.appliedIndex + 1;
  const command: PartitionCommand = replica.level >= EXACT_SINCE
    ? { kind: "delete_before", offset }
    : { kind: "trim", index };
  return (await changeBounds(partition, command)).startOffset;
}
