/**
 * MACHINE. A work table stores a work group's progress in one partition. That consists of the first
 * unfinished offset, the first offset that the coordinator has not scanned, and the state of each
 * job in between. The leader decides which jobs are delivered and when. The table checks that a
 * reported outcome belongs to the current delivery.
 *
 * At feature level 2 the coordinator does not scan, so the table ends after the last job that was
 * delivered or delayed.
 */

import * as t from "../../../base/encoding/codec.ts";
import { levelOf } from "../../../base/levels.ts";
import {
  DEBOUNCE_LEVEL,
  JOB_COUNTS_LEVEL,
  JOB_RESULTS_LEVEL,
  JOB_SCAN_LEVEL,
  KEY_CLAIMS_LEVEL,
} from "../../../base/stored_levels.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { VarintReader, writeVarlong } from "../../../protocol/batch/varint.ts";
import {
  type JobTotals,
  jobTotals,
  type SavedJobs,
  type SavedSharePartition,
  type SharePartitionStatus,
} from "../../../protocol/jobs/work.ts";
import type { Change, ChangeKind } from "./changes.ts";
import {
  CLASS_COUNT,
  CLASS_OF_TAG,
  classesOf,
  classesOfState,
  DELIVERABLE,
  type JobProperties,
  type JobRange,
  jobRangeOf,
  type JobState,
  NEW_JOB,
  SECOND_LEVEL_STATES,
  spanValueOf,
  STATES,
  storedTagOf,
  SUSPENDED,
  tagFromStored,
  tagOf,
} from "./job_states.ts";
import { type Span, SpanMap } from "./span_map.ts";
import { type ChangeContext, changedJob } from "./transitions.ts";
import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";

export { type JobRange, type JobState, STATES } from "./job_states.ts";

const OPEN = classesOf("waiting", "leased", "blocked", "invisible");
const NEW_TAGS = {
  high: tagOf({ ...NEW_JOB, priority: "high" }),
  normal: tagOf(NEW_JOB),
  low: tagOf({ ...NEW_JOB, priority: "low" }),
};
const NO_TOTALS: JobTotals = {
  uncompleted: 0,
  failedAttempts: 0,
  cancelled: 0,
  expired: 0,
  lastLossMs: 0,
  superseded: 0,
};
/** These kinds also apply to offsets that were not scanned, if those directly follow the table. */
const EXTENDING_KINDS: ReadonlySet<ChangeKind> = new Set(
  ["lease", "finish", "lose", "retry", "release", "reject", "defer", "revive", "pass"],
);

/** Selects the jobs of some classes of `job_states.ts`. */
export interface JobFilter {
  readonly classes: number;
  /** Leaves out the jobs that are due later. It applies only to classes that have due times. */
  readonly dueByMs?: number;
  /** Makes {@link WorkTable.find} leave out the jobs that are due by this time. */
  readonly dueAfterMs?: number;
}

export type SavedTable = Omit<SavedSharePartition, "topic" | "partition">;

export class WorkTable {
  /** The attempts that have ended in a wait since this table was loaded. Only metrics read it. */
  suspensionCount = 0;
  /** Only the leader reads this limit, and it may lower it to fit the memory of the replicas. */
  maxSpans: number = DEFAULT_LIMITS.tableSpans;
  /** Tells the leader of each range that may change, whichever entry does it. It must not read the table. */
  onTouched: ((range: OffsetRange) => void) | null = null;
  private readonly jobs: SpanMap;
  /** The number of jobs in each class of `job_states.ts`. The value for finished jobs is unused. */
  private readonly classSizes: number[] = new Array(CLASS_COUNT).fill(0);
  /** The total of the jobs that were completed, cancelled, expired or dead-lettered. */
  private finishedCount: number;
  /** The number of messages that were deleted before their jobs were done. */
  private lostCount: number;
  private readonly totalCounts: { -readonly [Name in keyof JobTotals]: number };
  private deadLetterPartitionCount: number;
  private touchedEnd: number;
  private hasAllDeliveries: boolean;
  private backlogEndOffset: number;

  private constructor(stored: StoredTable) {
    this.jobs = new SpanMap(stored.first, CLASS_OF_TAG);
    for (const { to, tag, value } of readJobs(stored.first, stored.jobs)) {
      this.append(to, tag, value);
    }
    this.finishedCount = stored.finished;
    this.lostCount = stored.lost;
    this.totalCounts = { ...NO_TOTALS, ...stored.totals };
    this.deadLetterPartitionCount = stored.deadLetterPartitions;
    this.touchedEnd = this.next - stored.untouched;
    this.hasAllDeliveries = stored.recordsAllDeliveries;
    this.backlogEndOffset = stored.backlogEnd;
  }

