/** MACHINE. When a log entry finishes jobs, their results are stored as part of applying it. */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import type { ResultOutcome } from "../../../protocol/jobs/job_results.ts";
import type { FailureLog } from "../failures/failure_log.ts";
import type { DetailsBuffer } from "../history/details_buffer.ts";
import { type JobRecord, lifetimeOf } from "../../workflows/job_record.ts";
import type { RecordTable } from "../../workflows/record_table.ts";
import type { Change, ChangeKind } from "../table/changes.ts";
import type { JobRange } from "../table/job_states.ts";
import { type ChangeContext, changedJob } from "../table/transitions.ts";
import type { WorkTable } from "../table/work_table.ts";
import type { GroupResults, StoredResult } from "./group_results.ts";
import type { Completion, EntryResults } from "./result_batch.ts";
import type { ResultTable } from "./result_table.ts";

interface SharePartition {
  readonly group: string;
  readonly number: number;
  readonly table: WorkTable;
}

export interface RecordedState {
  readonly results: ResultTable;
  readonly failures: FailureLog;
  readonly records: RecordTable;
  readonly details: DetailsBuffer;
  keepResultsMs(group: string): number;
  keepsValues(group: string): boolean;
  /** Called with each new result, before any eviction. It must not change the state. */
  onResult(result: StoredResult, isStored: boolean): void;
}

type EndedJobs = Pick<JobRange, "from" | "to" | "attempts"> & Pick<Change, "successor">;

/** The kinds of changes that finish jobs. An offset that is passed has no job, and so no result. */
const OUTCOMES: { readonly [Kind in ChangeKind]?: ResultOutcome | null } = {
  finish: "done",
  complete: "done",
  complete_late: "done",
  cancel: "cancelled",
  supersede: "cancelled",
  expire: "expired",
  lose: "lost",
  drop: "dead",
  pass: null,
};
/**
 * An entry stores individual results for this many jobs. Further jobs are stored as ranges, unless
 * they have details: an id, a completion, an error or a restart. In a group that keeps neither
 * values nor a history, all jobs without details are.
 */
const MAX_SINGLE_RESULTS = 1_000;
/** In a longer change, it is faster to sort the jobs that have details than to check each job. */
const MAX_CHECKED_JOBS = 10_000;

export class ResultRecorder {
  private readonly ids: Map<number, EntryResults["ids"][number][]> | null = null;
  /** The completions by share partition and offset. The first one for a job wins. */
  private readonly completions: Map<number, Map<number, Completion>> | null = null;
  /** The sorted offsets of the jobs that have details, by share partition. */
  private detailedOffsets: Map<number, Float64Array> | null = null;
  /** The records of the jobs that the current change may finish, by offset. */
  private endingRecords: ReadonlyMap<number, JobRecord> | null = null;
  private singlesLeft = MAX_SINGLE_RESULTS;

  constructor(
    private readonly state: RecordedState,
    entry: EntryResults | null,
    private readonly context: ChangeContext,
  ) {
    if (entry === null) return;
    for (const openId of entry.ids) {
      this.ids ??= new Map();
      if (!this.ids.has(openId.sharePartition)) this.ids.set(openId.sharePartition, []);
      this.ids.get(openId.sharePartition)!.push(openId);
    }
    for (const completion of entry.completions) {
      this.completions ??= new Map();
      let completions = this.completions.get(completion.sharePartition);
      if (!completions) this.completions.set(completion.sharePartition, completions = new Map());
      if (!completions.has(completion.offset)) completions.set(completion.offset, completion);
    }
  }

