/**
 * MACHINE. This module stores a work group's progress in one partition. That consists of the first
 * unfinished offset, the first offset that was never delivered, and the state of each job in
 * between. Later messages need no storage. The leader decides which jobs are delivered and when.
 * The table checks that a reported outcome belongs to the current delivery.
 */

import * as t from "../../../base/codec.ts";
import type { Packable } from "../../../base/msgpack.ts";
import { VarintReader, writeVarlong } from "../../batch/varint.ts";
import type { SavedSharePartition } from "../../protocol/work.ts";
import type { Change } from "./changes.ts";
import { type Span, SpanMap } from "./span_map.ts";

/**
 * The job states. Stored tables refer to them by index, so the order must never change. `taken`
 * means running, and `dead` means that the job has failed and will not be retried.
 */
export const STATES = ["finished", "waiting", "taken", "dead"] as const;
export type JobState = typeof STATES[number];

/**
 * The maximum number of spans, which are ranges of adjacent jobs with the same state. This many
 * spans take 20 to 40 MB on each replica.
 */
const MAX_SPANS = 1_000_000;

/** A range of adjacent jobs with the same state. */
export interface JobRange {
  readonly from: number;
  readonly to: number;
  readonly state: JobState;
  /** The number of deliveries that count as attempts. */
  readonly attempts: number;
  /**
   * A value whose meaning depends on the state. For running jobs, it is the id of the delivery. For
   * waiting jobs, it is the log append time at which they become due. For dead jobs, it is the time
   * at which they became dead. It is 0 for finished jobs.
   */
  readonly mark: number;
}

/** The log index and append time of a change. */
export interface ChangeContext {
  readonly index: number;
  readonly timeMs: number;
}

type SavedTable = Omit<SavedSharePartition, "topic" | "partition">;

export class WorkTable {
  private readonly jobs: SpanMap;
  /** The number of jobs in each state. `finished` is a running total. */
  private readonly counts: Record<JobState, number>;
  /** The number of messages that were deleted before their jobs were done. */
  private lostCount: number;
  private deadLetterPartitionCount: number;

  private constructor(stored: StoredTable) {
    this.jobs = new SpanMap(stored.first);
    const { finished, lost } = stored;
    this.counts = { finished: 0, waiting: 0, taken: 0, dead: 0 };
    for (const { to, state, attempts, mark } of readJobs(stored.first, stored.jobs)) {
      this.counts[state] += to - this.jobs.to;
      this.jobs.append(to, tagOf(state, attempts), mark);
    }
    this.counts.finished = finished;
    this.lostCount = lost;
    this.deadLetterPartitionCount = stored.deadLetterPartitions;
  }

  /** Returns an empty table that starts at an offset. */
  static beginAt(first: number): WorkTable {
    return WorkTable.of({ first, finished: 0, lost: 0, jobs: [] });
  }

  /** Returns a table with the state from a backup. */
  static of({ first, finished, lost, jobs }: SavedTable): WorkTable {
    const map = new SpanMap(first);
    for (const { count, state, attempts, timestampMs } of jobs) {
      if (count > 0) map.append(map.to + count, tagOf(state, attempts), timestampMs);
    }
    return new WorkTable({ first, finished, lost, jobs: writeJobs(map), deadLetterPartitions: 0 });
  }

  /** Appends the next page of a backup. */
  extend(jobs: SavedTable["jobs"]): void {
    for (const { count, state, attempts, timestampMs } of jobs) {
      if (count > 0) this.jobs.append(this.next + count, tagOf(state, attempts), timestampMs);
      if (state !== "finished") this.counts[state] += count;
    }
  }

  /**
   * Returns the state for a backup, in the form that {@link of} accepts. With arguments, it returns
   * a page of at most `limit` spans from `start` on.
   */
  save(start = 0, limit = Infinity): SavedTable {
    const first = Math.max(start, this.first);
    const jobs = [...this.list(first).take(limit)].map(({ from, to, state, attempts, mark }) => {
      const count = to - from;
      // The outcome of a running job is unknown, so its current attempt does not count.
      return state === "taken"
        ? { count, state: "waiting" as const, attempts: attempts - 1, timestampMs: 0 }
        : { count, state, attempts, timestampMs: mark };
    });
    return { first, finished: this.count("finished"), lost: this.lost, jobs };
  }

  /** The offset before which all jobs are finished. */
  get first(): number {
    return this.jobs.from;
  }

  /** The first offset that was never delivered or delayed. */
  get next(): number {
    return this.jobs.to;
  }

  get lost(): number {
    return this.lostCount;
  }

  /**
   * The number of partitions over which dead letters are spread, or 0 if it is not recorded yet. It
   * stays fixed while any job is dead, so that a resent copy goes to the same partition even if the
   * topic has grown.
   */
  get deadLetterPartitions(): number {
    return this.deadLetterPartitionCount;
  }

  setDeadLetterPartitions(count: number): void {
    if (this.counts.dead > 0) this.deadLetterPartitionCount ||= count;
  }

  /** Returns the number of jobs in a state. For `finished`, it is the running total. */
  count(state: JobState): number {
    return this.counts[state];
  }

  /** Whether the table has reached its memory limit, so that new jobs have to wait. */
  get isFull(): boolean {
    return this.jobs.size >= MAX_SPANS;
  }

  /** The offset of the first waiting or running job, or `next` if there is none. */
  get oldestOpen(): number {
    const isOpen = ({ state }: JobRange) => state === "waiting" || state === "taken";
    const hasOpen = this.counts.waiting + this.counts.taken > 0;
    return hasOpen ? this.list().find(isOpen)!.from : this.next;
  }

