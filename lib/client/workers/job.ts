/** This module defines the job, which is a message that a work group has delivered to a worker. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { displayText, textOf } from "../../base/encoding/bytes.ts";
import { isError, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import { MAX_PROGRESS_BYTES, MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import { idempotencyKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import { childHeaderIn } from "../../protocol/jobs/parent_link.ts";
import type { AttemptLog } from "../logs/attempt_log.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { jsonOf, jsonOfReturned } from "../jobs/job_json.ts";
import { readJson } from "../values/json_values.ts";
import { refusedResultText } from "../values/refused_results.ts";
import { requireFinishedWork } from "../values/unfinished_work.ts";
import type { ValueOptions } from "../values/value_options.ts";
import {
  awaitingRepair,
  awaitsRepair,
  MismatchError,
  PermanentError,
  type ReportedError,
  reportedErrorOf,
} from "./job_errors.ts";
import type { StopFailures } from "./stop_failures.ts";
import type { Message } from "../consumer/message.ts";
import { requireKnownOptions } from "../options.ts";
import { requireKnownFields } from "../known_fields.ts";
import { validDelayMs } from "../../protocol/jobs/delays.ts";
import { HOLD_MS } from "../../protocol/jobs/job_versions.ts";

/** Options that control when a job is delivered again. */
export interface PauseOptions {
  /** The delay in milliseconds. If it is omitted, the group's settings apply. */
  readonly in?: number;
  /** Another name for `in`, which matches the option of `enqueue`. */
  readonly delayMs?: number;
}

/** Options that describe a failed attempt. */
export interface FailureOptions {
  /**
   * The reason, such as an `Error` or a string. The first 2 KiB of its message and stack are stored
   * with the attempt.
   */
  readonly error?: unknown;
}

/** Options for a job that is done. */
export interface DoneOptions {
  /**
   * The result, which is any JSON value of up to 64 KiB. It is ignored unless the group keeps
   * results. A larger value makes the job dead. If JSON would change the value, the job is done, and
   * the call that reads its result rejects.
   */
  readonly result?: unknown;
}

/**
 * The outcome of an attempt. It is declared again here so that the package's type declarations do not
 * refer to the protocol.
 */
type AttemptOutcome = "done" | "retry" | "release" | "reject";

/** What a job reports to its group. */
export interface JobReport {
  readonly outcome: AttemptOutcome;
  readonly delayMs: number | null;
  readonly error: ReportedError | null;
  readonly isAbandoned: boolean;
  /** Whether a rejection is no permanent failure for the job's parent. */
  readonly awaitsRepair?: boolean;
  /** Whether the error says that the handler does not match the job's record. */
  readonly isMismatch?: boolean;
  /** The JSON text of the result. */
  readonly value?: string | null;
  /** Called once it is durable that this report has made the job dead. */
  readonly onDead?: (() => void) | undefined;
  /** Called if the job's messages were refused, which has failed its attempt instead. */
  readonly onRefused?: ((error: Error, isDead: boolean) => void) | undefined;
}

/** A retry or a release that has not been reported. */
export interface Requeue {
  readonly outcome: "retry" | "release";
  readonly error: unknown;
  readonly report: () => Promise<void>;
}

/** What a job knows about its group, as of the coordinator's last response. */
export interface JobContext {
  readonly group: string;
  readonly retries: number;
  readonly keepsResults: boolean;
  readonly values?: ValueOptions | undefined;
}

/**
 * The logs of a worker's jobs.
 *
 * @internal
 */
export interface JobLogs {
  logOf(job: DeliveredJob): AttemptLog;
  isStored(job: DeliveredJob): boolean;
}

/** Is told about the failed attempts of jobs, with the value that describes the failure. */
export interface FailureObserver {
  onError(error: unknown, job: Job): void;
  onDead(error: unknown, job: Job): void;
  /** @internal */
  readonly stopFailures?: StopFailures;
}

const DONE_OPTIONS = { result: true };
const ABANDONED_MESSAGE = "The worker left its loop without reporting an outcome for the job";

