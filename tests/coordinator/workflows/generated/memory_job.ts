/**
 * One job of a generated program runs on virtual time, with the library's own classes. It has
 * version 0, whose rules also allow nested steps and cursors outside steps.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../../lib/base/errors.ts";
import { runnerOf } from "../../../../lib/client/queues/queue_worker.ts";
import { AttemptLog } from "../../../../lib/client/logs/attempt_log.ts";
import { JobSteps } from "../../../../lib/client/workflows/job_steps.ts";
import { Job } from "../../../../lib/client/workers/job.ts";
import { PermanentError } from "../../../../lib/client/workers/job_errors.ts";
import { Interpreter } from "./interpreter.ts";
import { type Interruption, type Outcome, RETRIES } from "./judge.ts";
import { MemoryRecord } from "./memory_record.ts";
import type { Program } from "./programs.ts";
import { TurnClock } from "./turn_clock.ts";

const MAX_DELIVERIES = 50;
const LATENCY_MS = 1;
const FENCED = { status: "fenced", value: null, attempt: 0, error: null };
const CONTENT = { topic: "q", partition: 0, offset: 0, timestampMs: 0, key: null, value: null };
const withoutContext = AsyncLocalStorage.snapshot();

export class MemoryJob {
  readonly clock = new TurnClock();
  readonly record = new MemoryRecord();
  readonly interpreter: Interpreter;
  private readonly warnings: string[] = [];
  private readonly lines: string[] = [];
  private readonly delays: string[] = [];
  private cancel = () => {};
  private ending: Pick<Outcome, "state" | "result" | "error">;
  private running: Job | null = null;
  private attempt = 1;

  constructor(private readonly program: Program, interruption: Interruption | null) {
    this.interpreter = new Interpreter(program, interruption, {
      clock: this.clock,
      child: (input) => ({
        source: { queue: "parts", options: {}, encode: () => JSON.stringify(input), create() {} },
      }),
      signal: (_, name) => this.record.signals.includes(name) || this.record.signals.push(name),
      cancel: () => this.cancel(),
      stopWorker: () => {
        const job = this.running;
        void job?.release();
        job?.abort(new TrilogError("cancelled", "Cannot finish the job: its worker was stopped"));
      },
    });
  }

  /** Runs the job until it ends, is held, or nothing wakes it. */
  async run(): Promise<Outcome> {
    const delivering = this.deliverAll();
    await Promise.race([this.clock.run(), delivering.then(() => new Promise(() => {}))]);
    const { steps, messages } = this.record;
    const { winners, repeated, reactions, declines, caught } = this.interpreter;
    return {
      ...this.ending,
      steps,
      messages,
      winners,
      repeated,
      reactions,
      declines,
      caught,
      warnings: this.warnings,
      lines: this.lines,
      delays: this.delays,
    };
  }

  private async deliverAll(): Promise<void> {
    const { clock, record } = this;
    for (let count = 0; count < MAX_DELIVERIES; count += 1) {
      const dueMs = this.ending?.state === "suspended" ? record.wake(clock.wallMs()) : 0;
      if (dueMs === null) return;
      await sleep(clock, Math.max(0, dueMs - clock.wallMs()) + 5 * LATENCY_MS);
      this.ending = { state: "running", result: null, error: null };
      const { outcome, value, error, delayMs, isMismatch, job } = await withoutContext(() =>
        this.deliver()
      );
      const ending = { result: JSON.parse(value ?? "null"), error: error?.message ?? null };
      if (outcome === "cancel") return void (this.ending = { state: "cancelled", ...ending });
      if (isMismatch) return void (this.ending = { state: "held", ...ending });
      if (delayMs) this.delays.push(`${outcome} ${delayMs}`);
      if (outcome === "done") record.send(job.steps.messages);
      if (outcome === "retry") this.attempt += 1;
      const isDead = outcome === "reject" || this.attempt > RETRIES + 1;
      const state = isDead ? "dead" : { done: "done", suspend: "suspended" }[outcome] ?? "running";
      this.ending = { state, ...ending };
      if (isDead || state === "done") return;
    }
  }

  /** Runs the handler once, and resolves with the worker's report. */
  private deliver() {
    const { promise, resolve } = Promise.withResolvers();
    const end = (report) => {
      const isCutOff = report.outcome !== "suspend" && job.steps.mayHaveUnstoredEffects;
      if (isCutOff && job === this.running) {
        this.record.interruptedAfter = Object.keys(this.record.steps).length;
      }
      this.running = null;
      return Promise.resolve(resolve({ ...report, job }));
    };
    const context = { group: "q", retries: RETRIES, keepsResults: true };
    const output = { add: ({ text }) => this.lines.push(text), end() {} };
    const logs = { logOf: () => new AttemptLog(this.clock, () => output) };
    const job = new Job(
      { ...CONTENT, headers: [], attempt: this.attempt },
      context,
      end,
      () => {},
      logs,
    );
    this.running = job;
    this.cancel = () => {
      end({ outcome: "cancel" });
      job.abort(new TrilogError("fenced", "Cannot continue the job: it was cancelled"));
    };
    job.steps = new JobSteps({
      clock: this.clock,
      job,
      isInWait: this.record.isInWait,
      interruptedAfter: this.record.interruptedAfter,
      store: (call) => this.store(job, call, end),
      warn: (line) => this.warnings.push(line),
      versioned: { version: 0, needsVersion: false, restarts: 0, openWaits: this.record.openWaits },
      workerVersion: 1,
      guardsLibraryEntries: true,
    }, this.record.delivered);
    runnerOf({}, (view) => this.interpreter.handle(view))(job)
      .then(
        (result) => job.reportMovedOn(result),
        (error) => job[error instanceof PermanentError ? "reject" : "retry"]({ error }),
      );
    return promise;
  }

  private async store(job: Job, call, end): Promise<object> {
    await sleep(this.clock, LATENCY_MS);
    if (job !== this.running) return FENCED;
    const { isOpen, value } = this.record.write(call, this.clock.wallMs());
    if (call.kind === "step") this.attempt = 1;
    if (isOpen) end({ outcome: "suspend" });
    else this.interpreter.reach("stop", `after ${call.name} ${call.sequence}`);
    if (!isOpen) this.interpreter.noteWrite(call.name, this.record.failedSteps);
    await sleep(this.clock, LATENCY_MS);
    if (isOpen) job.markSuspended();
    else if (job === this.running) job.attempt = this.attempt;
    const status = isOpen ? "suspended" : "stored";
    return { status, value: JSON.stringify(value) ?? null, attempt: this.attempt, error: null };
  }
}