  /** Returns the number of waiting jobs that are not yet due at a given log append time. */
  delayedAt(nowMs: number): number {
    let delayed = 0;
    for (const { from, to, state, mark } of this.counts.waiting > 0 ? this.list() : []) {
      if (state === "waiting" && mark > nowMs) delayed += to - from;
    }
    return delayed;
  }

  /** Returns one job, or null if the offset is before `first` or was never delivered. */
  at(offset: number): JobRange | null {
    const found = this.jobs.at(offset);
    return found === null ? null : jobRangeOf({ ...found, from: offset, to: offset + 1 });
  }

  /** Yields the jobs in [from, to) that the table covers. */
  *list(from?: number, to?: number): Generator<JobRange, void, void> {
    for (const span of this.jobs.spans(from, to)) yield jobRangeOf(span);
  }

  /**
   * Applies a change to the jobs whose state allows it. A change for an earlier delivery or for
   * finished jobs has no effect. `changes.ts` describes the kinds of changes.
   */
  apply(change: Change, { index, timeMs }: ChangeContext): void {
    const { kind, from, to, delivery, untilMs } = change;
    if (from <= this.next && to > this.next) this.extendTo(to);
    for (const jobs of [...this.list(from, to)]) {
      const { state, attempts, mark } = jobs;
      const isCurrentDelivery = state === "taken" && mark === delivery;
      if (kind === "take" && state === "waiting") this.set(jobs, "taken", attempts + 1, index);
      if (kind === "finish" && state !== "finished") this.set(jobs, "finished", 0, 0);
      if (kind === "lose" && state !== "finished") this.lose(jobs, 1);
      if (kind === "pass" && state !== "finished") this.lose(jobs, 0);
      if (kind === "retry" && isCurrentDelivery) this.set(jobs, "waiting", attempts, untilMs);
      if (kind === "release" && isCurrentDelivery) this.set(jobs, "waiting", attempts - 1, untilMs);
      if (kind === "reject" && isCurrentDelivery) this.set(jobs, "dead", attempts, timeMs);
      if (kind === "defer" && state === "waiting") this.set(jobs, "waiting", attempts, untilMs);
      if (kind === "revive" && state === "dead") this.set(jobs, "waiting", 0, 0);
    }
    if (this.counts.dead === 0) this.deadLetterPartitionCount = 0;
    const [head] = this.jobs.spans();
    if (head !== undefined && jobRangeOf(head).state === "finished") this.jobs.dropBefore(head.to);
  }

  /** Encodes the table. The encoding is canonical, so equal tables produce equal bytes. */
  store(): Packable {
    const { first, counts: { finished }, lost, deadLetterPartitions } = this;
    const jobs = writeJobs(this.jobs);
    return storedTable.encode({ first, finished, lost, jobs, deadLetterPartitions });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): WorkTable {
    return new WorkTable(storedTable.decode(packed, "jobs of a group"));
  }

  /** Extends the table with waiting jobs up to but excluding `to`. */
  private extendTo(to: number): void {
    this.counts.waiting += to - this.next;
    this.jobs.append(to, tagOf("waiting", 0), 0);
  }

  private set({ from, to, state }: JobRange, next: JobState, attempts: number, mark: number): void {
    this.counts[state] -= to - from;
    this.counts[next] += to - from;
    this.jobs.set(from, to, tagOf(next, attempts), mark);
  }

  /**
   * Removes jobs without counting them as finished. `messages` is the number of lost messages per
   * offset.
   */
  private lose(jobs: JobRange, messages: 0 | 1): void {
    this.set(jobs, "finished", 0, 0);
    this.counts.finished -= jobs.to - jobs.from;
    this.lostCount += (jobs.to - jobs.from) * messages;
  }
}

const storedTable = t.extended(
  t.record({
    first: t.whole,
    finished: t.whole,
    lost: t.whole,
    jobs: t.binary,
    deadLetterPartitions: t.whole,
  }),
  { fields: 4, added: [0] },
);
type StoredTable = t.Decoded<typeof storedTable>;

function tagOf(state: JobState, attempts: number): number {
  return attempts * STATES.length + STATES.indexOf(state);
}

function jobRangeOf({ from, to, tag, mark }: Span): JobRange {
  const state = STATES[tag % STATES.length];
  return { from, to, state, attempts: Math.floor(tag / STATES.length), mark };
}

/** The maximum size of an encoded span, which is three numbers. */
const SPAN_BYTES = 30;

/**
 * Encodes each span as its length, its tag, and the difference between its mark and the previous
 * one.
 */
function writeJobs(map: SpanMap): Uint8Array {
  const bytes = new Uint8Array(map.size * SPAN_BYTES);
  let at = 0;
  let previousMark = 0;
  for (const { from, to, tag, mark } of map.spans()) {
    at = writeVarlong(bytes, at, to - from);
    at = writeVarlong(bytes, at, tag);
    at = writeVarlong(bytes, at, mark - previousMark);
    previousMark = mark;
  }
  return bytes.slice(0, at);
}

function* readJobs(first: number, bytes: Uint8Array): Generator<JobRange, void, void> {
  const reader = new VarintReader(bytes, 0, bytes.length);
  let from = first;
  let mark = 0;
  while (reader.at < bytes.length) {
    const to = from + reader.varlong();
    const tag = reader.varlong();
    mark += reader.varlong();
    yield jobRangeOf({ from, to, tag, mark });
    from = to;
  }
}
