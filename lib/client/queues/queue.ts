/** A queue joins a topic and its work group under one name. */

import { TrilogError } from "../../base/errors.ts";
import { recordDeclaration } from "./declared_queues.ts";
import type { QueueAccess } from "./queue_access.ts";
import { ChildJob } from "../workflows/child_job.ts";
import type { Deadline } from "../connection/deadline.ts";
import { endingAt, limitedOf } from "../connection/request_limit.ts";
import { callDeadlineOf, splitOptions } from "../jobs/call_deadlines.ts";
import { requireEffectiveOptions } from "../jobs/defeated_options.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import type { DeadlineOptions, EnqueueOptions } from "../jobs/enqueue_options.ts";
import { parseJobAddress } from "../../protocol/jobs/job_address.ts";
import type { AddedJob } from "../jobs/job_handle.ts";
import { inputOf, jsonOf, validated } from "../jobs/job_json.ts";
import type { Schedule } from "../jobs/schedule_options.ts";
import { SCHEDULE_OPTION_NAMES, TopicSchedules } from "../jobs/schedules.ts";
import { requireKnownOptions } from "../options.ts";
import { AddManyError, checkingRequests, type RowSending, sendInChunks } from "./queue_batches.ts";
import { requireNoEventNamed } from "../events/declarations.ts";
import { deleteQueue } from "./queue_deletion.ts";
import { encodeInputWithin } from "./queue_input.ts";
import type { AddOptions, JobToAdd, QueueOptions, QueueSchedules } from "./queue_types.ts";
import type { SendOptions, Stored } from "../workflows/step_types.ts";
import { BaseQueue } from "./base_queue.ts";

/**
 * A queue of jobs. Use `client.queue` to create it. Its name stands for an until-done topic and the
 * work group of the same name, which are created on first use. Inputs and results are JSON.
 *
 * `add` takes an `Input`, and the handler returns an `Output`. After JSON and the validators have
 * converted these values, the handler receives `Data`, and `result` returns `Result`.
 */
export class Queue<
  Input = unknown,
  Output = unknown,
  Data = Stored<Input>,
  Result = Stored<Output>,
