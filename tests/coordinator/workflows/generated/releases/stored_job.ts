/**
 * This module keeps one job with the coordinator's own rules for records, versions and deliveries. It
 * stands in only for the table of jobs, the outbox and the job's children.
 */

import { textOf } from "../../../../../lib/base/encoding/bytes.ts";
import { HIGHEST_LEVEL } from "../../../../../lib/base/levels.ts";
import {
  emptyRecord,
  isOpen,
  type JobRecord,
  lifetimeOf,
  openChildSteps,
  stepNamed,
  withFields,
  withLifetime,
  withStep,
} from "../../../../../lib/coordinator/workflows/job_record.ts";
import { PostponedJobs } from "../../../../../lib/coordinator/workflows/postponed_jobs.ts";
import {
  timelinePage,
  versionedJobOf,
} from "../../../../../lib/coordinator/workflows/step_views.ts";
import { applyRunEnd, applyWrite } from "../../../../../lib/coordinator/workflows/step_writes.ts";
import { answerOf, deliveredSteps } from "../../../../../lib/protocol/jobs/delivered_steps.ts";
import { RETRIES } from "../judge.ts";

const ORIGIN = { token: "token", idempotencyKey: "key", isUnderKey: false };
const SAME_TIME = { toDate: (timeMs: number) => timeMs };

/** How a worker has ended a delivery. */
export interface Report {
  readonly outcome: "done" | "retry" | "release" | "reject" | "suspend";
  readonly result?: unknown;
  readonly error?: string | null;
  readonly isMismatch?: boolean;
  /** Whether a step may have had an effect that is not stored. */
  readonly isCutOff?: boolean;
  /** The messages that the job sends if it is done. */
  readonly messages?: readonly string[];
}

export class StoredJob {
  record: JobRecord;
  state: "waiting" | "leased" | "suspended" | "done" | "dead" = "waiting";
  /** The messages that have been sent since the caller last emptied this list. */
  readonly outbox: string[] = [];
  private nowMs = 1_000;
  private attempts = 1;
  private deliveryId = 0;
  private readonly owner = {
    number: 0,
    group: "q",
    table: { at: () => this },
  };
  private readonly machine = {
    sharePartition: () => this.owner,
    group: () => ({ settings: { steps: true } }),
    records: { get: () => this.record, set: (record) => this.record = record },
    outbox: { add: ({ value }) => this.outbox.push(textOf(value)), addNotice() {} },
  };

  /** The job's input is the number of restarts that it makes. */
  constructor(readonly offset: number, readonly input: number) {
    this.record = emptyRecord(0, offset);
  }

  get isFinished(): boolean {
    return this.state === "done" || this.state === "dead";
  }

  get timeline() {
    return timelinePage(this.record, 0, { time: SAME_TIME, nowMs: this.nowMs });
  }

  /** Returns what a worker of this version receives, or null if the job is postponed. */
  deliver(version: number) {
    const { record, machine, owner, offset, nowMs } = this;
    const worker = { version, knowsFailures: true, knowsSteps: true, knowsLibraryEntries: true };
    const round = { nowMs, changes: { add() {} } };
    const message = { offset, key: null, headers: [] };
    if (new PostponedJobs(machine).postpone(worker, owner, message, round)) return null;
    this.state = "leased";
    this.deliveryId += 1;
    return {
      attempt: this.attempts,
      input: lifetimeOf(record).state ?? `${this.input}`,
      steps: deliveredSteps(record),
      isInWait: record.steps.some(isOpen),
      interruptedAfter: record.interruptedAfter,
      versioned: {
        ...versionedJobOf(record, version),
        ...version === 0 && { needsVersion: false },
      },
    };
  }

  /** Applies a `StepCall`, and returns its `StepResponse`. */
  write(call) {
    const untilMs = call.forMs === null ? null : this.nowMs + call.forMs;
    applyWrite(this.context, { ...call, ...this.delivery, untilMs, origin: ORIGIN });
    const step = stepNamed(this.record, call.name);
    const status = this.state === "leased" ? "stored" : "suspended";
    const value = status === "stored" && step ? answerOf(step) : null;
    const failure = step?.error ?? null;
    return { status, value, attempt: this.attempts, error: null, failure, isCancelling: false };
  }

  /** Ends the delivery, unless a wait or a restart has done so. */
  end({ outcome, error, isMismatch, isCutOff, messages = [] }: Report): void {
    if (this.state !== "leased") return;
    if (isCutOff) applyRunEnd(this.context, { ...this.delivery, cause: "interrupted" });
    if (isMismatch) {
      const mismatch = { reason: error!, isHeld: outcome === "release" };
      this.record = withLifetime(this.record, { mismatch });
    }
    if (outcome === "done") this.outbox.push(...messages);
    if (outcome === "retry") this.attempts += 1;
    const isDead = outcome === "reject" || this.attempts > RETRIES + 1;
    this.state = isDead ? "dead" : outcome === "done" ? "done" : "waiting";
  }

  signal(name: string): void {
    const { record, record: { signals } } = this;
    if (signals.some((one) => one.name === name)) return;
    const signal = { name, value: '"yes"', atMs: this.nowMs, digest: null };
    this.record = withFields(record, { signals: [...signals, signal] });
  }

  /** Gives every open wait what it waits for. */
  answerWaits(): void {
    for (const step of openChildSteps(this.record)) {
      const children = step.children!.map((child, at) => {
        const value = JSON.stringify(`${step.name} child ${at}`);
        const ending = { state: "done", value, error: null, isOmitted: false };
        return { ...child, partition: 0, offset: at, isSent: true, ending };
      });
      this.record = withStep(this.record, { ...step, children, endedAtMs: this.nowMs });
    }
    for (const { untilMs, signals } of this.record.steps.filter(isOpen)) {
      if (untilMs === null) this.signal(signals![0]);
      else this.nowMs = Math.max(this.nowMs, untilMs);
    }
  }

  private get delivery() {
    return { sharePartition: 0, offset: this.offset, delivery: this.deliveryId };
  }

  private get context() {
    const change = (_, kind: string) => {
      if (kind === "advance") this.attempts = 1;
      else this.state = kind === "suspend" ? "suspended" : "waiting";
    };
    return { state: this.machine, timeMs: this.nowMs, level: HIGHEST_LEVEL, change };
  }
}
