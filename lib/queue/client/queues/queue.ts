/** This module defines the queue, which joins a topic and its work group under one name. */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { unwrapDiskFull } from "../../../base/retry.ts";
import { validDelayMs } from "../../protocol/delays.ts";
import type { TopicMetadata } from "../../protocol/mod.ts";
import { recordDeclaration } from "./child_queues.ts";
import type { QueueAccess } from "./queue_access.ts";
import { ChildJob } from "../steps/child_job.ts";
import { encodeJob, OPTION_NAMES } from "../jobs/enqueue.ts";
import type { EnqueueOptions } from "../jobs/enqueue_options.ts";
import { formatJobAddress, type JobAddress, parseJobAddress } from "../jobs/job_address.ts";
import { ownHistoryTopics } from "../jobs/group_configuration.ts";
import type { JobGroup } from "../jobs/job_group.ts";
import { SETTING_NAMES } from "../jobs/job_group_options.ts";
import { AddedJob, type HandleSource, JobHandle } from "../jobs/job_handle.ts";
import { inputOf, jsonOf, parsedJson, requireSchema, validated } from "../jobs/job_json.ts";
import type { JobKeyList, JobKeyListOptions } from "../jobs/job_keys.ts";
import type { JobProcessor } from "../workers/job_processor.ts";
import { JobStatusReader, type JobTarget, targetOf } from "../jobs/job_status_reader.ts";
import type {
  JobResultListOptions,
  JobResultPage,
  JobStatistics,
} from "../jobs/job_status_types.ts";
import type {
  JobCancelOptions,
  JobCounts,
  JobDetails,
  JobFilter,
  JobGroupDescription,
  JobListOptions,
  JobReference,
  JobRetryOptions,
} from "../jobs/job_types.ts";
import { publicPageOf } from "../search/job_search.ts";
import type { JobSearchOptions, JobSearchPage } from "../search/search_types.ts";
import { isGroupGone } from "../jobs/work_group_deletion.ts";
import { integerOption, nameOption, requireKnownOptions } from "../options.ts";
import { AddManyError, checkingRequests, type RowSending, sendInChunks } from "./queue_batches.ts";
import { requireNoEventNamed } from "../events/declarations.ts";
import { encodeInput } from "./queue_input.ts";
import { type EventSource, missingTopicError, QueueSetup } from "./queue_setup.ts";
import type {
  AddOptions,
  JobToAdd,
  QueueHandler,
  QueueJobDetails,
  QueueJobPage,
  QueueOptions,
  QueueProcessOptions,
  QueueSchedules,
  QueueSettings,
} from "./queue_types.ts";
import type { SendOptions, Stored } from "../steps/step_types.ts";
import { VALUE_OPTION_NAMES, valueOptionsOf } from "../values/json_values.ts";
import { startWorker } from "./queue_worker.ts";

/** The options that the cluster does not store. */
const PROGRAM_OPTIONS = ["input", "output", "invalidInputGraceMs", "partitions"];
export const QUEUE_SETTINGS = SETTING_NAMES.filter((name) => name !== "topics" && name !== "from");

/** What a queue and a subscription share: the methods that run and manage their jobs. */
export class BaseQueue<
  Input = unknown,
  Output = unknown,
  Data = Stored<Input>,
  Result = Stored<Output>,