> extends BaseQueue<Input, Output, Data, Result> {
  /** The schedules that add jobs to this queue at intervals or at the times of cron expressions. */
  readonly schedules: QueueSchedules<Input>;

  /** @internal */
  constructor(
    client: QueueAccess,
    name: string,
    options: QueueOptions<Input, Output, Data, Result>,
  ) {
    super(client, name, options, null);
    requireNoEventNamed(client, name);
    recordDeclaration(client, name);
    const schedules = new TopicSchedules(limitedOf(client), name);
    const typed = (one: Required<Schedule>) => ({
      ...one,
      data: inputOf(one.value, options) as Stored<Input> | undefined,
    });
    this.schedules = {
      set: async (schedule, given) => {
        const { data, ...definition } = given;
        requireKnownOptions(
          definition,
          SCHEDULE_OPTION_NAMES.map((one) => one === "value" ? "data" : one),
        );
        requireEffectiveOptions(name, options, definition);
        const value = await this.encode(data, `set schedule ${schedule} with this input`);
        return typed(await this.withQueue(() => schedules.set(schedule, { ...definition, value })));
      },
      get: (schedule) =>
        this.withQueue(() => schedules.get(schedule)).then((one) => one && typed(one)),
      list: () => this.withQueue(() => schedules.list()).then((all) => all.map(typed)),
      pause: (schedule) => this.withQueue(() => schedules.pause(schedule)),
      resume: (schedule) => this.withQueue(() => schedules.resume(schedule)),
      runNow: async (schedule: string, options?: DeadlineOptions) => {
        const deadline = callDeadlineOf(client, "runNow", options);
        return await this.withQueue(() => schedules.runWithin(schedule, deadline), { deadline });
      },
      delete: (schedule) => this.withQueue(() => schedules.delete(schedule)),
    };
  }

  /**
   * Adds a job, and resolves when it is durable. Rejects with `invalid_argument` if the input is
   * invalid, with `disk_full` if no space became free, and otherwise as `client.enqueue` does.
   * Concurrent calls are sent in batches. If the order of two jobs matters, give them the same key,
   * and await the first call before you make the second.
   */
  async add(data: Input, options: AddOptions & DeadlineOptions = {}): Promise<AddedJob<Result>> {
    // BullMQ's `add(name, data, options)` would otherwise store the name as the input, and lose the
    // real input.
    if (arguments.length > 2) {
      const reason = "a job has no name. Call queue.add(input, options)";
      throw new TrilogError("invalid_argument", `Cannot add a job with three arguments: ${reason}`);
    }
    const advice = ". If the first argument is a name, remove it: a job has no name";
    const { client } = this;
    const { job, deadline } = splitOptions(client, options, typeof data === "string" ? advice : "");
    const store = (given: EnqueueOptions) => this.store(data, given, deadline);
    return await (client.tracing?.sendOne(this.name, job, store) ?? store(job));
  }

  /** Validates and stores one job. */
  private async store(
    data: Input,
    options: EnqueueOptions,
    deadline: Deadline | undefined,
  ): Promise<AddedJob<Result>> {
    requireEffectiveOptions(this.name, this.options, options);
    const value = await this.encode(data, "add a job with this input", deadline);
    let storedIn = this.client;
    const { address, duplicate } = await this.withQueue((pinned) => {
      storedIn = pinned;
      return pinned.storeJob(this.name, value, options, deadline);
    }, { verb: "add a job to", deadline });
    return await this.added(storedIn, parseJobAddress(address), options.id, duplicate);
  }

  /**
   * Adds jobs in few requests, and returns their handles in the same order. If any input or option
   * is invalid, no job is added. The call is not atomic: if a request fails after some jobs were
   * stored, it rejects with an {@link AddManyError}.
   */
  addMany(jobs: readonly JobToAdd<Input>[]): Promise<AddedJob<Result>[]>;
  /** Like the first form, which can be passed to `map`, but with a deadline or a signal. */
  addMany(jobs: readonly JobToAdd<Input>[], options?: DeadlineOptions): Promise<AddedJob<Result>[]>;
  async addMany(
    jobs: readonly JobToAdd<Input>[],
    options: DeadlineOptions = {},
  ): Promise<AddedJob<Result>[]> {
    if (
      !Array.isArray(jobs) ||
      jobs.some((job) => typeof job !== "object" || job === null || !("data" in job))
    ) {
      const reason =
        "pass a list of objects that each have the input in data, such as [{ data: 1 }]";
      throw new TrilogError("invalid_argument", `Cannot add jobs: ${reason}`);
    }
    const deadline = callDeadlineOf(this.client, "addMany", options);
    const store = (given: readonly JobToAdd<Input>[]) => this.storeMany(given, { deadline });
    return await (this.client.tracing?.sendMany(this.name, jobs, store) ?? store(jobs));
  }

  /**
   * Like `addMany`, for a relay, which has run the validator itself.
   *
   * @internal
   */
  addRows(jobs: readonly JobToAdd<Input>[], rows: RowSending): Promise<AddedJob<Result>[]> {
    const store = (traced: readonly JobToAdd<Input>[]) => this.storeMany(traced, { rows });
    return this.client.tracing?.sendMany(this.name, jobs, store) ?? store(jobs);
  }

  /**
   * Rejects with `no_such_job` unless the queue knows a job with this id. No validator runs.
   *
   * @internal
   */
  async requireJob(id: string): Promise<void> {
    await this.client.jobs(this.name).statusReader({ id }).read();
  }

  /** Validates all jobs, and then stores them. */
  private async storeMany(
    jobs: readonly JobToAdd<Input>[],
    { rows, deadline }: { rows?: RowSending; deadline?: Deadline | undefined },
  ): Promise<AddedJob<Result>[]> {
    const { name: topic } = this;
    const nowMs = this.client.clock.wallMs();
    const encoded = await Promise.all(
      jobs.map(async ({ data, ...options }, at) => {
        requireEffectiveOptions(topic, this.options, options);
        const text = rows
          ? jsonOf(data, "the job") ?? ""
          : await this.encode(data, `add the job at index ${at}`, deadline);
        return encodeJob(text, options, nowMs);
      }),
    );
    const { deliveries, error, pinned } = await this.withQueue(async (pinned) => {
      const client = rows
        ? checkingRequests(pinned, rows.requireRecent)
        : endingAt(pinned, deadline);
      const sent = await sendInChunks(client, topic, encoded, rows?.requestIds);
      if (sent.error !== null && sent.deliveries.every((one) => one === null)) throw sent.error;
      return { ...sent, pinned };
    }, { verb: "add jobs to", deadline });
    const added = await Promise.all(
      deliveries.map((delivery, at) =>
        delivery && this.added(pinned, { topic, ...delivery }, encoded[at].id, delivery.duplicate)
      ),
    );
    if (error !== null) throw new AddManyError(this.setup.ownError(error, "add jobs to"), added);
    return added as AddedJob<Result>[];
  }

  /** Describes a job of this queue for `job.children`. */
  child(data: Input, options: SendOptions = {}): ChildJob<Result> {
    const { name: queue, setup, options: { output } } = this;
    // A child is never dropped as a duplicate, so its id does no harm.
    requireEffectiveOptions(queue, this.options, { priority: options?.priority });
    const encode = () => this.encode(data, `create a child in queue ${queue} with this input`);
    const create = () => setup.create();
    const reset = () => setup.reset();
    const decode = output &&
      ((value: unknown) => validated(output, value, "use the result of a child"));
    return new ChildJob({ queue, options, declared: this.options, create, reset, encode, decode });
  }

  /**
   * Creates the queue before a job sends to it. The coordinator sends a job's messages, so this
   * object gets no error that would tell it that the queue was deleted.
   *
   * @internal
   */
  async prepareForJob(mayBeDeleted: boolean): Promise<void> {
    if (mayBeDeleted && await this.latestTopic() === null) this.setup.reset();
    await this.setup.create();
  }

  /**
   * Deletes the queue with its jobs, results and schedules, and returns whether it existed. Its
   * history is deleted too, if the topics have their default names. It first spends up to ten seconds
   * cancelling the jobs that owe a clean-up message or an outcome, and warns if some are left.
   *
   * Rejects with `group_not_empty` while the queue has workers, and with `invalid_argument` if its
   * work group also reads another topic. After `outcome_unknown`, only a part may be deleted, so call
   * it again.
   */
  delete(): Promise<boolean> {
    return deleteQueue(limitedOf(this.client), this.name, this.surroundings.warn)
      .catch((thrown) => Promise.reject(this.setup.ownError(thrown, "delete")))
      .finally(() => this.setup.reset());
  }

  /** Validates an input, and returns its JSON text. */
  private encode(data: unknown, action: string, deadline?: Deadline): Promise<string> {
    return encodeInputWithin(deadline, data, this.options, action);
  }
}