  /** Returns an empty table for a share partition that is created at a feature level. */
  static beginAt(first: number, level = 0): WorkTable {
    const table = WorkTable.of({
      first,
      finished: 0,
      lost: 0,
      jobs: [],
      totals: null,
      backlogEnd: 0,
    });
    table.hasAllDeliveries = level >= KEY_CLAIMS_LEVEL;
    return table;
  }

  /** Returns a table with the state from a backup. */
  static of({ first, finished, lost, jobs, totals, backlogEnd = 0 }: SavedTable): WorkTable {
    const empty = { jobs: new Uint8Array(), deadLetterPartitions: 0, untouched: 0 };
    const table = new WorkTable({
      ...empty,
      first,
      finished,
      lost,
      totals,
      backlogEnd,
      recordsAllDeliveries: false,
    });
    table.extend(jobs);
    return table;
  }

  /** Appends the next page of a backup. */
  extend(jobs: SavedTable["jobs"]): void {
    this.hasAllDeliveries = false;
    for (const saved of jobs) {
      if (saved.count === 0) continue;
      this.onTouched?.({ from: this.next, to: this.next + saved.count });
      this.append(this.next + saved.count, tagOf(restoredJob(saved)), saved.timestampMs);
      this.touchedEnd = this.next;
    }
  }

  /**
   * Returns the state for a backup, in the form that {@link of} accepts. With arguments, it returns
   * a page of at most `limit` spans from `start` on. It ends at {@link touchedTo}, because a scan
   * finds the later jobs again. With `keepsClaims`, a job in its first attempt keeps the claim to
   * its key.
   */
  save(start = 0, limit = Infinity, keepsClaims = false): SavedTable {
    const first = Math.max(start, this.first);
    const jobs = [...this.list(first, this.touchedTo).take(limit)].map((jobs) =>
      savedJobsOf(jobs, keepsClaims)
    );
    const totals = this.storedTotals();
    const { finishedCount: finished, lost, backlogEnd } = this;
    return { first, finished, lost, jobs, totals, backlogEnd };
  }

  /** The offset before which all jobs are finished, and no copied job is still listed. */
  get first(): number {
    return this.jobs.from;
  }

  /** The first offset that the table does not cover. */
  get next(): number {
    return this.jobs.to;
  }

  /**
   * The offset after the last job that was delivered, delayed or otherwise changed. All later jobs
   * of the table have only been scanned, and are ready.
   */
  get touchedTo(): number {
    return this.touchedEnd;
  }

  /** Whether every delivered job is flagged as such. Feature level 2 does not flag released jobs. */
  get recordsAllDeliveries(): boolean {
    return this.hasAllDeliveries;
  }

  /** The end of the partition when the group began to debounce it. Earlier jobs are not debounced. */
  get backlogEnd(): number {
    return this.backlogEndOffset;
  }

  extendBacklog(end: number): void {
    this.backlogEndOffset = Math.max(this.backlogEndOffset, end);
  }

  get lost(): number {
    return this.lostCount;
  }

  /** The totals that are counted from feature level 3 on. */
  get totals(): JobTotals {
    return this.totalCounts;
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
    if (this.count("dead") > 0) this.deadLetterPartitionCount ||= count;
  }

  /** Returns the number of jobs in a state. For `finished`, it is the running total. */
  count(state: JobState): number {
    return state === "finished" ? this.finishedCount : this.sizeOf(classesOfState(state));
  }

  get spanCount(): number {
    return this.jobs.size;
  }

  /** Whether the table has reached its memory limit, so that new jobs have to wait. */
  get isFull(): boolean {
    return this.excessSpans >= 0;
  }

  /** The number of spans above the limit. It is negative while the table has room. */
  get excessSpans(): number {
    return this.jobs.size - this.maxSpans;
  }

  /** The offset of the first job that is neither finished nor dead, or `next` if there is none. */
  get oldestOpen(): number {
    return this.find({ classes: OPEN })?.from ?? this.next;
  }

  /** Returns the number of waiting jobs that are not yet due at the time `nowMs`. */
  delayedAt(nowMs: number): number {
    return this.count("waiting") - this.dueAt(classesOf("waiting"), nowMs).count;
  }

