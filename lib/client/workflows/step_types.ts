/** This module declares the types with which a handler uses steps, waits, children and messages. */

import type { EnqueueOptions } from "../jobs/enqueue_options.ts";
import type { JobOutcome } from "../jobs/job_status_types.ts";

/** What identifies a step to other systems. */
export interface StepContext {
  /**
   * A key for other systems, which is the same whenever this step of this job runs. The function runs
   * again if its worker fails before its value is stored.
   */
  readonly idempotencyKey: string;
}

/** A queue or an event that takes an `Input`, or the name of a topic. */
export type Destination<Input = unknown> =
  | string
  | { readonly name: string; add(data: Input): unknown }
  | { readonly name: string; publish(data: Input): unknown };

/** What the function of a step receives. */
export interface RunningStep extends StepContext {
  /**
   * Sends a message exactly once, when this step or its next save is stored. Unlike `job.send`, it
   * also knows its step behind a limiter, a pool or a callback. It takes the same arguments.
   */
  send<Input>(
    this: void,
    topic: Destination<Input>,
    value: NoInfer<Input>,
    options?: SendOptions,
  ): void;
}

/** What the function of a step receives, in full. */
export interface WorkflowStep extends RunningStep {
  /** Aborts at the step's `timeoutMs`, and whenever `job.signal` does. */
  readonly signal: AbortSignal;
  /**
   * Stores a message with this step, and sends it exactly once when the job is done, cancelled,
   * expired or lost. A dead job keeps it until the job is removed. A restart keeps it too, and all
   * such messages of a job have at most 64 KiB.
   */
  sendAtEnd<Input>(
    this: void,
    topic: Destination<Input>,
    value: NoInfer<Input>,
    options?: SendAtEndOptions,
  ): void;
}

/**
 * The function of a step receives a `WorkflowStep`. A wrapper whose type is `QueueJob["step"]` may
 * pass that argument on as a `RunningStep`, which TypeScript 5.3 and later allow because of the
 * setter.
 */
export interface StepArgument {
  /** The argument of the step's function. */
  get step(): WorkflowStep;
  /**
   * The documentation's linter would demand a return type, which a setter cannot have.
   *
   * @ignore
   */
  set step(step: RunningStep);
}

/** The options of `step.sendAtEnd`. */
export interface SendAtEndOptions extends Omit<SendOptions, "delayMs" | "expiresInMs"> {
  /** Whether the job's death sends the message too. That dead job then cannot be retried. */
  readonly ifDead?: boolean | undefined;
}

/** The options of a signal. */
export interface SignalOptions {
  /**
   * An id, such as that of a webhook, makes the call safe to repeat. A signal with the name and the id
   * of one of the job's last 1,000 signals succeeds without an effect.
   */
  readonly id?: string | undefined;
}

/** The options of `job.step`. */
export interface StepOptions {
  /**
   * How often this step is retried before it throws a `StepError`. It defaults to the
   * queue's `retries`, and cannot be more. Failed attempts are counted for the whole job since its
   * last stored step, so a parallel step can add retries, and an error outside steps uses one up.
   */
  readonly retries?: number | undefined;
  /**
   * The time after which one try fails with an error named `TimeoutError`, and
   * `step.signal` aborts. A late value and its messages are discarded, but a late effect is possible.
   */
  readonly timeoutMs?: number | undefined;
}

/** A value that JSON represents exactly. */
export type JsonValue =
  | string
  | number
  | boolean
  | null
  | readonly JsonValue[]
  | { readonly [name: string]: JsonValue | undefined };

/** The type of a `Value` after its conversion to JSON, in which a `Date` is a string, and a `Map` is empty. */
export type Stored<Value> = Value extends JsonValue ? Value
  : Value extends { toJSON(): infer Converted } ? Converted
  : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp
    ? Record<never, never>
  : Value extends readonly unknown[] ? { [At in keyof Value]: Stored<Value[At]> }
  : Value extends object ? {
      [Name in keyof Value as Value[Name] extends CallableFunction ? never : Name]: Stored<
        Value[Name]
      >;
    }
  : Value;

/** The options of `job.waitFor`. */
export interface WaitForOptions {
  /** The signals that end the wait. Defaults to the one that has the name of the wait. */
  readonly signals?: readonly string[] | undefined;
  /** The time after which the wait ends without a signal. By default it has no limit. */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether a signal that arrives after the timeout fails with `job_finished`, unless the job's next
   * wait accepts it. It defaults to true, except for a timeout of 0. Pass false if the job sleeps or
   * waits for something else before it waits for these signals again.
   */
  readonly refuseLate?: boolean | undefined;
}

/** The options of `job.children`. */
export interface ChildrenOptions {
  /**
   * The time after which the children that have not ended are cancelled, and get the outcome
   * `cancelled`. By default the wait has no limit.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether the parent goes on waiting while a child is dead, so that retrying the child continues
   * it. The child ends when it is done, is cancelled or leaves the list of dead jobs. By default, the
   * parent waits unless the child has thrown a `PermanentError`.
   */
  readonly repairable?: boolean | undefined;
}

/** A signal that has ended a wait. */
export interface ReceivedSignal<Value = unknown> {
  /** The name of the signal. */
  readonly name: string;
  /** The value that its sender gave it. */
  readonly value: Value;
}

