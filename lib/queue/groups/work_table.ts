/**
 * MACHINE. How far a work group has come in one partition: the first offset that is open, the next
 * one that was never handed out, and what is known of the jobs between them. What lies beyond costs
 * nothing. The leader decides what is handed out and when; the table checks that a worker's outcome
 * is of the present delivery.
 */

import * as t from "../../base/codec.ts";
import type { Packable } from "../../base/msgpack.ts";
import { VarintReader, writeVarlong } from "../batch/varint.ts";
import type { SavedLane } from "../protocol/work.ts";
import type { Change } from "./changes.ts";
import { type Span, SpanMap } from "./span_map.ts";

/** By number in stored tables: never change the order. */
export const STATES = ["finished", "waiting", "taken", "dead"] as const;
export type JobState = typeof STATES[number];

/** They take 20 to 40 MB on each replica. */
const MOST_SPANS = 1_000_000;

/** Neighbouring jobs that are alike. */
export interface Jobs {
  readonly from: number;
  readonly to: number;
  readonly state: JobState;
  /** How often they were handed out, as far as that counts against their tries. */
  readonly tries: number;
  /**
   * Of taken jobs the number of the delivery; of waiting ones the stamp from which they may be handed
   * out; of dead ones the stamp of their death; else 0.
   */
  readonly mark: number;
}

/** Where a change stands in the log. */
export interface ChangePlace {
  readonly index: number;
  readonly timeMs: number;
}

type SavedTable = Omit<SavedLane, "topic" | "partition">;

export class WorkTable {
  private readonly jobs: SpanMap;
  /** Open jobs by state; under `finished` all that ever were. */
  private readonly counts: Record<JobState, number>;
  /** Messages that were gone before their work was done. */
  private lostCount: number;
  private letterCount: number;

  private constructor(stored: StoredTable) {
    this.jobs = new SpanMap(stored.first);
    const { finished, lost } = stored;
    this.counts = { finished: 0, waiting: 0, taken: 0, dead: 0 };
    for (const { to, state, tries, mark } of readJobs(stored.first, stored.jobs)) {
      this.counts[state] += to - this.jobs.to;
      this.jobs.append(to, tagOf(state, tries), mark);
    }
    this.counts.finished = finished;
    this.lostCount = lost;
    this.letterCount = stored.letterPartitions;
  }

  /** A group that begins at an offset. */
  static beginAt(first: number): WorkTable {
    return WorkTable.of({ first, finished: 0, lost: 0, jobs: [] });
  }

  /** One that goes on where a backup was made. */
  static of({ first, finished, lost, jobs }: SavedTable): WorkTable {
    const map = new SpanMap(first);
    for (const { count, state, tries, stampMs } of jobs) {
      if (count > 0) map.append(map.to + count, tagOf(state, tries), stampMs);
    }
    return new WorkTable({ first, finished, lost, jobs: writeJobs(map), letterPartitions: 0 });
  }

  /** Appends the next page of a backup. */
  extend(jobs: SavedTable["jobs"]): void {
    for (const { count, state, tries, stampMs } of jobs) {
      if (count > 0) this.jobs.append(this.next + count, tagOf(state, tries), stampMs);
      if (state !== "finished") this.counts[state] += count;
    }
  }

  /** What {@link of} needs; or a page of at most `limit` spans that begins at `start` or later. */
  save(start = 0, limit = Infinity): SavedTable {
    const first = Math.max(start, this.first);
    const jobs = [...this.list(first).take(limit)].map(({ from, to, state, tries, mark }) => {
      const count = to - from;
      // Whether it gets done is not known: the try does not count.
      return state === "taken"
        ? { count, state: "waiting" as const, tries: tries - 1, stampMs: 0 }
        : { count, state, tries, stampMs: mark };
    });
    return { first, finished: this.count("finished"), lost: this.lost, jobs };
  }

  /** All before it are finished. */
  get first(): number {
    return this.jobs.from;
  }

  /** The first that was never handed out, nor put off. */
  get next(): number {
    return this.jobs.to;
  }

  get lost(): number {
    return this.lostCount;
  }

  /**
   * Partitions that the copies of dead jobs are spread over; 0: not noted yet. It stays while any job is
   * dead, so that a copy that is sent again goes where the first went, also when the topic has grown.
   */
  get letterPartitions(): number {
    return this.letterCount;
  }

  noteLetterPartitions(count: number): void {
    if (this.counts.dead > 0) this.letterCount ||= count;
  }

  /** How many jobs are in a state; of `finished` all that ever were. */
  count(state: JobState): number {
    return this.counts[state];
  }

  /** Whether it takes so much memory that new jobs have to wait. */
  get isFull(): boolean {
    return this.jobs.size >= MOST_SPANS;
  }

  /** The first job that is neither finished nor dead, or would be. */
  get oldestOpen(): number {
    const isOpen = ({ state }: Jobs) => state === "waiting" || state === "taken";
    const hasOpen = this.counts.waiting + this.counts.taken > 0;
    return hasOpen ? this.list().find(isOpen)!.from : this.next;
  }