/** A job in the form in which its group delivers it. */
type DeliveredJob = Omit<Message, "compression"> & {
  readonly attempt: number;
  readonly versioned?: { readonly idempotencyKey: string | null } | null;
};

/**
 * A message to process. Unless you report another outcome, the job is done when its handler
 * returns, or in a loop over `client.work` when you request the next job.
 */
export class Job {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The offset of the message in its partition, starting at 0. */
  readonly offset: number;
  /** The producer's timestamp, in milliseconds since the Unix epoch. */
  readonly timestampMs: number;
  /** The key of the message, or null if it has none. */
  readonly key: Uint8Array | null;
  /** The value of the message. */
  readonly value: Uint8Array | null;
  /** The headers of the message, in the order in which they were sent. */
  readonly headers: readonly RecordHeader[];
  /** The number of this delivery attempt, starting at 1. */
  readonly attempt: number;
  /**
   * The `JobSteps` of this attempt, or null unless a queue's worker runs it. Naming that type
   * here would make the package's type declarations refer to the protocol.
   *
   * @internal
   */
  steps: object | null = null;
  /**
   * Called after a wait has ended this delivery.
   *
   * @internal
   */
  onSuspended: (() => void) | null = null;
  /**
   * The JSON text of the last progress, which a wait stores.
   *
   * @internal
   */
  declare lastProgress?: string;
  /**
   * Called when the attempt gets its outcome, with the value that describes a failure.
   *
   * @internal
   */
  onEnded: ((outcome: AttemptOutcome | "suspend", cause?: unknown) => void) | null = null;
  /**
   * Called whenever it becomes clear that this attempt will not complete the job.
   *
   * @internal
   */
  onInterrupted: (() => void) | null = null;
  /**
   * Called after the job has timed out.
   *
   * @internal
   */
  onTimeout: (() => void) | null = null;
  /**
   * The group's timeout for this job, or null if the group has none. `sinceMs` is its first start.
   *
   * @internal
   */
  timeout: { readonly sinceMs: number; cancel(): void; restart(): void } | null = null;
  /**
   * Whether no further step may start, because the worker is stopping or the job is being cancelled.
   *
   * @internal
   */
  isDraining = false;
  /**
   * Whether a cancellation has aborted the job. It keeps its lease until its handler has ended.
   *
   * @internal
   */
  isCancelled = false;
  /**
   * Returns the reason to hold the job instead of failing its attempt, or null.
   *
   * @internal
   */
  reasonToHold: ((error: unknown, isFatal: boolean) => string | null) | null = null;
  /**
   * Lets another job use this one's slot in its worker, and returns the function that regains one.
   *
   * @internal
   */
  vacateSlot: (() => (() => Promise<void>) | null) | null = null;
  /** @internal */
  observer: FailureObserver | null = null;
  /**
   * Lets the worker's `stop` recognize the job's handler and steps when they await it.
   *
   * @internal
   */
  calls: { follow(result: unknown): unknown } | null = null;
  /**
   * The form in which the handler of a queue has received the job.
   *
   * @internal
   */
  view: unknown = null;
  /**
   * It is created on first use, because few jobs need it.
   */
  private attemptLog: AttemptLog | null = null;
  private reported: Promise<void> | null = null;
  /**
   * The controller of `signal`. It is created on first use, because creating it takes longer than
   * all other handling of a short job.
   */
  private controller: AbortController | null = null;
  private abortReason: Error | null = null;

  /** @internal */
  constructor(
    private readonly delivered: DeliveredJob,
    private readonly context: JobContext,
    private readonly sendReport: (report: JobReport) => Promise<void>,
    private readonly reportProgress: (value: string) => void,
    private readonly logs: JobLogs,
  ) {
    const job = delivered;
    this.topic = job.topic;
    this.partition = job.partition;
    this.offset = job.offset;
    this.timestampMs = job.timestampMs;
    this.key = job.key;
    this.value = job.value;
    this.headers = job.headers;
    this.attempt = job.attempt;
  }