  /**
   * Applies the changes of one share partition through `apply`, and stores the results of the jobs
   * that they finish. `observe` sees each change first, while its jobs still have their ids.
   */
  record(
    sharePartition: SharePartition,
    changes: readonly Change[] | IteratorObject<Change>,
    apply: (change: Change) => void,
    observe?: (change: Change) => void,
  ): void {
    const { group, number, table } = sharePartition;
    const results = this.state.results.of(group);
    if (results === undefined) return changes.forEach(apply);
    const isOpen = (offset: number) => (table.at(offset)?.state ?? "finished") !== "finished";
    // The ids come first, because one entry can admit a job and finish it.
    const ids = (this.ids?.get(number) ?? []).filter(({ offset }) =>
      offset >= table.next || isOpen(offset)
    );
    for (const openId of ids) results.addId(openId);
    for (const change of changes) {
      this.keepRecords(sharePartition, change);
      observe?.(change);
      this.recordChange(results, sharePartition, change);
      apply(change);
    }
    // If an earlier entry was lost, this entry's admissions have no effect. Remove their ids, which
    // would otherwise stay for ever.
    for (const { offset } of ids) {
      const openId = results.idOf(number, offset);
      if (openId !== null && !isOpen(offset)) results.removeId(openId);
    }
  }

  /**
   * Keeps the steps of jobs for their history, and their restarts for their results. It must precede
   * the deletion of their records.
   */
  keepRecords({ group, number }: SharePartition, { kind, from, to }: Change): void {
    const { results, records } = this.state;
    const stored = OUTCOMES[kind] && records.of(number);
    const isNeeded = stored && (stored.restartedCount > 0 || results.of(group)?.cursor);
    this.endingRecords = isNeeded
      ? new Map(records.within(number, from, to).map((record) => [record.offset, record]))
      : null;
  }

  /**
   * Stores the results of a change that follows from the entry but is not listed in it. Call it
   * before that change is applied.
   */
  recordDerived(sharePartition: SharePartition, change: Change): void {
    const results = this.state.results.of(sharePartition.group);
    if (results !== undefined) this.recordChange(results, sharePartition, change);
  }

  /** Returns the JSON text of the value with which the entry completes a job. */
  valueOf(sharePartition: number, offset: number): string | null {
    return this.completions?.get(sharePartition)?.get(offset)?.value ?? null;
  }

  private recordChange(results: GroupResults, sharePartition: SharePartition, change: Change) {
    const { kind, from, to, successor } = change;
    const outcome = OUTCOMES[kind];
    if (outcome === undefined) return;
    const { group, table } = sharePartition;
    const oldestMs = this.context.timeMs - this.state.keepResultsMs(group);
    const record = (jobs: EndedJobs, outcome: ResultOutcome | null) => {
      const singles = this.singlesAmong(results, sharePartition, jobs, to - from);
      this.recordJobs(results, sharePartition, jobs, singles, outcome);
    };
    for (let jobs = table.firstRange(from, to); jobs; jobs = table.firstRange(jobs.to, to)) {
      if (changedJob(jobs, change, this.context) === null) continue;
      // A job that died long ago normally gets no result. With a history it needs one, because the
      // history is copied from the results.
      const isLongDead = kind === "drop" && jobs.diedAtMs <= oldestMs && results.cursor === null;
      record(successor === undefined ? jobs : { ...jobs, successor }, isLongDead ? null : outcome);
    }
    const endsUnscannedJobs = (kind === "lose" || kind === "finish") && from <= table.next &&
      to > table.next;
    if (endsUnscannedJobs) record({ from: table.next, to, attempts: 0 }, outcome);
  }

