/**
 * A handle lets an application follow one job: it reads the job's status, waits for its result, and
 * sends it signals.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import { counted } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";
import { hasEnded, MAX_RESULT_BYTES, type WireJobStatus } from "../../protocol/mod.ts";
import { eventOfGroup } from "../../protocol/groups/subscriptions.ts";
import { ClusterRestoredError, pinnedOf } from "../connection/succession.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { jsonOf, parsedJson } from "./job_json.ts";
import {
  publicTimelineOf,
  readStepValue,
  readTimeline,
  sendSignal,
} from "../workflows/job_signals.ts";
import {
  JobStatusReader,
  type JobTarget,
  type StatusResponse,
  timeoutError,
  type WaitBounds,
} from "./job_status_reader.ts";
import type { JobStatus, JobStatusState, JobWaitOptions } from "./job_status_types.ts";
import type { JobAttempt } from "./job_types.ts";
import { type OriginAccess, restoredAddressOf } from "./restored_jobs.ts";
import { successorOf, supersededFields } from "./superseded.ts";
import { numberOption, requireKnownOptions, signalOption } from "../options.ts";
import type { JobHistory } from "../search/history_types.ts";
import { publicHistoryOf, readJobHistory } from "../search/job_history.ts";
import type { JobTimeline, SignalOptions } from "../workflows/step_types.ts";
import { refusalOfResult } from "../values/refused_results.ts";
import type { ValueOptions } from "../values/value_options.ts";

const DEFAULT_RESULT_TIMEOUT_MS = 60_000;

const FAILURES: { readonly [State in JobStatusState]?: string } = {
  cancelled: "it was cancelled",
  expired: "it expired before it could run",
  lost: "its message was deleted by retention, or lost in a recovery, before the job was done",
};

/** The error of `result` for a job that is dead, cancelled, expired or lost. Its code is `job_failed`. */
export class JobFailedError extends TrilogError {
  /** The address of the job. */
  readonly address: string;
  /** How the job has ended. A dead job can still be retried. */
  readonly state: "dead" | "cancelled" | "expired" | "lost";
  /** The number of attempts. */
  readonly attempts: number;
  /** The last failed attempt, or null if none is stored. */
  readonly lastError: JobAttempt | null;
  /** Whether the job is `cancelled` because a newer job of a debounced queue has replaced it. */
  readonly superseded: boolean;
  /** The address of that newer job, or null. */
  readonly successor: string | null;

  /** @internal */
  constructor(job: WireJobStatus) {
    const { state, attempts, error } = job;
    const successor = successorOf(job);
    const ending = successor === null
      ? FAILURES[state] ?? `it is dead after ${counted(attempts, "attempt")}`
      : `it was superseded by job ${successor}. Wait for that job instead`;
    const reason = error === null
      ? ending
      : `${ending}. Its last error was: ${printable(error.message)}`;
    super("job_failed", `Cannot get the result of job ${formatJobAddress(job)}: ${reason}`);
    this.address = formatJobAddress(job);
    this.state = state as JobFailedError["state"];
    this.attempts = attempts;
    this.lastError = error;
    this.superseded = successor !== null;
    this.successor = successor;
  }
}

/** Returns the JSON text of a job's result after a wait, or throws the reason why it has none. */
export function resultTextOf(
  group: string,
  { job, keepsResults }: StatusResponse,
  timeoutMs: number,
  howToKeepResults: string = "Set its keepResultsMs with configure",
): string | null {
  const { state, value } = job;
  const refusal = refusalOfResult(value, formatJobAddress(job));
  if (refusal !== null) throw refusal;
  if (state === "done" && (keepsResults || value !== null)) return value;
  if (hasEnded(state) && state !== "forgotten" && state !== "done") throw new JobFailedError(job);
  const action = `Cannot get the result of job ${formatJobAddress(job)}`;
  if (!keepsResults) {
    const reason = sentence`${groupNoun(group)} keeps no results. ${howToKeepResults}`;
    throw new TrilogError("results_not_kept", sentence`${action}: ${reason}`);
  }
  if (state !== "forgotten") throw timeoutError(job, timeoutMs);
  const reason = eventOfGroup(group) === job.topic
    ? `it is older than ${group}, which therefore never received it, or its result has expired, ` +
      "was evicted or was never stored"
    : "it is finished, but its result has expired, was evicted or was never stored. To keep " +
      "results longer, raise keepResultsMs";
  throw new TrilogError("forgotten", `${action}: ${reason}`);
}