  /**
   * The address of the job, `topic/partition/offset`, which identifies it in the CLI and the API.
   */
  get address(): string {
    return formatJobAddress(this);
  }

  /** The id with which the job was enqueued, or null if it has none. */
  get id(): string | null {
    const value = this.headers.findLast(({ key }) => key === ID_HEADER)?.value ?? null;
    return value === null ? null : displayText(value);
  }

  /** Whether the job becomes dead if this attempt fails. */
  get isLastAttempt(): boolean {
    return this.attempt > this.context.retries;
  }

  /**
   * A key by which other systems can recognise a repetition. It is the same in every attempt of this
   * job and after a restore. Unlike the address, it differs after the topic is created again.
   */
  get idempotencyKey(): string {
    return this.delivered.versioned?.idempotencyKey ?? idempotencyKeyOf(this.context.group, this);
  }

  /** @internal */
  get retries(): number {
    return this.context.retries;
  }

  /** @internal */
  get groupName(): string {
    return this.context.group;
  }

  /**
   * Aborts when work on the job should stop. The reason is a `TrilogError` with the code
   * `deadline_exceeded` after the group's timeout, `fenced` if the job was cancelled or its lease
   * was lost, and `cancelled` if the worker has stopped.
   */
  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    if (this.abortReason !== null) this.controller.abort(this.abortReason);
    return this.controller.signal;
  }

  /**
   * Returns the value parsed as JSON, without checking it against `T`. Throws a `PermanentError` if
   * it is not JSON, because no retry can change that.
   */
  json<T = unknown>(): T {
    try {
      // The value may be the first line of a file, whose byte order mark `trilog produce` keeps.
      return readJson(this.text().replace(/^\uFEFF/, ""), this.context.values) as T;
    } catch (cause) {
      const message = "Cannot read the job: its value is not JSON";
      throw awaitingRepair(new PermanentError(message, { cause }));
    }
  }

  /** Returns the value as text. Throws if it is not valid UTF-8. */
  text(): string {
    return this.value === null ? "" : textOf(this.value);
  }

  /**
   * Marks the job as done, and resolves when that is durable. Only the first outcome that you
   * report for a job takes effect.
   */
  done(options: DoneOptions = {}): Promise<void> {
    if (this.reported !== null) return this.reported;
    requireKnownFields("the options of job.done", options, DONE_OPTIONS);
    return this.complete(options?.result);
  }

  /** @internal */
  private complete(result: unknown): Promise<void> {
    if (this.reported !== null) return this.reported;
    let value = null;
    try {
      requireFinishedWork(result, "complete the job");
      if (this.needsResult) value = this.resultTextOf(result);
    } catch (thrown) {
      // A retry would repeat the work and return the same value.
      const error = awaitingRepair(new PermanentError(toTrilogError(thrown).message));
      return this.reject({ error }).then(() => Promise.reject(thrown));
    }
    this.onEnded?.("done");
    return this.reported = this.report({
      outcome: "done",
      delayMs: null,
      error: null,
      isAbandoned: false,
      value,
      onRefused: this.steps === null ? undefined : (error, isDead) => {
        this.onInterrupted?.();
        this.observer?.onError(error, this);
        if (isDead) this.observer?.onDead(error, this);
      },
    });
  }

  /**
   * A result is often never read, so only a parent's need for it justifies failing work that is done.
   *
   * @internal
   */
  private resultTextOf(result: unknown): string | null {
    const { values, group } = this.context;
    try {
      return jsonOfReturned(result, "the job's result", MAX_RESULT_BYTES, values);
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      if (code !== "invalid_argument" || childHeaderIn(this.headers, group) !== null) throw thrown;
      return refusedResultText(message);
    }
  }

  /**
   * Reports progress as any JSON value of up to 1 KiB, and throws for other values. The worker sends
   * the latest value at most four times a second. It is not stored, and ends with the attempt.
   */
  progress(value: unknown): void {
    const text = jsonOf(value, "the job's progress", MAX_PROGRESS_BYTES, this.context.values) ??
      "null";
    if (this.reported === null) this.reportProgress(this.lastProgress = text);
  }

  /**
   * Adds a line to the job's log, from values such as `console.log` takes. It never throws or waits.
   * A line has up to 2 KiB, and an attempt keeps its first 48 KiB and its last 16 KiB. If the group
   * has no history, the line is printed to the standard error.
   */
  log(...values: unknown[]): void {
    this.ownLog.add(values, this.attempt);
  }

  /** @internal */
  get ownLog(): AttemptLog {
    if (this.attemptLog !== null) return this.attemptLog;
    this.attemptLog = this.logs.logOf(this.delivered);
    if (this.reported !== null) this.attemptLog.end();
    return this.attemptLog;
  }

  /** @internal */
  get isLogStored(): boolean {
    return this.logs.isStored(this.delivered);
  }

  /**
   * Whether a value that the handler returned now would be used. A parent gets its child's value even
   * if the group keeps no results.
   *
   * @internal
   */
  get needsResult(): boolean {
    return this.reported === null &&
      (this.context.keepsResults || childHeaderIn(this.headers, this.context.group) !== null);
  }

  /** Marks this attempt as failed, so that the job is retried after a delay. */
  retry(options: PauseOptions & FailureOptions = {}): Promise<void> {
    return this.requeueOf("retry", options).report();
  }

  /** Returns the job to its group without counting this attempt. */
  release(options: PauseOptions = {}): Promise<void> {
    return this.requeueOf("release", options).report();
  }

  /**
   * Checks the options of a retry or a release, which the caller may report later.
   *
   * @internal
   */
  requeueOf(outcome: "retry" | "release", given: PauseOptions & FailureOptions): Requeue {
    const options = outcomeOptions(given);
    const name = options.in === undefined ? "delayMs" : "in";
    const delayMs = options[name] === undefined
      ? null
      : validDelayMs(`option ${name}`, options[name]);
    const error = outcome === "retry" ? options.error : undefined;
    return { outcome, error, report: () => this.end(outcome, { delayMs, error }) };
  }

  /**
   * Rejects the job permanently. It becomes a dead job and is sent to the group's dead-letter
   * topic.
   */
  reject(options: FailureOptions = {}): Promise<void> {
    if (!isReason(options)) {
      requireKnownFields("the options of job.reject", options, { error: true });
    }
    return this.end("reject", { error: isReason(options) ? options : options.error });
  }

  /**
   * Reports an outcome when the application has finished handling this job without reporting one.
   * Normally the job counts as done. If the application has read `signal` and that signal was
   * aborted, the work may be incomplete, so the job is released instead.
   *
   * @internal
   */
  reportMovedOn(result?: unknown): Promise<void> {
    // The handler may have caught the error of a step that the cancellation has refused.
    const mayLackStep = this.isCancelled && (this.steps as { hasCalls: boolean } | null)?.hasCalls;
    return this.mayHaveStoppedEarly || mayLackStep ? this.release() : this.complete(result);
  }

  /**
   * Whether the application has read `signal`, and that signal was aborted.
   *
   * @internal
   */
  get mayHaveStoppedEarly(): boolean {
    return this.controller?.signal.aborted ?? false;
  }

  /**
   * Releases the job because the application left its `for await` loop over the worker, by `break`,
   * `return` or an exception, while it was handling this job.
   *
   * @internal
   */
  reportAbandoned(): Promise<void> {
    const error = { message: ABANDONED_MESSAGE, stack: null };
    return this.reported ??= this.report({
      outcome: "release",
      delayMs: null,
      error,
      isAbandoned: true,
    });
  }

  /**
   * Whether the job was aborted. Unlike `signal`, reading it does not affect the job's outcome.
   *
   * @internal
   */
  get isAborted(): boolean {
    return this.abortReason !== null;
  }

  /**
   * Why the attempt can store no more steps, or null while it can.
   *
   * @internal
   */
  get endReason(): Error | null {
    if (this.abortReason !== null || this.reported === null) return this.abortReason;
    return new TrilogError("fenced", "Cannot continue the job: its attempt has ended");
  }

  /**
   * Whether the attempt has an outcome, or the worker has stopped. A lost lease does not count,
   * because the job's own wait may have ended it.
   *
   * @internal
   */
  get isGivenUp(): boolean {
    const isLost = this.abortReason instanceof TrilogError && this.abortReason.code === "fenced";
    return this.reported !== null || (this.abortReason !== null && !isLost);
  }

  /**
   * Records that the coordinator has ended the delivery, so that no outcome is reported.
   *
   * @internal
   */
  markSuspended(): void {
    this.reported ??= Promise.resolve();
    this.attemptLog?.end();
    this.onEnded?.("suspend");
    this.onInterrupted?.();
    this.onSuspended?.();
  }

  /** @internal */
  abort(reason: Error): void {
    this.abortReason ??= reason;
    this.onInterrupted?.();
    this.controller?.abort(reason);
  }

  /**
   * Aborts the job and fails its attempt. The signal is aborted first, so that its listeners can
   * fail the attempt with a more detailed error than `reason`.
   *
   * @internal
   */
  timeOut(reason: Error): void {
    this.abort(reason);
    this.end("retry", { error: reason.message }, reason).catch(
      ignoreBecause("the worker handles a failed report"),
    );
    this.onTimeout?.();
  }

  /**
   * Whether a failure with this error costs no attempt, because a signal is stopping the worker.
   *
   * @internal
   */
  isForgiven(error: unknown): boolean {
    return this.abortReason === null && (this.observer?.stopFailures?.forgives(error) ?? false);
  }

  /** @internal */
  private hold(reason: string): Promise<void> {
    const cause = new MismatchError(reason);
    return this.end("release", { delayMs: HOLD_MS, error: cause.message }, cause);
  }

  /** Sends the last log lines before the outcome, so that they are not left waiting. */
  private report(report: JobReport): Promise<void> {
    this.attemptLog?.end();
    return this.sendReport(report);
  }

  /** Reports an outcome other than `done`, unless one was reported already. */
  private end(
    outcome: AttemptOutcome,
    options: FailureOptions & { readonly delayMs?: number | null },
    cause: unknown = options.error,
  ): Promise<void> {
    const { delayMs = null } = options;
    const error = options.error == null ? null : reportedErrorOf(options.error);
    if (this.reported !== null) return this.reported;
    if (this.isCancelled && outcome !== "release") {
      const released = this.end("release", {});
      this.observer?.onError(cause, this);
      return released;
    }
    if (outcome === "retry" && !(cause instanceof MismatchError) && this.isForgiven(cause)) {
      return this.end("release", { delayMs });
    }
    const reason = outcome !== "release" &&
      this.reasonToHold?.(cause, outcome === "reject" || this.isLastAttempt);
    if (reason) return this.hold(reason);
    const observer = outcome === "release" ? null : this.observer;
    const onDead = observer === null ? undefined : () => observer.onDead(cause, this);
    const reported = this.reported = this.report({
      outcome,
      delayMs,
      error,
      isAbandoned: false,
      awaitsRepair: outcome === "reject" && awaitsRepair(cause),
      isMismatch: cause instanceof MismatchError,
      onDead,
    });
    this.onEnded?.(outcome, cause);
    this.onInterrupted?.();
    observer?.onError(cause, this);
    return reported;
  }
}

/** Returns whether a JavaScript caller has passed the reason itself instead of `{ error }`. */
function isReason(given: unknown): boolean {
  return typeof given === "string" || isError(given);
}

/** A JavaScript caller may pass the delay or the reason itself instead of the options. */
function outcomeOptions(given: PauseOptions & FailureOptions): PauseOptions & FailureOptions {
  if (typeof given === "number") return { in: given };
  if (isReason(given)) return { error: given };
  requireKnownOptions(given ?? {}, ["in", "delayMs", "error"]);
  return given ?? {};
}
