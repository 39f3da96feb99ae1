/** This module declares the options of `client.queue` and of the queue's methods. */

import type { EnqueueOptions } from "../jobs/enqueue_options.ts";
import type { JobDetails, JobGroupOptions, JobPage } from "../jobs/job_types.ts";
import type { QueueJob, Requeued } from "./queue_job.ts";
import type {
  IntervalOptions,
  Schedule,
  ScheduleOptions,
  Schedules,
} from "../jobs/schedule_options.ts";
import type { SharedSlots } from "../workers/slot_pool.ts";
import type { StandardSchema } from "./standard_schema.ts";
import type { Stored } from "../workflows/step_types.ts";
import type { ValueOptions } from "../values/value_options.ts";

/**
 * The settings of a queue, which all of its workers share. `concurrency` limits the running jobs of
 * all workers together. `keepResultsMs` defaults to one hour.
 */
export type QueueSettings = Omit<JobGroupOptions, "topics" | "from">;

/**
 * The options of a queue. Its settings apply when the queue is created. A starting worker applies
 * those that the code has changed. A program that only adds jobs never changes an existing queue.
 */
export interface QueueOptions<
  Input = unknown,
  Output = unknown,
  Data = Stored<Input>,
  Result = Stored<Output>,
> extends QueueSettings, ValueOptions {
  /**
   * Checks the input, as it is after a conversion to JSON, in `add`, `addMany` and `schedules.set`,
   * and again in the worker.
   */
  readonly input?: StandardSchema<Input, Data> | undefined;
  /**
   * For this long after a job was due, a worker whose validator refuses the input releases the job,
   * so that a worker of another release can run it. That costs no attempt. Afterwards the job becomes
   * dead. Choose more than a rolling deployment takes. Defaults to an hour. A worker warns
   * about such releases at most once a minute.
   */
  readonly invalidInputGraceMs?: number | undefined;
  /** Checks the handler's value, as it is after a conversion to JSON, in the worker and in `result`. */
  readonly output?: StandardSchema<Output, Result> | undefined;
  /**
   * The version of the handler's code. Defaults to 1. Raise it whenever a release adds, removes, renames or
   * reorders steps or waits, and keep the old path for jobs with a lower `job.version`. A worker
   * receives no job in which a higher version has done anything new.
   */
  readonly version?: number | undefined;
  /** The number of partitions if the topic is created. Defaults to 1, which serves any number of workers. */
  readonly partitions?: number | undefined;
}

/** The options of one job. */
export interface AddOptions extends Omit<EnqueueOptions, "headers"> {
  /** Headers for the worker, by name. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** One job for `addMany`. */
export interface JobToAdd<Input> extends AddOptions {
  /** The input of the job. */
  readonly data: Input;
}

/**
 * Processes one job of a queue. Its value becomes the job's result. If it throws, the attempt has
 * failed and the job is retried. A `PermanentError` makes the job dead at once.
 */
export type QueueHandler<Data, Output> = (
  job: QueueJob<Data>,
) => Output | Promise<Output | Requeued>;

/** The options of a queue's worker. */
export interface QueueProcessOptions<Data = unknown> {
  /**
   * The number of jobs that this worker runs at a time, up to 10,000. Defaults to 1, or with `slots`
   * to as many as those allow.
   */
  readonly concurrency?: number | undefined;
  /** A limit from `client.slots` that this worker shares with others. They take turns at free slots. */
  readonly slots?: SharedSlots | undefined;
  /** The maximum number of jobs to fetch before they can start. Defaults to 1,000. */
  readonly prefetch?: number | undefined;
  /**
   * Whether a job's signal aborts once the worker has been unable to renew its lease for `leaseMs`.
   * That also happens during an outage of the whole cluster, and can cost the job an attempt.
   * Defaults to false, with which a handler continues until the worker reaches the cluster again.
   */
  readonly abortWhenCutOff?: boolean | undefined;
  /** The name of this worker in lists and stored errors. Defaults to the client's name. */
  readonly name?: string | undefined;
  /**
   * Is called after each failed attempt in this worker, and with `outcome_unknown` for each job whose
   * outcome an outage keeps `stop` from reporting. Without it, the worker prints one line. If the
   * input was invalid, `job.data` is undefined.
   */
  readonly onError?: ((error: Error, job: QueueJob<Data | undefined>) => unknown) | undefined;
  /**
   * Is called once it is durable that a job is dead. If its last attempt has crashed its worker or lost
   * its lease, the next worker with this callback that polls is told. A crash or a failover can lose
   * the call, so use `deadLetters` or `outcomes` for what must happen.
   */
  readonly onDead?: ((error: Error, job: QueueJob<Data | undefined>) => unknown) | undefined;
  /**
   * Whether the worker calls `stop` at SIGTERM and SIGINT. Afterwards, or at a second signal, the
   * signal ends the process, unless the application listens for it too. Defaults to true.
   * During that stop, a failure costs no attempt unless it is a `PermanentError`.
   */
  readonly stopOnSignal?: boolean | undefined;
}

/** The definition of a schedule of a queue. */
export type QueueScheduleOptions<Input> =
  & Omit<ScheduleOptions, "value">
  & (undefined extends Input ? { readonly data?: Input } : { readonly data: Input });

/** The definition of a queue's schedule that has an interval. */
export type QueueIntervalOptions<Input> =
  & Omit<IntervalOptions, "value">
  & (undefined extends Input ? { readonly data?: Input } : { readonly data: Input });

/** A stored schedule of a queue. */
export interface QueueSchedule<Input = unknown> extends Required<Schedule> {
  /**
   * The input of its jobs in its JSON form, which no validator has checked or converted. It is
   * undefined if `value` is not JSON.
   */
  readonly data: Stored<Input> | undefined;
}

/** The schedules of a queue. */
export interface QueueSchedules<Input> extends Omit<Schedules, "set"> {
  /**
   * Creates or changes a schedule whose jobs have the input `data`. Repeating it has no effect, and
   * a paused schedule stays paused.
   */
  set(
    name: string,
    options: QueueScheduleOptions<Input> | QueueIntervalOptions<Input>,
  ): Promise<QueueSchedule<Input>>;
  /** Returns a schedule, or null if there is none of that name. */
  get(name: string): Promise<QueueSchedule<Input> | null>;
  /** Returns all schedules of the queue, sorted by name. */
  list(): Promise<QueueSchedule<Input>[]>;
}

/** An unfinished job of a queue, with its input and its failed attempts. */
export interface QueueJobDetails<Input = unknown> extends JobDetails {
  /**
   * The input in its JSON form, which no validator has checked or converted. It is undefined if
   * `value` is null or is not JSON.
   */
  readonly data: Input | undefined;
}

/** A page of the unfinished jobs of a queue, ordered by address. */
export interface QueueJobPage<Input = unknown> extends Omit<JobPage, "jobs"> {
  /** The jobs of this page. */
  readonly jobs: QueueJobDetails<Input>[];
}