  /** How many of the waiting jobs are not due at a stamp. */
  delayedAt(nowMs: number): number {
    let delayed = 0;
    for (const { from, to, state, mark } of this.counts.waiting > 0 ? this.list() : []) {
      if (state === "waiting" && mark > nowMs) delayed += to - from;
    }
    return delayed;
  }

  /** One job; null where it is finished and forgotten, or was never handed out. */
  at(offset: number): Jobs | null {
    const found = this.jobs.at(offset);
    return found === null ? null : jobsOf({ ...found, from: offset, to: offset + 1 });
  }

  /** The jobs from `from` on, up to before `to`, as far as the table knows them. */
  *list(from?: number, to?: number): Generator<Jobs, void, void> {
    for (const span of this.jobs.spans(from, to)) yield jobsOf(span);
  }

  /** Changes what it may; a change of an earlier delivery, or of finished jobs, does nothing. */
  apply(change: Change, { index, timeMs }: ChangePlace): void {
    const { kind, from, to, delivery, untilMs } = change;
    if (from <= this.next && to > this.next) this.reach(to);
    for (const jobs of [...this.list(from, to)]) {
      const { state, tries, mark } = jobs;
      const isHeld = state === "taken" && mark === delivery;
      if (kind === "take" && state === "waiting") this.set(jobs, "taken", tries + 1, index);
      if (kind === "finish" && state !== "finished") this.set(jobs, "finished", 0, 0);
      if (kind === "lose" && state !== "finished") this.lose(jobs, 1);
      if (kind === "pass" && state !== "finished") this.lose(jobs, 0);
      if (kind === "retry" && isHeld) this.set(jobs, "waiting", tries, untilMs);
      if (kind === "release" && isHeld) this.set(jobs, "waiting", tries - 1, untilMs);
      if (kind === "reject" && isHeld) this.set(jobs, "dead", tries, timeMs);
      if (kind === "defer" && state === "waiting") this.set(jobs, "waiting", tries, untilMs);
      if (kind === "revive" && state === "dead") this.set(jobs, "waiting", 0, 0);
    }
    if (this.counts.dead === 0) this.letterCount = 0;
    const [head] = this.jobs.spans();
    if (head !== undefined && jobsOf(head).state === "finished") this.jobs.dropBefore(head.to);
  }

  /** Canonical: equal tables give equal bytes. */
  store(): Packable {
    const { first, counts: { finished }, lost, letterPartitions } = this;
    const jobs = writeJobs(this.jobs);
    return storedTable.encode({ first, finished, lost, jobs, letterPartitions });
  }

  /** The table that `store` described; throws `malformed`. */
  static restore(packed: Packable): WorkTable {
    return new WorkTable(storedTable.decode(packed, "jobs of a group"));
  }

  /** Jobs up to before `to` are known from now on, and wait. */
  private reach(to: number): void {
    this.counts.waiting += to - this.next;
    this.jobs.append(to, tagOf("waiting", 0), 0);
  }

  private set({ from, to, state }: Jobs, next: JobState, tries: number, mark: number): void {
    this.counts[state] -= to - from;
    this.counts[next] += to - from;
    this.jobs.set(from, to, tagOf(next, tries), mark);
  }

  /** `messages`: how many each of the offsets had. */
  private lose(jobs: Jobs, messages: 0 | 1): void {
    this.set(jobs, "finished", 0, 0);
    this.counts.finished -= jobs.to - jobs.from;
    this.lostCount += (jobs.to - jobs.from) * messages;
  }
}

const storedTable = t.grown(
  t.record({
    first: t.whole,
    finished: t.whole,
    lost: t.whole,
    jobs: t.binary,
    letterPartitions: t.whole,
  }),
  { fields: 4, added: [0] },
);
type StoredTable = t.Decoded<typeof storedTable>;

function tagOf(state: JobState, tries: number): number {
  return tries * STATES.length + STATES.indexOf(state);
}

function jobsOf({ from, to, tag, mark }: Span): Jobs {
  const state = STATES[tag % STATES.length];
  return { from, to, state, tries: Math.floor(tag / STATES.length), mark };
}

/** Three numbers at their largest. */
const SPAN_BYTES = 30;

/** Length, tag, and how far the mark is from the one before. */
function writeJobs(map: SpanMap): Uint8Array {
  const bytes = new Uint8Array(map.size * SPAN_BYTES);
  let at = 0;
  let before = 0;
  for (const { from, to, tag, mark } of map.spans()) {
    at = writeVarlong(bytes, at, to - from);
    at = writeVarlong(bytes, at, tag);
    at = writeVarlong(bytes, at, mark - before);
    before = mark;
  }
  return bytes.slice(0, at);
}

function* readJobs(first: number, bytes: Uint8Array): Generator<Jobs, void, void> {
  const reader = new VarintReader(bytes, 0, bytes.length);
  let from = first;
  let mark = 0;
  while (reader.at < bytes.length) {
    const to = from + reader.varlong();
    const tag = reader.varlong();
    mark += reader.varlong();
    yield jobsOf({ from, to, tag, mark });
    from = to;
  }
}