  /** Returns how many of the jobs that {@link delayedAt} counts are suspended. */
  suspendedAt(nowMs: number): number {
    return this.sizeOf(SUSPENDED) - this.dueAt(SUSPENDED, nowMs).count;
  }

  /** Makes backups include a job that has a record, although its state has not changed. */
  touch(offset: number): void {
    this.touchedEnd = Math.max(this.touchedEnd, Math.min(offset + 1, this.next));
  }

  /** Returns the number of jobs in some classes that are due, and their latest time. */
  dueAt(classes: number, nowMs: number): { count: number; latestMs: number } {
    if (this.sizeOf(classes) === 0) return { count: 0, latestMs: 0 };
    const { count, highestValue } = this.jobs.measure({ classes, maxValue: nowMs });
    return { count, latestMs: highestValue };
  }

  /** Returns the earliest due time or time of death in some classes, or infinity without jobs. */
  earliestMs(classes: number = DELIVERABLE): number {
    return this.sizeOf(classes) === 0 ? Infinity : this.jobs.lowestValue(classes);
  }

  /**
   * Returns the progress in the terms of feature level 2, which the descriptions of groups and
   * their metrics report. In those terms the table ends at {@link touchedTo}, blocked jobs are
   * waiting, and copied jobs are finished.
   */
  progressAt(nowMs: number): Omit<SharePartitionStatus, "topic" | "partition"> {
    const { touchedTo: next, oldestOpen, isFull, lost } = this;
    const delayed = this.delayedAt(nowMs);
    const taken = this.count("leased") + this.count("invisible") -
      this.dueAt(classesOf("invisible"), nowMs).count;
    const waiting = this.touchedOpen - delayed - taken;
    const unfinished = { classes: OPEN | classesOf("dead") };
    const first = this.count("copied") === 0 ? this.first : this.find(unfinished)?.from ?? next;
    const totals = { dead: this.count("dead"), lost, finished: this.finishedCount };
    return { first, next, oldestOpen, isFull, waiting, delayed, taken, ...totals };
  }

  /** The number of jobs before {@link touchedTo} that are neither finished nor dead. */
  get touchedOpen(): number {
    return this.sizeOf(OPEN) - (this.next - this.touchedTo);
  }

  /** Returns one job, or null if the table does not cover the offset. */
  at(offset: number): JobRange | null {
    const found = this.jobs.at(offset);
    if (found === null) return null;
    return jobRangeOf({ from: offset, to: offset + 1, tag: found.tag, value: found.value });
  }

  /** Yields the jobs in [from, to) that the table covers. */
  *list(from?: number, to?: number): Generator<JobRange, void, void> {
    for (const span of this.jobs.spans(from, to)) yield jobRangeOf(span);
  }

  /** Returns the first value of {@link list}, or null. */
  firstRange(from: number, to: number): JobRange | null {
    const span = this.jobs.firstSpan(from, to);
    return span && jobRangeOf(span);
  }

  /**
   * Yields the jobs in [from, to) that are in one of some states and are due by `dueByMs`. It skips
   * other jobs much faster than a filter on {@link list}, and the table may change between two
   * steps.
   */
  *listIn(
    states: readonly JobState[],
    from = 0,
    to = Infinity,
    dueByMs = Infinity,
  ): Generator<JobRange, void, void> {
    const filter = { classes: classesOf(...states), dueByMs };
    for (let jobs = this.find(filter, from, to); jobs; jobs = this.find(filter, jobs.to, to)) {
      yield jobs;
    }
  }

  /** Returns the first unfinished jobs in [from, to) that match a filter, or null. */
  find(
    { classes, dueByMs: maxValue = Infinity, dueAfterMs: aboveValue = -Infinity }: JobFilter,
    from = 0,
    to = Infinity,
  ): JobRange | null {
    const span = this.sizeOf(classes) === 0
      ? null
      : this.jobs.find({ classes, maxValue, aboveValue }, from, to);
    return span === null ? null : jobRangeOf(span);
  }

  /**
   * Returns at most `limit` ranges of the jobs that match a filter, with the earliest times first.
   */
  oldest({ classes, dueByMs: maxValue = Infinity }: JobFilter, limit: number): JobRange[] {
    if (this.sizeOf(classes) === 0) return [];
    return this.jobs.lowest({ classes, maxValue }, limit).map(jobRangeOf);
  }

