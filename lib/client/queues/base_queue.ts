/** This module defines the methods with which a queue or a subscription runs and manages its jobs. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import type { Text } from "../../base/text/sentence.ts";
import { validDelayMs } from "../../protocol/jobs/delays.ts";
import type { TopicMetadata } from "../../protocol/mod.ts";
import type { QueueAccess } from "./queue_access.ts";
import { type Deadline, setUpWithin } from "../connection/deadline.ts";
import { endingAt, limitedOf } from "../connection/request_limit.ts";
import { pinnedOf, repeatedAfterRestore } from "../connection/succession.ts";
import { deadlineOf } from "../jobs/call_deadlines.ts";
import type { DeadlineOptions } from "../jobs/enqueue_options.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";
import type { JobGroup } from "../jobs/job_group.ts";
import { SETTING_NAMES } from "../jobs/job_group_options.ts";
import { AddedJob, type HandleSource, JobHandle } from "../jobs/job_handle.ts";
import { inputOf, parsedJson, requireSchema, validated } from "../jobs/job_json.ts";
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
  JobRetryFilter,
  JobRetryOptions,
} from "../jobs/job_types.ts";
import { requireDefinedConditions, rerunJobs } from "../rerun/bulk_rerun.ts";
import { isJobReference, rerunJob, withoutConditions } from "../rerun/rerun_job.ts";
import type { RerunOptions, RerunReport } from "../rerun/rerun_types.ts";
import { publicPageOf, searchJobs } from "../search/job_search.ts";
import type { JobSearchFilter, JobSearchOptions, JobSearchPage } from "../search/search_types.ts";
import { printWarning } from "../system_stderr.ts";
import { integerOption, nameOption, requireKnownOptions } from "../options.ts";
import { type EventSource, missingTopicError, QueueSetup } from "./queue_setup.ts";
import type {
  QueueHandler,
  QueueJobDetails,
  QueueJobPage,
  QueueOptions,
  QueueProcessOptions,
  QueueSettings,
} from "./queue_types.ts";
import type { Stored } from "../workflows/step_types.ts";
import { VALUE_OPTION_NAMES, valueOptionsOf } from "../values/json_values.ts";
import { requireJson } from "./sent_topics.ts";
import { startWorker } from "./queue_worker.ts";
import {
  type ProgramDefaults,
  requireQueueOptions,
  withProgramDefaults,
} from "./queue_defaults.ts";
import { reportedWarning } from "../jobs/reported_children.ts";
import { RERUN_OPTIONS } from "../rerun/rerun_message.ts";
import { readUnfinished, type UnfinishedJob } from "../workflows/unfinished_jobs.ts";

/** The options that the cluster does not store. */
const PROGRAM_OPTIONS = ["input", "output", "invalidInputGraceMs", "partitions", "version"];
export const QUEUE_SETTINGS = SETTING_NAMES.filter((name) => name !== "topics" && name !== "from");

