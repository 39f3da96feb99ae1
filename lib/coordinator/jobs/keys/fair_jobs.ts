/**
 * PURE. This module lists the due jobs of one queue of a share partition for a group with the
 * setting `perKey`. It takes them from the lines of their keys instead of searching the table, and
 * predicts their order for `../dispatch/read_ahead.ts`.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { DueJobs } from "../dispatch/due_jobs.ts";
import type { WorkTable } from "../table/work_table.ts";
import type { KeyState, Line, LineQueue } from "./line.ts";
import { LineHeap } from "./line_heap.ts";
import { OverflowSearch } from "./overflow_search.ts";

/** The part of a share partition that owns the places of jobs. */
export interface LineOwner {
  /** Makes the first job of a line a running one. */
  start(line: Line): void;
  /** Removes the first job of a line without starting it. */
  skip(line: Line): void;
  /** Returns the number of jobs of a key that may start now. */
  allowance(key: KeyState): number;
}

/** Each round checks that the messages of this many jobs are cached, and of more if it was busy. */
const MIN_CHECKED_JOBS = 32;
const CHECKED_JOBS_PER_START = 4;

export class FairJobs extends DueJobs implements LineQueue {
  override readonly isScattered = true;
  readonly lines = new LineHeap();
  jobCount = 0;
  /** The due jobs from this offset on may be missing from the lines, because they found no room. */
  overflowFrom = Infinity;
  /** The line that must have room before more of those jobs are read, or null if any may. */
  overflowLine: Line | null = null;
  readonly overflowSearch = new OverflowSearch();
  private startsInRound = 0;
  private startsSinceRead = 0;
  private readCount = 0;

  constructor(
    table: WorkTable,
    readonly number: number,
    classes: number,
    private readonly owner: LineOwner,
  ) {
    super(table, classes, "time");
  }

  /** The line whose turn it is, or null if no line may start a job. */
  get nextLine(): Line | null {
    const { top } = this.lines;
    return top === undefined || top.key.isLimited ? null : top;
  }

  /** A job that the current round admits is not in the table yet, and counts as the latest. */
  dueAtMs(offset: number): number {
    return this.table.at(offset)?.dueAtMs ?? Infinity;
  }

  /** Jobs at their limits do not count, because idle workers then wait for the scan to find others. */
  override size(): number {
    return this.nextLine === null ? 0 : this.jobCount;
  }

  override get mayHaveJobs(): boolean {
    return true;
  }

  override refill(): void {
    this.isComplete = true;
    this.startsInRound = 0;
  }

  override peek(): number | null {
    return this.nextLine?.first ?? null;
  }

  override shift(): void {
    this.owner.skip(this.nextLine!);
  }

  override start(): void {
    const line = this.nextLine!;
    line.starts = line.startsSinceRead === this.readCount ? line.starts + 1 : 1;
    line.startsSinceRead = this.readCount;
    this.startsInRound += 1;
    this.startsSinceRead += 1;
    this.owner.start(line);
  }

  /** Yields the next jobs that may start now. */
  override *remaining(): Generator<OffsetRange, void, void> {
    if (this.nextLine === null) return;
    const count = MIN_CHECKED_JOBS + CHECKED_JOBS_PER_START * this.startsInRound;
    const turns = this.lines.sorted().take(count).filter(({ key }) => !key.isLimited)
      .map((line) => ({ jobs: line.jobs(), left: this.owner.allowance(line.key), step: 1 }));
    yield* inTurns(turns).take(count);
  }

  /**
   * Yields the jobs of all lines in turns, and then those that become due by a time. A read thus
   * takes several adjacent jobs of each key from every batch that it touches. A line that has
   * started more jobs than the others since the last read gets more in each turn.
   */
  override *dueBy(dueByMs: number, limit: number): Generator<OffsetRange, void, void> {
    const { readCount } = this;
    const meanStarts = Math.max(1, this.startsSinceRead / this.lines.size);
    this.readCount += 1;
    this.startsSinceRead = 0;
    yield* inTurns(
      this.lines.sorted().map((line) => {
        const starts = line.startsSinceRead === readCount ? line.starts : 0;
        const step = Math.max(1, Math.round(starts / meanStarts));
        return { jobs: line.jobs(), left: line.size, step };
      }),
    );
    yield* super.dueBy(dueByMs, limit);
  }

  /** Records that a job has found no room in its line, which is null if it does not exist. */
  recordOverflow(offset: number, line: Line | null): void {
    if (line !== null) line.hasOverflow = true;
    else this.overflowSearch.include(offset);
    if (offset >= this.overflowFrom) return;
    this.overflowFrom = offset;
    this.overflowLine = line;
  }

  /** Records that a job remains without room. If it has no line, only a further search finds it. */
  recordSkipped(line: Line | null): void {
    if (line !== null) line.hasOverflow = true;
    else this.overflowSearch.mustRepeat = true;
  }

  endOverflow(): void {
    this.overflowFrom = Infinity;
    this.overflowLine = null;
    this.overflowSearch.end();
    for (const line of this.lines.all) line.hasOverflow = false;
  }
}

interface Turn {
  readonly jobs: Iterator<number, void, void>;
  /** The most jobs that the line may still supply, and how many it supplies in one turn. */
  left: number;
  readonly step: number;
}

function* inTurns(first: Iterable<Turn>): Generator<OffsetRange, void, void> {
  for (let turns = first;;) {
    const continuing: Turn[] = [];
    for (const turn of turns) {
      for (let count = 0; count < turn.step && turn.left > 0; count += 1) {
        const { done, value: offset } = turn.jobs.next();
        turn.left = done ? 0 : turn.left - 1;
        if (!done) yield { from: offset, to: offset + 1 };
      }
      if (turn.left > 0) continuing.push(turn);
    }
    if (continuing.length === 0) return;
    turns = continuing;
  }
}
