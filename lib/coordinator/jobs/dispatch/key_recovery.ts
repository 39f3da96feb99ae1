/**
 * PURE. This module lists the jobs whose keys a new coordinator of an ordered group must read, in
 * the order in which they ask for their locks. The jobs with a claim come first. A job has a claim
 * to its key if it is running, invisible, or waiting after a delivery.
 */

import { releaseTest } from "../migrations/released_jobs.ts";
import { classesOf, classesOfQueues, type JobRange } from "../table/job_states.ts";
import type { WorkTable } from "../table/work_table.ts";

const FRESH = classesOfQueues("fresh");
const BLOCKED = classesOf("blocked");
const WAITING_AGAIN = classesOf("waiting") & ~FRESH;

/** The passes over the table, in their order, with the classes of the jobs that each one visits. */
const PASSES = [
  { name: "running", classes: classesOf("leased") },
  { name: "waiting", classes: WAITING_AGAIN },
  // The jobs that may have been released at feature level 2.
  { name: "released", classes: FRESH },
  // A key has several delivered jobs if an SQS client received them together, or if they were
  // delivered before the group became ordered. They precede all others, in offset order.
  { name: "delivered", classes: WAITING_AGAIN | classesOf("invisible") | BLOCKED },
  // Fresh jobs after the last blocked one ask for their locks when they are about to be delivered.
  { name: "undelivered", classes: FRESH | BLOCKED },
] as const;
export type RecoveryPass = typeof PASSES[number]["name"];

export class KeyRecovery {
  private at = 0;
  /** The offset at which the current pass continues. */
  private from = 0;
  private readonly blockedEnd: number;
  private readonly releasedEnd: number;
  private readonly mayBeReleased: ReturnType<typeof releaseTest>;

  constructor(private readonly table: WorkTable, isDebounced: boolean) {
    let end = 0;
    for (const { to } of table.listIn(["blocked"])) end = to;
    this.blockedEnd = end;
    this.releasedEnd = table.recordsAllDeliveries ? 0 : table.touchedTo;
    this.mayBeReleased = releaseTest(table, isDebounced);
  }

  get isComplete(): boolean {
    return this.at === PASSES.length;
  }

  /** Returns whether the recovery would still find a job that becomes blocked now. */
  willVisit(offset: number): boolean {
    const isLastPass = this.at === PASSES.length - 1;
    return !this.isComplete && offset < this.blockedEnd && !(isLastPass && offset < this.from);
  }

  /** Visits the remaining jobs, and stops before the first for which `visit` returns false. */
  run(nowMs: number, visit: (offset: number, jobs: JobRange, pass: RecoveryPass) => boolean): void {
    for (; !this.isComplete; this.at += 1, this.from = 0) {
      for (const jobs of this.remainingInPass(nowMs)) {
        for (this.from = jobs.from; this.from < jobs.to; this.from += 1) {
          if (!visit(this.from, jobs, PASSES[this.at].name)) return;
        }
      }
    }
  }

  /** Yields the jobs that the current pass has yet to visit. */
  *remainingInPass(nowMs: number): Generator<JobRange, void, void> {
    const { name, classes } = PASSES[this.at];
    const end = name === "released"
      ? this.releasedEnd
      : name === "undelivered"
      ? this.blockedEnd
      : Infinity;
    for (let { from } = this; from < end;) {
      const jobs = this.table.find({ classes }, from, end);
      if (jobs === null) return;
      if (this.belongsTo(name, jobs, nowMs)) yield jobs;
      from = jobs.to;
    }
  }

  private belongsTo(pass: RecoveryPass, jobs: JobRange, nowMs: number): boolean {
    const isBlocked = jobs.state === "blocked";
    if (pass === "released") return this.mayBeReleased(jobs, nowMs);
    if (pass === "delivered") return !isBlocked || jobs.attempts > 0;
    return pass !== "undelivered" || isBlocked || jobs.dueAtMs <= nowMs;
  }
}