type HandleAccess = OriginAccess & { newRequestId(): string };

/** What a handle needs from its group or its queue. */
export interface HandleSource<Result> {
  /** The client that has created the handle. */
  readonly owner: HandleAccess;
  /** The client for the cluster in which `target` refers to the job. It changes after a restore. */
  readonly client: HandleAccess;
  readonly group: string;
  readonly target: JobTarget;
  readonly reader: JobStatusReader;
  readonly values?: ValueOptions;
  /** Converts the value of a job that is done. */
  readonly decode?: ((value: unknown) => Promise<Result>) | undefined;
  /** Makes an error name the job's queue. */
  readonly ownError?: (thrown: unknown) => unknown;
}

/**
 * One job, named by its address or its id. An id names the newest job that has it. The methods
 * reject with `no_such_job` if the job never existed or its id is no longer remembered.
 */
export class JobHandle<Result = unknown> {
  /** @internal */
  constructor(private source: HandleSource<Result>) {}

  /** Returns the state, the progress and the result of the job as they are now. */
  async status(): Promise<JobStatus<Result>> {
    return await this.statusOf((await this.call(({ reader }) => reader.status())).job);
  }

  /**
   * Waits for the job, and resolves with the value that its handler returned. The wait outlasts the
   * failure of a server. Rejects with a {@link JobFailedError} if the job is dead, cancelled, expired
   * or lost, with `forgotten` if its result has expired and no history has it, with `results_not_kept` if its
   * group keeps none, with `invalid_argument` if JSON would have changed it, and with `deadline_exceeded` after `timeoutMs`.
   */
  async result(options: JobWaitOptions = {}): Promise<Result> {
    const { group, client: { clock } } = this.source;
    const bounds = boundsOf(options, DEFAULT_RESULT_TIMEOUT_MS);
    const remaining = remainderOf(bounds, clock);
    const text = await this.call(async ({ reader }) =>
      resultTextOf(group, await reader.awaitEnd("result", remaining()), bounds.timeoutMs)
    );
    return await this.decode(text);
  }

  /**
   * Yields the status at once and after each change of its state, progress or children. The last status is
   * that of a finished or dead job. States that pass quickly may be skipped.
   */
  async *watch(options: JobWaitOptions = {}): AsyncIterableIterator<JobStatus<Result>> {
    const remaining = remainderOf(boundsOf(options, Infinity), this.source.client.clock);
    for await (const job of this.updates(remaining)) yield await this.statusOf(job);
  }

  /**
   * Sends a signal with any JSON value of up to 64 KiB, and resolves when it is durable. The job need
   * not be waiting yet, and signals with one name queue up. It rejects with `job_finished` if the job
   * is finished, or if its wait has timed out and its next wait does not accept the signal. If the job
   * has not decided that after 15 seconds, it rejects with `unavailable`, and stores nothing. It
   * resolves with true, except for a `trilog-wake` that finds another one pending.
   */
  async signal(name: string, value?: unknown, options: SignalOptions = {}): Promise<boolean> {
    requireKnownOptions(options, ["id"]);
    const { id: signalId = null } = options;
    const text = jsonOf(value, "the signal", MAX_RESULT_BYTES, this.source.values);
    const signal = { name, value: text, signalId, requestId: this.source.client.newRequestId() };
    return await this.call(({ client, group, target }) =>
      sendSignal(client, group, target, signal).catch((thrown) => {
        throw thrown instanceof TrilogError ? unwrapDiskFull(thrown) : thrown;
      })
    );
  }

  /** Returns the steps, waits and children of an unfinished job, and its parent. */
  async timeline(): Promise<JobTimeline> {
    const timeline = await this.call(async ({ client, group, reader }) =>
      await readTimeline(client, group, (await reader.read()).job)
    );
    return publicTimelineOf(timeline, (text) => parsedJson(text, this.source.values));
  }

  /**
   * Returns the value of one step or cursor of an unfinished job in full, which a timeline may omit.
   * It rejects with `no_such_step` if the job has not stored that value, or is finished.
   */
  async stepValue<Value = unknown>(name: string): Promise<Value> {
    const text = await this.call(async ({ client, group, reader }) =>
      await readStepValue(client, group, (await reader.read()).job, name)
    );
    return parsedJson(text, this.source.values) as Value;
  }