  /** Returns the offsets of the jobs that get results of their own, in ascending order. */
  private singlesAmong(
    results: GroupResults,
    sharePartition: SharePartition,
    { from, to }: EndedJobs,
    changedCount: number,
  ): Iterable<number> {
    const { number } = sharePartition;
    const { failures } = this.state;
    const completions = this.completions?.get(number);
    const isDetailed = results.cursor !== null || this.state.keepsValues(sharePartition.group);
    const hasRoom = isDetailed && to - from <= this.singlesLeft;
    if (hasRoom) this.singlesLeft -= to - from;
    if (hasRoom || changedCount <= MAX_CHECKED_JOBS) {
      const singles = [];
      for (let offset = from; offset < to; offset += 1) {
        const isSingle = hasRoom || completions?.has(offset) || results.idOf(number, offset) ||
          failures.of(sharePartition, offset).length > 0 || this.restartsOf(offset) > 0;
        if (isSingle) singles.push(offset);
      }
      return singles;
    }
    const detailed = this.detailedOffsets?.get(number) ?? Float64Array.from([
      ...results.offsetsWithIds(number),
      ...completions?.keys() ?? [],
      ...failures.offsetsOf(sharePartition),
    ]).sort();
    (this.detailedOffsets ??= new Map()).set(number, detailed);
    const positionOf = (offset: number) =>
      binarySearch(0, detailed.length, (at) => detailed[at] >= offset);
    const singles = new Set(detailed.subarray(positionOf(from), positionOf(to)));
    if (this.endingRecords === null) return singles;
    // A range may be far longer than the list of records, and there may be as many ranges as records.
    const isShort = to - from < this.endingRecords.size;
    const offsets = isShort
      ? Array.from({ length: to - from }, (_, at) => from + at)
      : this.endingRecords.keys().filter((offset) => offset >= from && offset < to);
    for (const offset of offsets) if (this.restartsOf(offset) > 0) singles.add(offset);
    return Float64Array.from(singles).sort();
  }

  private restartsOf(offset: number): number {
    return lifetimeOf(this.endingRecords?.get(offset)).restarts;
  }

  private recordJobs(
    results: GroupResults,
    sharePartition: SharePartition,
    jobs: EndedJobs,
    singles: Iterable<number>,
    outcome: ResultOutcome | null,
  ): void {
    const { from, to, attempts, successor = null } = jobs;
    const add = (offset: number, count: number) =>
      this.addResult(results, sharePartition, { offset, count, attempts, successor }, outcome);
    let next = from;
    for (const offset of singles) {
      if (offset > next) add(next, offset - next);
      add(offset, 1);
      next = offset + 1;
    }
    if (next < to) add(next, to - next);
  }

  private addResult(
    results: GroupResults,
    sharePartition: SharePartition,
    { offset, count, attempts, successor }: Pick<
      StoredResult,
      "offset" | "count" | "attempts" | "successor"
    >,
    outcome: ResultOutcome | null,
  ): void {
    const { number } = sharePartition;
    const openId = results.idOf(number, offset);
    if (openId !== null) results.removeId(openId);
    if (outcome === null) return;
    const isDone = outcome === "done";
    const completion = isDone ? this.completions?.get(number)?.get(offset) : undefined;
    const failed = isDone || count > 1
      ? undefined
      : this.state.failures.of(sharePartition, offset).at(-1);
    const result = {
      sequence: results.nextSequence,
      sharePartition: number,
      offset,
      count,
      outcome,
      endedAtMs: this.context.timeMs,
      id: openId?.id ?? null,
      attempts,
      value: completion && this.state.keepsValues(sharePartition.group) ? completion.value : null,
      error: failed ?? null,
      enqueuedAtMs: openId?.enqueuedAtMs ?? completion?.enqueuedAtMs ?? null,
      runMs: completion?.runMs ?? null,
      successor,
      isImitation: openId?.isImitation ?? false,
      restarts: this.restartsOf(offset),
    };
    const isStored = !completion?.isOmitted;
    if (isStored) results.add(result);
    else results.countEviction(1, result.endedAtMs);
    if (!isStored) results.recordGap(result, "disk_full");
    else if (results.cursor !== null) this.keepDetails(sharePartition, result);
    this.state.onResult(result, isStored);
  }

  private keepDetails(owner: SharePartition, { sequence, offset, count }: StoredResult): void {
    const { details, failures } = this.state;
    if (count > 1) {
      // No job of a range has errors, but some may have had steps.
      if (this.endingRecords?.size) details.add(owner.group, sequence, null);
      return;
    }
    const errors = failures.of(owner, offset);
    const record = this.endingRecords?.get(offset) ?? null;
    if (errors.length > 0 || record !== null) {
      details.add(owner.group, sequence, { errors, record });
    }
  }
}