> {
  /** The name of the work group. A queue's topic has it too, and a subscription's is `EVENT.NAME`. */
  readonly name: string;
  /** @internal */
  readonly setup: QueueSetup;

  /** @internal */
  constructor(
    /** @internal */
    protected readonly client: QueueAccess,
    name: string,
    /** @internal */
    protected readonly options: QueueOptions<Input, Output, Data, Result>,
    source: EventSource | null,
  ) {
    this.name = nameOption("name", name);
    requireKnownOptions(options, [...PROGRAM_OPTIONS, ...VALUE_OPTION_NAMES, ...QUEUE_SETTINGS]);
    const { input, output, invalidInputGraceMs = 0, partitions = 1, ...others } = options;
    const { exactIntegers, strictValues, ...settings } = others;
    valueOptionsOf({ exactIntegers, strictValues });
    validDelayMs("option invalidInputGraceMs", invalidInputGraceMs);
    requireSchema("input", input);
    requireSchema("output", output);
    integerOption("partitions", partitions, 1);
    this.setup = new QueueSetup(client, name, settings, partitions, source);
  }

  /** @internal */
  get declared(): QueueOptions<Input, Output, Data, Result> {
    return this.options;
  }

  /** Returns the handle of the job with an address, or of the newest job with an id. */
  job(job: JobReference): JobHandle<Result> {
    // A wait must not bring back a deleted queue, or a subscription, whose deletion spares the topic.
    const createGroup = async () => {
      if (this.setup.source !== null || await this.latestTopic() === null) return false;
      this.setup.reset();
      await this.setup.create();
      return true;
    };
    return new JobHandle(this.sourceOf({ ...targetOf(job), createGroup }));
  }

  /**
   * Starts a worker that calls `handler` for each job, and applies the queue's settings. A job with
   * invalid input becomes dead at once, or after `invalidInputGraceMs`. Stop the worker before you
   * close the client.
   */
  process(
    handler: QueueHandler<Data, Output>,
    options: QueueProcessOptions<Data> = {},
  ): JobProcessor {
    const { client, name, setup } = this;
    return startWorker({ client, name, setup, options: this.options }, handler, options);
  }

  /** Returns the queue's settings, counts and workers. */
  describe(): Promise<JobGroupDescription> {
    return this.withGroup((group) => group.describe());
  }

  /** Returns the number of jobs in each state, and the queue's totals. */
  counts(): Promise<JobCounts> {
    return this.withGroup((group) => group.counts());
  }

  /** Returns the keys that have waiting or running jobs, with the most waiting jobs first. */
  keys(options: JobKeyListOptions = {}): Promise<JobKeyList> {
    return this.withGroup((group) => group.keys(options));
  }

  /** Returns percentiles of the waiting and running times, and the size of the stored results. */
  statistics(): Promise<JobStatistics> {
    return this.withGroup((group) => group.statistics());
  }

  /** Returns a page of unfinished jobs with their inputs and errors, ordered by address. */
  async list(options: JobListOptions = {}): Promise<QueueJobPage<Stored<Input>>> {
    const page = await this.withGroup((group) => group.list(options));
    return { ...page, jobs: page.jobs.map((job) => this.withInput(job)) };
  }

  /**
   * Returns a page of the jobs that match a filter, newest first, whether they are finished or not. A
   * page may be short or empty, so continue until `next` is null.
   */
  async search(
    options: JobSearchOptions = {},
  ): Promise<JobSearchPage<Stored<Input>, Stored<Output>>> {
    return publicPageOf(await this.withGroup((group) => group.searchedJobs(options)), this.options);
  }

  /** Returns a page of stored results, newest first. Their values are not validated. */
  results(options: JobResultListOptions = {}): Promise<JobResultPage<Stored<Output>>> {
    return this.withGroup((group) =>
      group.results(options) as Promise<JobResultPage<Stored<Output>>>
    );
  }

  /** Returns an unfinished job with its input and errors, or null if there is no such job. */
  async get(job: JobReference): Promise<QueueJobDetails<Stored<Input>> | null> {
    const details = await this.withGroup((group) => group.get(job));
    return details && this.withInput(details);
  }

  /** Makes dead, delayed or suspended jobs ready now. See {@link JobGroup.retry}. */
  retry(jobs: JobReference | JobFilter, options: JobRetryOptions = {}): Promise<number> {
    return this.withGroup((group) => group.retry(jobs, options));
  }

  /** Finishes jobs without running them, and returns their number. See {@link JobGroup.cancel}. */
  cancel(jobs: JobReference | JobFilter, options: JobCancelOptions = {}): Promise<number> {
    return this.withGroup((group) => group.cancel(jobs, options));
  }

  /** Changes settings. A worker that starts later applies the settings of its own queue object again. */
  async configure(settings: QueueSettings): Promise<void> {
    requireKnownOptions(settings, QUEUE_SETTINGS);
    // The call creates the group if it has been deleted meanwhile.
    const { topic, source } = this.setup;
    const options = { ...settings, topics: [topic], from: source?.from };
    await this.withGroup((group) => group.configure(options));
  }

  /** Stops the delivery of jobs. Running jobs continue, and new jobs can still be added. */
  pause(): Promise<void> {
    return this.withGroup((group) => group.pause());
  }

  /** Ends a pause. */
  resume(): Promise<void> {
    return this.withGroup((group) => group.resume());
  }

  /** The validator does not run, because a list must also show the jobs that it has made dead. */
  private withInput(job: JobDetails): QueueJobDetails<Stored<Input>> {
    return { ...job, data: inputOf(job.value, this.options) as Stored<Input> | undefined };
  }

  /** Runs a management call of the group. */
  private withGroup<T>(run: (group: JobGroup) => Promise<T>): Promise<T> {
    const read = (text: string | null) => parsedJson(text, this.options);
    return this.withQueue(() => run(this.client.jobs(this.name).reading(read)));
  }

  /**
   * Like {@link onceCreated}, but reports a full disk with its own code.
   *
   * @internal
   */
  protected withQueue<T>(run: () => Promise<T>): Promise<T> {
    return this.onceCreated(run).catch((thrown) => {
      throw thrown instanceof TrilogError ? unwrapDiskFull(thrown) : thrown;
    });
  }

  /** Runs a request once the queue exists, and creates the queue again if it has been deleted. */
  private async onceCreated<T>(run: () => Promise<T>): Promise<T> {
    await this.setup.create();
    try {
      return await run();
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "no_such_topic" && code !== "no_such_group") throw thrown;
      this.setup.reset();
      await this.setup.create();
      return await run().catch((again) => this.explainMissingTopic(again));
    }
  }

  /** The general advice would create a topic that keeps finished jobs for ever. */
  private async explainMissingTopic(thrown: unknown): Promise<never> {
    const { code } = toTrilogError(thrown);
    if (code !== "no_such_topic" || await this.latestTopic() !== null) throw thrown;
    throw missingTopicError(this.setup.label, this.setup.topic, thrown);
  }

  /**
   * Returns the metadata of the queue's topic, or null if the topic does not exist.
   *
   * @internal
   */
  protected async latestTopic(): Promise<TopicMetadata | null> {
    try {
      await this.client.latestMetadata?.();
      return await this.client.topic(this.setup.topic);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
      return null;
    }
  }

  /**
   * Connects a handle to this queue and its validator.
   *
   * @internal
   */
  protected sourceOf(target: JobTarget): HandleSource<Result> {
    const { client, name: group, options: { output } } = this;
    return {
      group,
      client,
      target,
      reader: new JobStatusReader(client, group, target),
      values: this.options,
      decode: output && ((value) => validated(output, value, "use the result of the job")),
    };
  }
}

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
  /** The schedules that add jobs to this queue at the times of cron expressions. */
  readonly schedules: QueueSchedules<Input>;

  /** @internal */
  constructor(
    client: QueueAccess,
    name: string,
    options: QueueOptions<Input, Output, Data, Result>,
  ) {
    super(client, name, options, null);
    requireNoEventNamed(client, name);
    recordDeclaration(client, name, options.steps === true);
    const schedules = client.schedules(name);
    this.schedules = {
      set: async (schedule, given) => {
        const { data, ...definition } = given;
        requireKnownOptions(definition, [
          "cron",
          "zone",
          "data",
          "key",
          "headers",
          "priority",
          "missed",
        ]);
        const value = await this.encode(data, `set schedule ${schedule} with this input`);
        return await this.withQueue(() => schedules.set(schedule, { ...definition, value }));
      },
      get: (schedule) => this.withQueue(() => schedules.get(schedule)),
      list: () => this.withQueue(() => schedules.list()),
      runNow: (schedule) => this.withQueue(() => schedules.runNow(schedule)),
      delete: (schedule) => this.withQueue(() => schedules.delete(schedule)),
    };
  }

  /**
   * Adds a job, and resolves when it is durable. Rejects with `invalid_argument` if the input is
   * invalid, with `disk_full` if no space became free, and otherwise as `client.enqueue` does.
   */
  async add(data: Input, options: AddOptions = {}): Promise<AddedJob<Result>> {
    // A call in BullMQ's form could otherwise store the name as the input, and lose the real input.
    if (arguments.length > 2) {
      const reason = "a job has no name. Call queue.add(input, options)";
      throw new TrilogError("invalid_argument", `Cannot add a job with three arguments: ${reason}`);
    }
    if (typeof data === "string") {
      const advice = ". If the first argument is a name, remove it: a job has no name";
      requireKnownOptions(options, OPTION_NAMES, [], advice);
    }
    const { tracing } = this.client;
    if (tracing === undefined) return await this.store(data, options);
    return await tracing.sendOne(this.name, options, (traced) => this.store(data, traced));
  }

  /** Validates and stores one job. */
  private async store(data: Input, options: EnqueueOptions): Promise<AddedJob<Result>> {
    const value = await this.encode(data, "add a job with this input");
    const { address, duplicate } = await this.withQueue(() =>
      this.client.storeJob(this.name, value, options)
    );
    return await this.added(parseJobAddress(address), options.id, duplicate);
  }

  /**
   * Adds jobs in few requests, and returns their handles in the same order. If any input or option
   * is invalid, no job is added. The call is not atomic: if a request fails after some jobs were
   * stored, it rejects with an {@link AddManyError}.
   */
  async addMany(jobs: readonly JobToAdd<Input>[]): Promise<AddedJob<Result>[]> {
    if (
      !Array.isArray(jobs) ||
      jobs.some((job) => typeof job !== "object" || job === null || !("data" in job))
    ) {
      const reason =
        "pass a list of objects that each have the input in data, such as [{ data: 1 }]";
      throw new TrilogError("invalid_argument", `Cannot add jobs: ${reason}`);
    }
    const { tracing } = this.client;
    if (tracing === undefined) return await this.storeMany(jobs);
    return await tracing.sendMany(this.name, jobs, (traced) => this.storeMany(traced));
  }

  /**
   * Like `addMany`, for a relay, which has run the validator itself.
   *
   * @internal
   */
  addRows(jobs: readonly JobToAdd<Input>[], rows: RowSending): Promise<AddedJob<Result>[]> {
    const store = (traced: readonly JobToAdd<Input>[]) => this.storeMany(traced, rows);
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
    rows?: RowSending,
  ): Promise<AddedJob<Result>[]> {
    const { name: topic } = this;
    const client = rows ? checkingRequests(this.client, rows.requireRecent) : this.client;
    const nowMs = client.clock.wallMs();
    const encoded = await Promise.all(
      jobs.map(async ({ data, ...options }, at) => {
        const text = rows
          ? jsonOf(data, "the job") ?? ""
          : await this.encode(data, `add the job at index ${at}`);
        return encodeJob(text, options, nowMs);
      }),
    );
    const { deliveries, error } = await this.withQueue(async () => {
      const sent = await sendInChunks(client, topic, encoded, rows?.requestIds);
      if (sent.error !== null && sent.deliveries.every((one) => one === null)) throw sent.error;
      return sent;
    });
    const added = await Promise.all(
      deliveries.map((delivery, at) =>
        delivery && this.added({ topic, ...delivery }, encoded[at].id, delivery.duplicate)
      ),
    );
    if (error !== null) throw new AddManyError(error, added);
    return added as AddedJob<Result>[];
  }

  /** Describes a job of this queue for `job.children`. This queue must have `steps: true` too. */
  child(data: Input, options: SendOptions = {}): ChildJob<Result> {
    const { name: queue, setup, options: { output } } = this;
    const encode = () => this.encode(data, `create a child in queue ${queue} with this input`);
    const create = () => setup.create();
    const reset = () => setup.reset();
    const decode = output &&
      ((value: unknown) => validated(output, value, "use the result of a child"));
    return new ChildJob({ queue, options, declared: this.options, create, reset, encode, decode });
  }

  /**
   * Deletes the queue with its jobs, results and schedules, and returns whether it existed. Its
   * history is deleted too, if the topics have their default names. Rejects with `group_not_empty`
   * while it has workers, and with `invalid_argument` if its work group also reads another topic.
   * After `outcome_unknown`, only a part may be deleted, so call it again.
   */
  async delete(): Promise<boolean> {
    const { client, name } = this;
    const group = client.jobs(name);
    const { workers, topics, settings } = await group.describe().catch((thrown) => {
      if (toTrilogError(thrown).code !== "no_such_group") throw thrown;
      return { workers: [], topics: [], settings: null };
    });
    // The finished jobs of the other topics would run again.
    this.setup.requireNoOtherTopic("delete", topics);
    if (workers.length > 0) {
      const reason =
        "stop its workers first. A dead worker counts as running until its lease expires";
      throw new TrilogError("group_not_empty", `Cannot delete queue ${name}: ${reason}`);
    }
    // The topic comes first. If it remained without its group, the finished jobs could run again.
    const hadTopic = await client.deleteTopic(name);
    this.setup.reset();
    // The group comes last, because a repeated call finds the history in its settings.
    const deleteRest = async () => {
      for (const topic of ownHistoryTopics(name, settings?.history)) {
        await client.deleteTopic(topic);
      }
      return await group.delete();
    };
    const hadGroup = await deleteRest().catch((thrown) => {
      if (!hadTopic) throw thrown;
      if (isGroupGone(thrown)) return true;
      const rest = settings?.history ? "group and its history" : "group";
      const reason = `its jobs are deleted, but its ${rest} may remain. ${
        toTrilogError(thrown).message
      }`;
      const message = `Cannot finish the deletion of queue ${name}: ${reason}`;
      throw new TrilogError("outcome_unknown", message, { cause: thrown });
    });
    return hadGroup || hadTopic;
  }

  /** Validates an input, and returns its JSON text. */
  private encode(data: unknown, action: string): Promise<string> {
    return encodeInput(data, this.options, action);
  }

  /** Returns a handle that can never refer to a job of a later topic with this name. */
  private async added(
    job: JobAddress,
    id: string | undefined,
    duplicate: boolean,
  ): Promise<AddedJob<Result>> {
    // The job is stored, so a failed lookup of its topic must not fail the call.
    const metadata = await this.client.topic(this.name).catch(() => null);
    const { topic, partition, offset } = job;
    const raftGroupId = metadata?.partitions[partition]?.raftGroupId ?? null;
    const address = { topic, partition, offset, raftGroupId };
    const isStored = async () =>
      (await this.latestTopic())?.partitions[partition]?.raftGroupId === raftGroupId;
    return new AddedJob(
      this.sourceOf({ address, id: id ?? null, ...raftGroupId !== null && { isStored } }),
      formatJobAddress(job),
      duplicate,
    );
  }
}
