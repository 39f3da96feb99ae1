/** This module declares the options and the result of `runJob`. */

import type { QueueJob, StepFailure } from "../mod.ts";

/** What happens around a job that runs without a server. */
export interface RunJobOptions {
  /** The id of the job. */
  readonly id?: string | undefined;
  /** The key of the job. */
  readonly key?: string | undefined;
  /** The headers of the job. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The values of steps that count as stored, by name. Their functions do not run. */
  readonly steps?: Readonly<Record<string, unknown>> | undefined;
  /**
   * The failures of steps that count as stored, by name, each as an `Error` or with the fields of a
   * `StepError`. These steps throw a `StepError`, and their functions do not run. Unless `version`
   * is 0, `mayHaveSucceeded` is true by default, except for a `PermanentError`.
   */
  readonly failures?: Readonly<Record<string, Partial<StepFailure>>> | undefined;
  /** The values that `job.saved` returns until the handler saves others, by name. */
  readonly cursors?: Readonly<Record<string, unknown>> | undefined;
  /** The signals that arrive, oldest first. The job and its children consume each one once. */
  readonly signals?:
    | readonly { readonly name: string; readonly value?: unknown; readonly id?: string }[]
    | undefined;
  /** The version with which the job has begun, to test an old path. Defaults to the queue's. */
  readonly version?: number | undefined;
  /** The number of restarts after which the job stays `suspended`. Defaults to 100. */
  readonly maxRestarts?: number | undefined;
  /** The handlers of children, by the name of their queue. The job's own queue has its own handler. */
  // deno-lint-ignore no-explicit-any
  readonly children?: Readonly<Record<string, (job: QueueJob<any>) => unknown>> | undefined;
}

/** A message that a job has sent. */
export interface SentJobMessage {
  /** The name of the topic. */
  readonly topic: string;
  /** The key as text, or null. */
  readonly key: string | null;
  /** The value, parsed if it is JSON. Otherwise it is text, or bytes if it is not UTF-8. */
  readonly value: unknown;
  /** The headers as texts, including those that store options such as a delay. */
  readonly headers: Readonly<Record<string, string>>;
}

/** What a job has done without a server. */
export interface JobRun<Result = unknown> {
  /**
   * A job stays `suspended` if it or a child waits, without a timeout, for a signal that is missing or
   * for a dead child that awaits a repair, and after `maxRestarts`.
   */
  readonly state: "done" | "dead" | "suspended";
  /** The result of a job that is done. With `keepResultsMs: 0`, only a child has one. */
  readonly result: Result | undefined;
  /** The errors of the failed attempts, oldest first. */
  readonly errors: readonly Error[];
  /** The values of the steps and cursors that were stored since the last restart, by name. */
  readonly steps: Readonly<Record<string, unknown>>;
  /** The failures that the handler has caught and gone on from, by the names of their steps. */
  readonly failures?: Readonly<Record<string, StepFailure>>;
  /** The waits that the job has begun, each with its duration or timeout if it has one. */
  readonly waits: readonly { readonly name: string; readonly durationMs: number | null }[];
  /** The messages that a server would have appended. */
  readonly messages: readonly SentJobMessage[];
  /** The messages that the job's end or cancellation has yet to send. */
  readonly endMessages?: readonly SentJobMessage[];
  /** The state of each restart. */
  readonly restarts?: readonly unknown[];
  /** The values that the handler has passed to `job.progress`. */
  readonly progress: readonly unknown[];
  /** The lines of `job.log` that a history would have stored, oldest first. */
  readonly logs?: readonly string[];
  /** The children that the job has created. */
  readonly children: readonly ChildRun[];
}

/** What a child has done. Its input and its result are in their JSON form. */
export interface ChildRun extends JobRun {
  /** The name of the child's queue. */
  readonly queue: string;
  /** The input of the child. */
  readonly data: unknown;
}