  /**
   * Applies a change to the jobs whose state allows it. A change for an earlier delivery or for
   * finished jobs has no effect. `changes.ts` describes the kinds of changes.
   */
  apply(change: Change, context: ChangeContext): void {
    const { kind, from, to } = change;
    this.onTouched?.(change);
    if (kind === "end_marking") {
      this.hasAllDeliveries = true;
      return;
    }
    const followsTable = from <= this.next && to > this.next;
    if (kind === "admit") return followsTable ? this.admit(change, context) : undefined;
    if (followsTable && EXTENDING_KINDS.has(kind)) {
      this.append(to, NEW_TAGS.normal, 0);
      this.touchedEnd = to;
    }
    for (let span = this.jobs.firstSpan(from, to); span; span = this.jobs.firstSpan(span.to, to)) {
      const jobs = jobRangeOf(span);
      const changed = changedJob(jobs, change, context);
      if (changed === null) continue;
      const tag = tagOf(changed);
      this.classSizes[CLASS_OF_TAG[span.tag & 0xff]] -= span.to - span.from;
      this.classSizes[CLASS_OF_TAG[tag & 0xff]] += span.to - span.from;
      this.jobs.set(span.from, span.to, tag, spanValueOf(changed));
      this.touchedEnd = Math.max(this.touchedEnd, span.to);
      this.addToTotals(kind, jobs, context);
      if (kind === "suspend") this.suspensionCount += span.to - span.from;
    }
    if (this.count("dead") === 0) this.deadLetterPartitionCount = 0;
    if (this.at(this.first)?.state !== "finished") return;
    this.jobs.dropBefore(this.jobs.firstSpan(this.first, this.next)!.to);
  }

  /** Returns the numbers that every job change affects, for the checksum of the state. */
  checkedValues(): number[] {
    const counts = STATES.map((state) => this.count(state));
    const { totals, totals: { superseded }, backlogEnd } = this;
    const added = counts.splice(SECOND_LEVEL_STATES);
    added.push(this.next - this.touchedTo);
    let name: keyof typeof totals;
    for (name in totals) if (name !== "superseded") added.push(totals[name]);
    if (this.hasAllDeliveries) added.push(1);
    if (superseded + backlogEnd > 0) added.push(superseded, backlogEnd);
    // At feature level 2 the added values are all 0, and its checksum omits them.
    return [this.first, this.next].concat(counts, added.some((value) => value > 0) ? added : []);
  }

  /** Encodes the table. The encoding is canonical, so equal tables produce equal bytes. */
  store(): Packable {
    const { first, finishedCount: finished, lost, deadLetterPartitions, recordsAllDeliveries } =
      this;
    const added = { untouched: this.next - this.touchedTo, totals: this.storedTotals() };
    const jobs = writeJobs(this.jobs);
    return storedTable.encode({
      first,
      finished,
      lost,
      jobs,
      deadLetterPartitions,
      ...added,
      recordsAllDeliveries,
      backlogEnd: this.backlogEnd,
    });
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): WorkTable {
    return new WorkTable(storedTable.decode(packed, "jobs of a group"));
  }

  private storedTotals(): JobTotals | null {
    return Object.values(this.totals).some((total) => total > 0) ? { ...this.totals } : null;
  }

  sizeOf(classes: number): number {
    let size = 0;
    for (let left = classes; left !== 0; left &= left - 1) {
      size += this.classSizes[31 - Math.clz32(left & -left)];
    }
    return size;
  }

  private admit({ to, untilMs, priority = "normal" }: Change, { timeMs }: ChangeContext): void {
    this.append(to, NEW_TAGS[priority], untilMs);
    if (untilMs > timeMs) this.touchedEnd = to;
  }

  private append(to: number, tag: number, value: number): void {
    this.classSizes[CLASS_OF_TAG[tag & 0xff]] += to - this.next;
    this.jobs.append(to, tag, value);
  }

  /** Counts a change that has affected some jobs. `state` is their state before the change. */
  private addToTotals(kind: ChangeKind, { from, to, state }: JobRange, context: ChangeContext) {
    const count = to - from;
    const totals = this.totalCounts;
    const isFailure = kind === "retry" || kind === "reject";
    if (isFailure && levelOf(context) >= JOB_COUNTS_LEVEL) totals.failedAttempts += count;
    const isCancellation = kind === "cancel" || kind === "supersede";
    if (isCancellation) totals.cancelled += count;
    if (kind === "supersede") totals.superseded += count;
    if (kind === "expire") totals.expired += count;
    const isSuccess = kind === "finish" || kind === "complete" || kind === "complete_late";
    // A copied job was counted as finished when it was copied, but a late report may complete it.
    if (state === "copied" && isSuccess && levelOf(context) >= JOB_RESULTS_LEVEL) {
      totals.uncompleted = Math.max(0, totals.uncompleted - count);
    }
    if (state === "copied") return;
    if (kind === "lose") this.lostCount += count;
    if (kind === "lose" && levelOf(context) >= JOB_COUNTS_LEVEL) totals.lastLossMs = context.timeMs;
    const isUncompleted = isCancellation || kind === "expire" || kind === "copy";
    if (isUncompleted) totals.uncompleted += count;
    if (isUncompleted || isSuccess) this.finishedCount += count;
  }
}