/** @internal */
interface QueueCall {
  readonly verb?: string;
  readonly deadline?: Deadline | undefined;
  readonly client?: QueueAccess;
}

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
  protected readonly options: QueueOptions<Input, Output, Data, Result> & ProgramDefaults;

  /** @internal */
  constructor(
    /** @internal */
    protected readonly client: QueueAccess,
    name: string,
    given: QueueOptions<Input, Output, Data, Result>,
    source: EventSource | null,
  ) {
    this.name = nameOption("name", name);
    requireQueueOptions(given, [...PROGRAM_OPTIONS, ...VALUE_OPTION_NAMES, ...QUEUE_SETTINGS]);
    const options = this.options = withProgramDefaults(given);
    const { input, output, invalidInputGraceMs, partitions, ...others } = options;
    const { exactIntegers, strictValues, version: _version, ...settings } = others;
    valueOptionsOf({ exactIntegers, strictValues });
    validDelayMs("option invalidInputGraceMs", invalidInputGraceMs);
    requireSchema("input", input);
    requireSchema("output", output);
    integerOption("partitions", partitions ?? 1, 1);
    this.setup = new QueueSetup(client, name, settings, partitions, source);
  }

  /** @internal */
  get declared(): QueueOptions<Input, Output, Data, Result> & ProgramDefaults {
    return this.options;
  }

  /** @internal */
  get surroundings(): Pick<QueueAccess, "clock"> & { readonly warn: (line: string) => void } {
    return { clock: this.client.clock, warn: this.client.warn ?? printWarning };
  }

  /**
   * Yields pages of the unfinished jobs for `replayJobs`. Unlike other calls, it creates nothing.
   *
   * @internal
   */
  async *unfinished(onWarning: (warning: string) => void): AsyncGenerator<UnfinishedJob[]> {
    try {
      yield* readUnfinished(pinnedOf(this.client), this.name, onWarning);
    } catch (thrown) {
      throw this.setup.ownError(thrown);
    }
  }

  /**
   * The testing helpers are bundled separately, so they cannot see the client's declarations.
   *
   * @internal
   */
  checkSent(messages: readonly { topic: string; value: Uint8Array | null }[]): void {
    requireJson(this.client, messages);
  }

  /**
   * Returns the handle of the job with an address, or of the newest job with an id. The handle does
   * not create a missing queue.
   */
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
   * invalid input becomes dead after `invalidInputGraceMs`. Stop the worker before you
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
    const page = await this.withGroup((group) => group.list(this.setup.withOwnWarnings(options)));
    return { ...page, jobs: page.jobs.map((job) => this.withInput(job)) };
  }

  /**
   * Returns a page of the jobs that match a filter, newest first, whether they are finished or not. A
   * page may be short or empty, so continue until `next` is null.
   */
  async search(
    options: JobSearchOptions = {},
  ): Promise<JobSearchPage<Stored<Input>, Stored<Output>>> {
    const page = await this.withGroup(({ group }) =>
      searchJobs(limitedOf(this.client), group, options)
    );
    return publicPageOf(page, this.options);
  }

  /** Returns a page of stored results, newest first. Their values are not validated. */
  results(options: JobResultListOptions = {}): Promise<JobResultPage<Stored<Output>>> {
    return this.withGroup((group) =>
      group.results(options) as Promise<JobResultPage<Stored<Output>>>
    );
  }

  /** Returns an unfinished job with its input and errors, or null if there is no such job. */
  async get(job: JobReference): Promise<QueueJobDetails<Stored<Input>> | null> {
    const details = await this.withGroup((group) => group.get(job), job);
    return details && this.withInput(details);
  }

  /** Makes dead, delayed or suspended jobs ready now. See {@link JobGroup.retry}. */
  retry(jobs: JobReference | JobRetryFilter, options: JobRetryOptions = {}): Promise<number> {
    return this.withGroup((group) => group.retry(jobs, this.setup.withOwnWarnings(options)), jobs);
  }

  /**
   * Adds a new job with the input, key, headers and priority of one that has finished or is dead. Its
   * id is `ID~rerun-TAG`. Rejects with `no_such_job`, and with `invalid_argument` if the whole input
   * is not stored or the queue is debounced. No other subscription runs the new job. A dead original
   * is cancelled, or else a warning says why not. With conditions beside an id, as in
   * `{ id, state: "dead" }`, it rejects with `no_such_job` unless the job meets them.
   */
  rerun(
    job: JobReference | ({ readonly id: string } & JobSearchFilter),
    options?: RerunOptions & DeadlineOptions,
  ): Promise<AddedJob<Result>>;
  /**
   * Runs all jobs that match a filter again, oldest first, and reports those that it has left out.
   * If it fails after it has added some, its error names the tag with which to resume it.
   */
  rerun(filter: JobSearchFilter, options?: RerunOptions & DeadlineOptions): Promise<RerunReport>;
  async rerun(
    jobs: JobReference | JobSearchFilter,
    given: RerunOptions & DeadlineOptions = {},
  ): Promise<AddedJob<Result> | RerunReport> {
    requireKnownOptions(given, [...RERUN_OPTIONS, "timeoutMs", "signal"]);
    const { timeoutMs: _timeoutMs, signal: _signal, ...options } = given;
    const [pinned, name] = [pinnedOf(this.client), this.name];
    // A filter may match millions of jobs, so the client's timeout limits only each request.
    const deadline = deadlineOf({ clock: pinned.clock }, given);
    const client = endingAt(limitedOf(pinned), deadline);
    try {
      await setUpWithin(deadline, pinned, () => this.setup.create());
      if (!isJobReference(jobs)) {
        requireDefinedConditions(jobs);
        const report = await rerunJobs(client, name, jobs, options);
        if (report.reported && options.skipReported !== false) {
          (client.warn ?? printWarning)(reportedWarning(report.reported, "run again"));
        }
        return report;
      }
      const [job, conditions] = withoutConditions(jobs);
      requireDefinedConditions(conditions);
      const rerun = await rerunJob(client, name, job, options, conditions);
      for (const { addresses, message } of rerun.stillDead) {
        (client.warn ?? printWarning)(`Job ${addresses[0]} was run again. ${message}`);
      }
      return await this.added(pinned, rerun, rerun.id, rerun.duplicate);
    } catch (thrown) {
      throw this.setup.ownError(thrown);
    }
  }

  /** Finishes jobs without running them, and returns their number. See {@link JobGroup.cancel}. */
  cancel(jobs: JobReference | JobFilter, options: JobCancelOptions = {}): Promise<number> {
    return this.withGroup((group) => group.cancel(jobs, this.setup.withOwnWarnings(options)), jobs);
  }

  /** Overrides settings. An override lasts until a worker starts whose code has changed that setting. */
  async configure(settings: QueueSettings): Promise<void> {
    requireQueueOptions(settings, QUEUE_SETTINGS);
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

  /** Runs a management call of the group. An address may name another job after a restore. */
  private withGroup<T>(
    run: (group: JobGroup) => Promise<T>,
    jobs?: JobReference | JobFilter,
  ): Promise<T> {
    const read = (text: string | null) => parsedJson(text, this.options);
    const ownWords = (warning: Text) => this.setup.ownWarning(warning);
    const client = typeof jobs === "string" ? pinnedOf(this.client) : this.client;
    const call = (pinned: QueueAccess) => run(pinned.jobs(this.name).reading(read, ownWords));
    return this.withQueue(call, { client });
  }

  /**
   * Like {@link onceCreated}, but reports a full disk with its own code, and names the queue in
   * errors. `verb` is what the request does to the queue. `run` gets the view of one cluster, and is
   * called again if `client` moves on to a restored one.
   *
   * @internal
   */
  protected withQueue<T>(
    run: (pinned: QueueAccess) => Promise<T>,
    { verb, deadline, client = this.client }: QueueCall = {},
  ): Promise<T> {
    const attempt = () => {
      const pinned = pinnedOf(client);
      return this.onceCreated(() => run(pinned), deadline);
    };
    return repeatedAfterRestore(client, attempt).catch((thrown) => {
      throw thrown instanceof TrilogError
        ? this.setup.ownError(unwrapDiskFull(thrown), verb)
        : thrown;
    });
  }

  /** Runs a request once the queue exists, and creates the queue again if it has been deleted. */
  private async onceCreated<T>(run: () => Promise<T>, deadline?: Deadline): Promise<T> {
    const create = () => setUpWithin(deadline, this.client, () => this.setup.create());
    await create();
    try {
      return await run();
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "no_such_topic" && code !== "no_such_group") throw thrown;
      this.setup.reset();
      await create();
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
      const client = limitedOf(this.client);
      await client.latestMetadata?.();
      return await client.topic(this.setup.topic);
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
  protected sourceOf(
    target: JobTarget,
    pinned: QueueAccess = pinnedOf(this.client),
  ): HandleSource<Result> {
    const client = limitedOf(pinned);
    const { name: group, options: { output } } = this;
    return {
      group,
      owner: limitedOf(this.client),
      client,
      target,
      reader: new JobStatusReader(client, group, target),
      values: this.options,
      ownError: (thrown) => this.setup.ownError(thrown),
      decode: output && ((value) => validated(output, value, "use the result of the job")),
    };
  }

  /**
   * Returns a handle that can never refer to a job of a later topic with this name.
   *
   * @internal
   */
  protected async added(
    pinned: QueueAccess,
    job: JobAddress,
    id: string | undefined,
    duplicate: boolean,
  ): Promise<AddedJob<Result>> {
    const metadata = await pinned.topic(this.setup.topic).catch(
      ignoreBecause("the job is stored, so the call must succeed", null),
    );
    const { topic, partition, offset } = job;
    const raftGroupId = metadata?.partitions[partition]?.raftGroupId ?? null;
    const address = { topic, partition, offset, raftGroupId };
    const isStored = async () =>
      (await this.latestTopic())?.partitions[partition]?.raftGroupId === raftGroupId;
    return new AddedJob(
      this.sourceOf({ address, id: id ?? null, ...raftGroupId !== null && { isStored } }, pinned),
      formatJobAddress(job),
      duplicate,
    );
  }
}
