/** This module defines the job that the handler of a queue receives. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import { SENT_HEADER } from "../../protocol/jobs/job_messages.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER, PRIORITY_HEADER } from "../../protocol/jobs/work.ts";
import { TrilogError } from "../../base/errors.ts";
import { COPY_GROUP_HEADER, ONLY_GROUP_HEADER } from "../../protocol/jobs/only_group.ts";
import { RERUN_OF_HEADER } from "../../protocol/jobs/reruns.ts";
import { childHeaderIn, PARENT_HEADER } from "../../protocol/jobs/parent_link.ts";
import type { ChildJob, ChildOutcomes } from "../workflows/child_job.ts";
import type { FailureOptions, Job, PauseOptions, Requeue } from "../workers/job.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { JobSteps } from "../workflows/job_steps.ts";
import type {
  ChildrenOptions,
  Destination,
  ParentJob,
  ReceivedSignal,
  SaveOptions,
  SendOptions,
  StepArgument,
  StepOptions,
  Stored,
  WaitForOptions,
  WorkflowStep,
} from "../workflows/step_types.ts";

export const OPTION_HEADERS = [
  ID_HEADER,
  PRIORITY_HEADER,
  NOT_BEFORE_HEADER,
  EXPIRES_HEADER,
  PARENT_HEADER,
  ONLY_GROUP_HEADER,
  COPY_GROUP_HEADER,
  RERUN_OF_HEADER,
  SENT_HEADER,
];

/** What a handler returns instead of a result after `job.retry` or `job.release`. */
export interface Requeued {
  /** Distinguishes this type from results. It does not exist at run time. */
  readonly "~requeued": never;
}

/** A running job of a queue. */
export class QueueJob<Data = unknown> {
  /** The input of the job, after its validator has converted it. */
  readonly data: Data;

  /** @internal */
  constructor(private readonly job: Job, data: Data) {
    this.data = data;
  }

  /** The address of the job, `topic/partition/offset`, which identifies it in the CLI and the API. */
  get address(): string {
    return this.job.address;
  }

  /** The id with which the job was added, or null if it has none. */
  get id(): string | null {
    return this.job.id;
  }

  /** The key of the job as text, or null if it has none. */
  get key(): string | null {
    return this.job.key === null ? null : displayText(this.job.key);
  }

  /**
   * The headers as texts, without those that store the options of `add`, so that they can be passed
   * on to another job. Of several headers with one name, the last one counts.
   */
  get headers(): Readonly<Record<string, string>> {
    return Object.fromEntries(
      this.job.headers.filter(({ key }) => !OPTION_HEADERS.includes(key)).map((
        { key, value },
      ) => [key, value === null ? "" : displayText(value)]),
    );
  }

  /** The time at which the job was added, in milliseconds since the Unix epoch. */
  get timestampMs(): number {
    return this.job.timestampMs;
  }

  /** The job that has created this one with `job.children`, or null. */
  get parent(): ParentJob | null {
    const parent = childHeaderIn(this.job.headers, this.job.topic)?.link.parent;
    return parent ? { group: parent.group, address: formatJobAddress(parent) } : null;
  }

  /**
   * The version with which the job began or last restarted, or 0 if a worker without a version has
   * begun it. A handler keeps the old path for the jobs of earlier versions.
   */
  get version(): number {
    return (this.job.steps as JobSteps | null)?.version ?? 0;
  }

  /** How often the job has called `restart`. */
  get restarts(): number {
    return (this.job.steps as JobSteps | null)?.restarts ?? 0;
  }

  /** The number of this attempt, starting at 1. It starts again whenever a new step is stored. */
  get attempt(): number {
    return this.job.attempt;
  }

  /** Whether the job becomes dead if this attempt fails. */
  get isLastAttempt(): boolean {
    return this.job.isLastAttempt;
  }

  /** A key for other systems, which is the same in every attempt of this job until it restarts. */
  get idempotencyKey(): string {
    return this.job.idempotencyKey;
  }

  /** Aborts if the attempt times out, the job is cancelled or loses its lease, or the worker stops. */
  get signal(): AbortSignal {
    return this.job.signal;
  }

  /** Reports progress as any JSON value of up to 1 KiB. The Jobs page draws `{ percent }` as a bar. */
  progress(value: unknown): void {
    this.job.progress(value);
  }

  /**
   * Adds a line to the job's log, from values such as `console.log` takes. It never throws or waits.
   * If the queue has no history, the line is printed to the standard error. A handler with steps
   * does not repeat the lines that precede a stored step.
   */
  log(...values: unknown[]): void {
    this.job.log(...values);
  }

  /**
   * Runs `run` and stores its value, which is any JSON value of up to 4 MiB. Later attempts get that
   * value without running the function. The value has passed through JSON on the first run too. This
   * and the following methods need a name that is unique in the job.
   * The first value to be stored counts, and a worker that has lost its job can store nothing more.
   *
   * A function that throws ends this run of the handler as a wait does, and is retried.
   * The promise rejects only after a `PermanentError` or the last retry, with a `StepError`.
   */
  step<Value, Argument extends StepArgument = StepArgument>(
    name: string,
    run: (step: WorkflowStep | Argument["step"]) => Value | Promise<Value>,
    options?: StepOptions,
  ): Promise<Stored<Value>> {
    if (this.job.steps === null) return awaitedLater(Promise.reject(this.failWithoutSteps()));
    // An async method would wrap the promise, which must see whether it takes part in a race.
    return this.steps.step(name, run, options) as Promise<Stored<Value>>;
  }

