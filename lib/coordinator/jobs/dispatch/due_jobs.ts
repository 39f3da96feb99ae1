/**
 * PURE. This module lists the next due jobs of one queue of a share partition, in the order of
 * their delivery. The list is a cache of a search in the table. It may outlast a dispatch round, so
 * each range is checked against the table again before its jobs are delivered.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { Round } from "./round.ts";
import type { WorkTable } from "../table/work_table.ts";

interface ListedRange {
  from: number;
  to: number;
  /** The jobs before `checkedTo` are known to be due in the round `checkedIn`. */
  checkedTo: number;
  checkedIn: Round | null;
}

/**
 * The table is searched again when the list has fewer than half of the ranges of a search, and
 * fewer jobs than this for each range of a search.
 */
const ENOUGH_JOBS_PER_RANGE = 8;

export class DueJobs {
  private ranges: ListedRange[] = [];
  /** The index of the first range that has jobs left. */
  private at = 0;
  /** Whether the list held all due jobs of the queue at the start of the current round. */
  isComplete = false;
  /** Whether the jobs come singly from many parts of the log, even if they are adjacent there. */
  readonly isScattered: boolean = false;

  /** `order` says whether the jobs with the earliest due times or the lowest offsets come first. */
  constructor(
    protected readonly table: WorkTable,
    readonly classes: number,
    readonly order: "time" | "offset",
  ) {}

  /** If this is false, {@link remaining} yields nothing. */
  get mayHaveJobs(): boolean {
    return this.at < this.ranges.length;
  }

  /** Returns the number of listed jobs, but stops counting at `limit`. */
  size(limit: number): number {
    let size = 0;
    for (let at = this.at; at < this.ranges.length && size < limit; at += 1) {
      size += this.ranges[at].to - this.ranges[at].from;
    }
    return size;
  }

  /**
   * Searches the table if few jobs are left. It must be called before the round records any change
   * of this queue's jobs.
   */
  refill(round: Round): void {
    // Most queues of a partition, such as those of retries and other priorities, are usually empty.
    this.isComplete = this.ranges.length === 0 && this.table.sizeOf(this.classes) === 0;
    if (this.isComplete) return;
    const { windowRanges } = round.limits;
    const enoughJobs = windowRanges * ENOUGH_JOBS_PER_RANGE;
    if (this.ranges.length - this.at >= windowRanges / 2) return;
    if (this.size(enoughJobs) < enoughJobs) this.search(round);
  }

  /** Replaces the list with the result of a new search. */
  search(round: Round): void {
    const { windowRanges } = round.limits;
    const found = [...this.dueBy(round.nowMs, windowRanges)];
    this.replace(found, round);
    this.isComplete = found.length < windowRanges;
  }

  /** Yields the first `limit` ranges of the table that are due by a time, in the order of delivery. */
  *dueBy(dueByMs: number, limit: number): Generator<OffsetRange, void, void> {
    const filter = { classes: this.classes, dueByMs };
    if (this.order === "time") return yield* this.table.oldest(filter, limit);
    for (let count = 0, from = 0; count < limit; count += 1) {
      const jobs = this.table.find(filter, from);
      if (jobs === null) return;
      yield jobs;
      from = jobs.to;
    }
  }

  /** Replaces the list with jobs that are due in this round. */
  replace(ranges: readonly OffsetRange[], round: Round): void {
    this.ranges = ranges.map(({ from, to }) => ({ from, to, checkedTo: to, checkedIn: round }));
    this.at = 0;
  }

  /** Appends a job that this round has made due, unless it would overtake jobs that are not listed. */
  append(offset: number, round: Round): void {
    if (!this.isComplete) return;
    const last = this.ranges.at(-1);
    if (last?.to === offset && last.checkedIn === round) last.checkedTo = last.to += 1;
    else {this.ranges.push({
        from: offset,
        to: offset + 1,
        checkedTo: offset + 1,
        checkedIn: round,
      });}
  }

  /**
   * Puts jobs that this round has made due before all others. If `order` is `offset`, they are
   * sorted into the list instead. Otherwise a group with one worker would serve only a key that has
   * a backlog, and no other keys.
   */
  prepend(offsets: readonly number[], round: Round): void {
    const ranges = offsets.map((offset) => ({ from: offset, to: offset + 1 }));
    const all = [...ranges, ...this.remaining()];
    if (this.order === "offset") all.sort((left, right) => left.from - right.from);
    this.replace(all, round);
  }

  /** Yields the listed jobs, some of which may no longer be due. */
  *remaining(): Generator<OffsetRange, void, void> {
    for (let at = this.at; at < this.ranges.length; at += 1) {
      if (this.ranges[at].from < this.ranges[at].to) yield this.ranges[at];
    }
  }

  /** Returns the offset of the next job, or null if the list is used up. */
  peek(round: Round): number | null {
    for (; this.at < this.ranges.length; this.at += 1) {
      const range = this.ranges[this.at];
      if (range.checkedIn === round && range.from < range.checkedTo) return range.from;
      const filter = { classes: this.classes, dueByMs: round.nowMs };
      const due = this.table.find(filter, range.from, range.to);
      if (due === null) continue;
      Object.assign(range, { from: due.from, checkedTo: due.to, checkedIn: round });
      return range.from;
    }
    return null;
  }

  /** Removes the job that {@link peek} has returned. */
  shift(): void {
    this.ranges[this.at].from += 1;
  }

  /** Like {@link shift}, for a job that is delivered. */
  start(): void {
    this.shift();
  }
}