const storedTable = t.extended(
  t.record({
    first: t.whole,
    finished: t.whole,
    lost: t.whole,
    jobs: t.binary,
    deadLetterPartitions: t.whole,
    /** The number of jobs from `touchedTo` on. */
    untouched: t.since(JOB_SCAN_LEVEL, t.whole, 0),
    totals: t.since(JOB_COUNTS_LEVEL, t.nullable(jobTotals), null),
    recordsAllDeliveries: t.since(KEY_CLAIMS_LEVEL, t.flag, false),
    backlogEnd: t.since(DEBOUNCE_LEVEL, t.whole, 0),
  }),
  { fields: 4, added: [0] },
);
type StoredTable = t.Decoded<typeof storedTable>;

/** The maximum size of an encoded span, which is three numbers. */
const SPAN_BYTES = 30;

/**
 * Encodes each span as its length, its tag, and the difference between its value and the previous
 * one.
 */
function writeJobs(map: SpanMap): Uint8Array {
  const bytes = new Uint8Array(map.size * SPAN_BYTES);
  let at = 0;
  let previousValue = 0;
  for (const { from, to, tag, value } of map.spans()) {
    at = writeVarlong(bytes, at, to - from);
    at = writeVarlong(bytes, at, storedTagOf(tag));
    at = writeVarlong(bytes, at, value - previousValue);
    previousValue = value;
  }
  return bytes.slice(0, at);
}

function* readJobs(first: number, bytes: Uint8Array): Generator<Span, void, void> {
  const reader = new VarintReader(bytes, 0, bytes.length);
  let from = first;
  let value = 0;
  while (reader.at < bytes.length) {
    const to = from + reader.varlong();
    const tag = tagFromStored(reader.varlong());
    value += reader.varlong();
    yield { from, to, tag, value };
    from = to;
  }
}

/** Feature level 2 keeps only the lowest 30 bits of the attempts in a backup. */
const ATTEMPTS_MODULUS = 2 ** 30;

/**
 * Returns jobs in the form of a backup, which has only the states `finished`, `waiting` and `dead`,
 * because deliveries and key locks do not outlast a restore.
 */
function savedJobsOf(jobs: JobRange, keepsClaims: boolean): SavedJobs {
  const { from, to, state, attempts, priority, isSuspect, isSuspended, wasRevived } = jobs;
  const isCopied = state === "copied";
  // The flag is needed only for a job that was delivered but has no attempts, because an attempt
  // implies a delivery. A blocked job never gets it: it is saved as waiting, and the flag would
  // then give it its key.
  const wasDelivered = state === "leased"
    ? keepsClaims && attempts === 1
    : jobs.wasDelivered && attempts === 0 && state !== "blocked";
  const hasDetails = priority !== "normal" || isSuspect || wasDelivered || isCopied ||
    isSuspended || wasRevived;
  const common = {
    count: to - from,
    details: hasDetails
      ? { priority, isSuspect, wasDelivered, isCopied, isSuspended, wasRevived }
      : null,
  };
  // The outcome of a running job is unknown, so its current attempt does not count.
  if (state === "leased") {
    return { ...common, state: "waiting", attempts: attempts - 1, timestampMs: 0 };
  }
  const savedState = isCopied
    ? "finished"
    : state === "blocked" || state === "invisible"
    ? "waiting"
    : state;
  return { ...common, state: savedState, attempts, timestampMs: spanValueOf(jobs) };
}

function restoredJob({ state, attempts, details }: SavedJobs): JobProperties {
  return {
    ...NEW_JOB,
    state: details?.isCopied ? "copied" : state,
    attempts: attempts % ATTEMPTS_MODULUS,
    priority: details?.priority ?? "normal",
    isSuspect: details?.isSuspect ?? false,
    wasDelivered: details?.wasDelivered ?? false,
    wasRevived: details?.wasRevived ?? false,
    isSuspended: state === "waiting" && (details?.isSuspended ?? false),
  };
}