/**
 * The options of a message that a job sends, and of a child. A message is dropped if its `id` is in
 * use, as in `add`, unless that is the sender's own id. The `id` of a child only labels it.
 */
export type SendOptions = Omit<EnqueueOptions, "singleton" | "uniqueForMs">;

/** A message that is sent with the save of a cursor. */
export interface MessageToSend<Topic extends Destination = string> extends SendOptions {
  /** A queue, an event, or the name of a topic. */
  readonly topic: Topic;
  /** It is encoded as by `job.send`. */
  readonly value: unknown;
}

/** The options of `job.save`. */
export interface SaveOptions<Topic extends Destination = string> {
  /** The messages to send exactly once, if this value is stored. */
  readonly messages?: readonly MessageToSend<Topic>[] | undefined;
}

/**
 * How a child has ended. If one is not done, the handler must read the `state` or the `error` of such a
 * child before it goes on, or the job is dead with a `ChildError`. A cancelled child may have no `error`,
 * and then only a read of its `state` counts.
 */
export interface ChildOutcome<Result = unknown> {
  /** The address of the child, or null if its topic was deleted before it was stored. */
  readonly address: string | null;
  /** The child's first ending. A dead child that is retried later does not change it. */
  readonly state: JobOutcome;
  /** The value of a child that is done. */
  readonly result: Result | undefined;
  /** The first 200 characters of the last error of a child that is not done, or null. */
  readonly error: string | null;
  /** It is true only in the replay of a job that release 0.10.0 has let go on without this result or error. */
  readonly isOmitted: boolean;
}

/** A child in the timeline of its parent. */
export interface TimelineChild extends Omit<ChildOutcome, "state" | "isOmitted"> {
  /** Whether the result or the error is not shown here, because the wait had no room for it. */
  readonly isOmitted: boolean;
  /** The work group that runs the child. */
  readonly group: string;
  /** How the child has ended, or null if it has not. Its address is null until it is stored. */
  readonly state: JobOutcome | null;
  /** It is present if the child is dead and `repairable`, so that its parent still waits for it. */
  readonly awaitsRetry?: true;
}

/** A step, a cursor or a wait of a job. Times are in milliseconds since the Unix epoch. */
export interface TimelineStep {
  /** The name that the handler has given it. */
  readonly name: string;
  /** What the handler has called. `signal` stands for `waitFor`, and `cursor` for `save`. */
  readonly kind: "step" | "cursor" | "sleep" | "signal" | "children";
  /** The value of a step, a cursor or a consumed signal. */
  readonly value: unknown;
  /**
   * The size of the JSON of a value that has been omitted. A timeline has only the newest large values
   * that fit into 1 MiB.
   */
  readonly omittedBytes?: number;
  /** The time at which the function or the wait began. */
  readonly startedAtMs: number;
  /** The time at which the value was stored or the wait ended. It is null during a wait. */
  readonly endedAtMs: number | null;
  /** The number of the attempt that stored the step or began the wait. */
  readonly attempt: number;
  /** The deadline of a wait, or null. */
  readonly untilMs: number | null;
  /** The signals that a wait accepts. */
  readonly signals: readonly string[];
  /** The signal that has ended a wait, or null. */
  readonly signal: string | null;
  /** The children that the step has created. */
  readonly children: readonly TimelineChild[];
  /** The stored failure of a step, which then has no value. It is absent otherwise. */
  readonly error?: {
    readonly name: string;
    readonly message: string;
    readonly mayHaveSucceeded: boolean;
  };
}

/** A signal that no wait has consumed yet. */
export interface PendingSignal extends ReceivedSignal {
  /** The time at which it was stored, in milliseconds since the Unix epoch. */
  readonly atMs: number;
}

/** The parent of a child job. */
export interface ParentJob {
  /** The work group that runs the parent. */
  readonly group: string;
  /** The address of the parent. */
  readonly address: string;
}

/** What an unfinished job has done so far. Only a history keeps the steps of a finished job. */
export interface JobTimeline {
  /** The job that has created this one, or null. */
  readonly parent: ParentJob | null;
  /** The steps, cursors and waits, in the order in which they were stored. */
  readonly steps: readonly TimelineStep[];
  /** The signals that have arrived before their waits. A history does not keep them. */
  readonly signals: readonly PendingSignal[];
  /** It is present if the job has a version, signals with ids, or a mismatch. */
  readonly lifetime?: JobLifetime;
}

/** What an unfinished job keeps across the releases of its code, and across its restarts. */
export interface JobLifetime {
  /** The version with which the job began, or null if it takes that of its next worker. */
  readonly version: number | null;
  /** No worker with a lower version receives the job. */
  readonly highestVersion: number;
  /** How often the job has restarted. */
  readonly restarts: number;
  /**
   * The data that the last restart has given the job. It is undefined if the job has not restarted,
   * or if the caller lacks the `consume` permission for its queue.
   */
  readonly state: unknown;
  /** Whether the dead job has sent its clean-up messages, so that it cannot be retried. */
  readonly isCleanedUp: boolean;
  /** Whether the job is cancelled once its handler and its children have ended. */
  readonly isCancelling: boolean;
  /** Why the last worker could not continue the job. Unless the job is held, it has lost an attempt. */
  readonly mismatch: { readonly reason: string; readonly isHeld: boolean } | null;
  /** The messages that the job will send at its end. */
  readonly endMessages: readonly { readonly topic: string; readonly ifDead: boolean }[];
}