  /**
   * Returns the job's input, result, errors, steps and log lines, without validation. Its queue needs a
   * history for that once the job has finished, and an id then names the job for as long as it has an
   * entry. It needs the consume permission.
   */
  async history<Input = unknown>(): Promise<JobHistory<Input, Result>> {
    const read = this.call(({ client, group, target }) => readJobHistory(client, group, target));
    return publicHistoryOf(await read, this.source.values);
  }

  /** Yields the stored statuses, and continues in a restored cluster that has the same job. */
  private async *updates(bounds: () => WaitBounds): AsyncIterableIterator<WireJobStatus> {
    for (;;) {
      const { source } = this;
      try {
        return yield* source.reader.updates(bounds());
      } catch (thrown) {
        await this.followRestore(source, thrown);
      }
    }
  }

  /** Runs a call, and repeats it in a restored cluster that has the same job. */
  private async call<T>(run: (source: HandleSource<Result>) => Promise<T>): Promise<T> {
    for (;;) {
      const { source } = this;
      try {
        return await run(source);
      } catch (thrown) {
        await this.followRestore(source, thrown);
      }
    }
  }

  /** Moves the handle to the restored cluster. Any other error is thrown in the queue's terms. */
  private async followRestore(source: HandleSource<Result>, thrown: unknown): Promise<void> {
    const client = pinnedOf(source.owner);
    if (!(thrown instanceof ClusterRestoredError) || client === source.client) {
      throw source.ownError?.(thrown) ?? thrown;
    }
    const { address: earlier, isStored: _, ...others } = source.target;
    const address = earlier && await restoredAddressOf(earlier, source.client, client);
    const target = { ...others, address };
    const reader = new JobStatusReader(client, source.group, target);
    this.source = { ...source, client, target, reader };
  }

  /** Parses the JSON texts of a status. */
  private async statusOf(job: WireJobStatus): Promise<JobStatus<Result>> {
    const { id, state, attempts, error, enqueuedAtMs, readyAtMs, endedAtMs, runMs } = job;
    const address = formatJobAddress(job);
    const hasResult = state === "done" && refusalOfResult(job.value, address) === null;
    return {
      address,
      id,
      state,
      attempts,
      progress: parsedJson(job.progress, this.source.values) ?? null,
      result: hasResult ? await this.decode(job.value) : undefined,
      ...job.children && { children: job.children },
      error,
      enqueuedAtMs,
      readyAtMs,
      endedAtMs,
      runMs,
      ...supersededFields(job),
    };
  }

  /** Parses a result, and validates it if the queue has a validator. */
  private async decode(text: string | null): Promise<Result> {
    const { decode, values } = this.source;
    const value = parsedJson(text, values);
    return decode === undefined ? value as Result : await decode(value);
  }
}

/** A job that `queue.add` has stored. */
export class AddedJob<Result = unknown> extends JobHandle<Result> {
  /** The address of the job, as `topic/partition/offset`. */
  readonly address: string;
  /** Whether a job with the same id already existed, in which case this is that job. */
  readonly duplicate: boolean;

  /** @internal */
  constructor(source: HandleSource<Result>, address: string, duplicate: boolean) {
    super(source);
    this.address = address;
    this.duplicate = duplicate;
    // Hide the internal state, because applications serialize this object as JSON or log it.
    Object.defineProperty(this, "source", { enumerable: false });
  }
}

/**
 * Returns a function that gives the bounds of a wait. Its first call returns them unchanged, and
 * later calls subtract the time that has passed.
 */
function remainderOf(bounds: WaitBounds, clock: Clock): () => WaitBounds {
  let endMs: number | null = null;
  return () => {
    if (endMs !== null) return { ...bounds, timeoutMs: Math.max(0, endMs - clock.monotonicMs()) };
    endMs = clock.monotonicMs() + bounds.timeoutMs;
    return bounds;
  };
}

function boundsOf(options: JobWaitOptions, defaultMs: number): WaitBounds {
  requireKnownOptions(options, ["timeoutMs", "signal"]);
  const { timeoutMs = defaultMs, signal } = options;
  return { timeoutMs: numberOption("timeoutMs", timeoutMs, 0), signal: signalOption(signal) };
}