  /**
   * Lets the job go on without calling a stored step or wait, and returns whether the job has one of
   * that name. If the handler calls it after all, it is replayed.
   */
  waive(name: string): boolean {
    return this.steps.waive(name);
  }

  /**
   * Ends this run as a wait does, sends its messages, and begins the same job again with `state` as
   * its data and no steps. The state is validated as an input, and has up to 256 KiB. The job keeps its
   * id, key, parent, signals and messages for its end, takes the version of its next worker, and gets
   * new idempotency keys.
   */
  restart(state: Data): Promise<never> {
    return this.call("restart", (steps) => steps.restart(state));
  }

  /**
   * Stores a cursor, which is a JSON value that the job can overwrite, together with the messages that
   * the step has sent since it first read the cursor. Use cursors only inside a step.
   */
  save(name: string, value: unknown, options: SaveOptions<Destination> = {}): Promise<void> {
    return this.call(name, (steps) => steps.save(name, value, options));
  }

  /** Returns the value that this or an earlier attempt has last saved, or undefined. */
  saved<Value = unknown>(name: string): Stored<Value> | undefined {
    return this.steps.saved(name) as Stored<Value> | undefined;
  }

  /**
   * Waits without holding a worker. Like every wait, it ends this run of the handler: its promise never
   * settles, and `finally` blocks do not run. Afterwards the handler starts again, and passes the wait.
   * A negative duration counts as 0.
   */
  sleep(name: string, durationMs: number): Promise<void> {
    return this.call(name, (steps) => steps.sleep(name, durationMs));
  }

  /** Like `sleep`, but until a date, or a time in milliseconds since the Unix epoch. */
  sleepUntil(name: string, time: Date | number): Promise<void> {
    return this.call(name, (steps) => steps.sleepUntil(name, time));
  }

  /** Waits for a signal, which may have been sent earlier, and consumes it. A timeout gives null. */
  waitFor<Value = unknown>(
    name: string,
    options: WaitForOptions = {},
  ): Promise<ReceivedSignal<Stored<Value>> | null> {
    const signal = this.call(name, (steps) => steps.waitFor(name, options));
    return signal as Promise<ReceivedSignal<Stored<Value>> | null>;
  }

  /**
   * Creates up to 1,000 jobs exactly once, waits until all have ended, and returns how each of them did.
   * If a child is not done, read its `state` or its `error` before you go on, or this job is dead with
   * a `ChildError`. Cancelling the parent cancels its children. With an empty list, the call returns at once.
   */
  children<const Children extends readonly ChildJob[]>(
    name: string,
    children: Children,
    options: ChildrenOptions = {},
  ): Promise<ChildOutcomes<Children>> {
    const outcomes = this.call(name, (steps) => steps.children(name, children, options));
    return outcomes as Promise<ChildOutcomes<Children>>;
  }

  /**
   * Sends a message exactly once: with the enclosing step or its next save. Outside steps, it leaves
   * before the next wait, or when the job is done. Inside a step, prefer the `send` that its function receives.
   *
   * For a queue or an event, it encodes, validates and creates what `add` or `publish` would, and an
   * invalid value fails the step or the attempt. To the name of a topic, text and bytes are sent
   * unchanged, and other values as JSON.
   */
  send<Input>(topic: Destination<Input>, value: NoInfer<Input>, options: SendOptions = {}): void {
    this.steps.send(topic, value, options);
  }

  /**
   * An async method would wrap the promise in one whose rejection can end the process.
   *
   * @internal
   */
  private call<Value>(name: string, run: (steps: JobSteps) => Promise<Value>): Promise<Value> {
    if (this.job.steps === null) return awaitedLater(Promise.reject(this.failWithoutSteps()));
    return this.steps.called(name, run(this.steps));
  }

  /** @internal */
  private get steps(): JobSteps {
    if (this.job.steps !== null) return this.job.steps as JobSteps;
    throw this.failWithoutSteps();
  }

  /**
   * Fails the attempt, so that the handler cannot hide the mistake by catching the error.
   *
   * @internal
   */
  private failWithoutSteps(): TrilogError {
    const reason = `steps have been switched off for ${this.job.groupName} since this worker ` +
      "started. Restart the worker, which switches them on";
    const message = `Cannot use steps, waits or messages: ${reason}`;
    const error = new TrilogError("invalid_argument", message);
    this.job.retry({ error }).catch(ignoreBecause("the worker handles a failed report"));
    return error;
  }

  /**
   * Fails this attempt, and can choose the delay before the next one. Return it from the handler, or
   * from a step, which is then not stored. Other running steps are stored first, and no new one starts.
   */
  retry(options: PauseOptions & FailureOptions = {}): Promise<Requeued> {
    return this.requeue(this.job.requeueOf("retry", options));
  }

  /** Returns the job to the queue without counting this attempt. Use it like `retry`. */
  release(options: PauseOptions = {}): Promise<Requeued> {
    return this.requeue(this.job.requeueOf("release", options));
  }

  /** @internal */
  private requeue(requeue: Requeue): Promise<Requeued> {
    const reported = this.job.steps === null ? requeue.report() : this.steps.requeue(requeue);
    return awaitedLater(reported as Promise<never>);
  }
}
