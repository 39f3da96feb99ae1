/**
 * This module reads the status of one job from its group's coordinator, and waits for it with long
 * polls that outlast a failover. The library, the HTTP API and the command line share it.
 */

import { sleep } from "../../base/time/clock.ts";
import {
  isCausedByClosedClient,
  sentenceOf,
  toTrilogError,
  TrilogError,
} from "../../base/errors.ts";
import { resolvesWithin, withTimeout } from "../../base/async/retry.ts";
import { formatDuration } from "../../base/text/units.ts";
import { printable, visible } from "../../base/text/visible.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";
import {
  COORDINATOR_TOPIC,
  hasEnded,
  jobStatusMethod,
  type JobStatusRequest,
  noSuchWorkGroup,
  type PinnedAddress,
  type WireJobStatus,
} from "../../protocol/mod.ts";
import { coordinatorPartitionOf, isCoordinatorTopicMissing } from "../connection/coordinators.ts";
import { requireKnownFields } from "../known_fields.ts";
import { formatJobAddress, parseJobReference } from "../../protocol/jobs/job_address.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import { statusFromHistory } from "./forgotten_results.ts";
import { validJobId } from "./job_message.ts";
import type { JobReference } from "./job_types.ts";

export interface WaitBounds {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** How long after the timeout the last response may arrive. */
  readonly graceMs?: number;
}

export interface StatusResponse {
  readonly job: WireJobStatus;
  readonly keepsResults: boolean;
}

/** The job to read, which is named by its address or else by its id. */
export interface JobTarget {
  readonly address: PinnedAddress | null;
  readonly id: string | null;
  /** Creates the group if it turns out to be missing. Returns false if its topic is missing too. */
  readonly createGroup?: () => Promise<boolean>;
  /**
   * Returns whether the topic to which the job was added still exists. If it does, the job exists
   * too, even if no worker has created its group yet.
   */
  readonly isStored?: () => Promise<boolean>;
}

type Condition = Pick<JobStatusRequest, "until" | "knownVersion">;

/** The bounds of a wait that has begun. */
interface Wait extends WaitBounds {
  readonly endMs: number;
}

const LONG_POLL_MS = 20_000;
/** The timeout of a request in addition to its long-poll time. */
const REQUEST_TIMEOUT_MS = 5_000;
const FIRST_POLL_MS = 100;
const DEFAULT_GRACE_MS = 1_000;
const MAX_SEARCH_MS = 60_000;
const RETRY_DELAY_MS = 200;
/** A connection carries 16,384 calls. Further waits poll, so that they never block a worker. */
const MAX_LONG_POLLS = 8_000;
const SHORT_POLL_INTERVAL_MS = 1_000;
const ANY_STATUS: Condition = { until: "change", knownVersion: null };

/** The number of long polls in flight, by the clock that the clients of one process share. */
const longPolls = new WeakMap<object, number>();

const abortCallbacks = new WeakMap<AbortSignal, Set<() => void>>();

/** The waits of one signal share a listener, because Node.js warns about more than ten of them. */
function abortCallbacksOf(signal: AbortSignal): Set<() => void> {
  const known = abortCallbacks.get(signal);
  if (known !== undefined) return known;
  const callbacks = new Set<() => void>();
  signal.addEventListener("abort", () => callbacks.forEach((abort) => abort()), { once: true });
  abortCallbacks.set(signal, callbacks);
  return callbacks;
}

/** Throws `invalid_argument` if a reference is neither an address nor an id. */
export function targetOf(reference: JobReference): JobTarget {
  if (typeof reference === "string") {
    return { address: { ...parseJobReference(reference), raftGroupId: null }, id: null };
  }
  // A job from a list also names itself, and has other fields by design.
  if (!Object.hasOwn(reference ?? {}, "address")) {
    requireKnownFields("the reference to a job", reference, { id: true });
  }
  return { address: null, id: validJobId(reference?.id) };
}

export class JobStatusReader {
  constructor(
    private readonly access: SearchAccess,
    private readonly group: string,
    private readonly target: JobTarget,
  ) {}

  /**
   * Returns the status that the coordinator knows. Unlike the other methods, it does not look for a
   * forgotten job in the history. Rejects with `no_such_job`, as they do.
   */
  read(): Promise<StatusResponse> {
    return this.request(this.target.address, ANY_STATUS, 0, REQUEST_TIMEOUT_MS);
  }

  /** Returns the current status. */
  async status(): Promise<StatusResponse> {
    const lastMs = this.access.clock.monotonicMs() + REQUEST_TIMEOUT_MS;
    return await this.withHistory(await this.read(), lastMs);
  }

  /** Like {@link status}, but it outlasts a failover. */
  awaitStatus(bounds: WaitBounds): Promise<StatusResponse> {
    return this.poll(this.target.address, ANY_STATUS, this.begin(bounds), 0);
  }

  /**
   * Returns the status once the job has ended, or the last status when the time is over. With
   * `result`, it returns at once if the group keeps no results.
   */
  async awaitEnd(until: "end" | "result", bounds: WaitBounds): Promise<StatusResponse> {
    const wait = this.begin(bounds);
    const condition = { until, knownVersion: null };
    let { address } = this.target;
    // The job is identified at once. A repeated poll could otherwise turn to a later job with the
    // same id, or to one at the same address in a topic that was created again. That takes
    // longer, so the first poll for an address waits long enough to answer for a quick job.
    if (!address?.raftGroupId && wait.timeoutMs > 0) {
      const first = await this.poll(address, condition, wait, address ? FIRST_POLL_MS : 0);
      if (hasEnded(first.job.state)) return first;
      address = first.job;
    }
    for (;;) {
      const response = await this.poll(address, condition, wait);
      const isHopeless = until === "result" && !response.keepsResults;
      if (hasEnded(response.job.state) || isHopeless || this.msUntil(wait.endMs) === 0) {
        return response;
      }
      address = response.job;
    }
  }

  /**
   * Yields the status at once and after each change, until the job has ended. It may skip states
   * that pass quickly. Rejects with `deadline_exceeded` when the time is over.
   */
  async *updates(bounds: WaitBounds): AsyncGenerator<WireJobStatus, void, void> {
    const { endMs } = this.begin(bounds);
    const { job } = await this.awaitStatus(bounds);
    yield job;
    const last = yield* this.changesAfter(job, bounds, endMs);
    if (!hasEnded(last.state)) throw timeoutError(last, bounds.timeoutMs);
  }

  /**
   * Yields the changes after a status that the caller has read, until the job has ended or the time
   * is over. Returns the last status.
   */
  async *changesAfter(
    first: WireJobStatus,
    bounds: WaitBounds,
    endMs: number = this.begin(bounds).endMs,
  ): AsyncGenerator<WireJobStatus, WireJobStatus, void> {
    let [seen, shown] = [first, first];
    while (!hasEnded(seen.state) && this.msUntil(endMs) > 0) {
      const condition = { until: "change", knownVersion: seen.version } as const;
      seen = (await this.poll(seen, condition, { ...bounds, endMs })).job;
      // A new coordinator knows no progress until the worker has sent it again.
      const awaitsProgress = seen.state === "running" && shown.state === "running" &&
        seen.attempts === shown.attempts && seen.progress === null;
      if (seen.version !== shown.version && !awaitsProgress) yield shown = seen;
    }
    return seen;
  }

  private begin(bounds: WaitBounds): Wait {
    return { ...bounds, endMs: this.access.clock.monotonicMs() + bounds.timeoutMs };
  }

  private msUntil(timeMs: number): number {
    return Math.max(0, Math.ceil(timeMs - this.access.clock.monotonicMs()));
  }

  /** Sends a long poll, and repeats it after transient errors until the wait is over. */
  private async poll(
    address: PinnedAddress | null,
    condition: Condition,
    { timeoutMs, endMs, signal, graceMs = DEFAULT_GRACE_MS }: Wait,
    longPollMs: number = LONG_POLL_MS,
  ): Promise<StatusResponse> {
    // A timeout of 0 asks for the current status, which may need a new connection.
    const lastMs = endMs + (timeoutMs === 0 ? REQUEST_TIMEOUT_MS : graceMs);
    for (;;) {
      if (signal?.aborted) throw this.abortError(signal);
      try {
        const waitMs = Math.min(longPollMs, this.msUntil(endMs));
        const polled = this.pollOnce(address, condition, waitMs, lastMs, timeoutMs > 0);
        const response = await (signal === undefined ? polled : this.untilAborted(polled, signal));
        if (response.job.state !== "forgotten") return response;
        const found = this.withHistory(response, lastMs, signal);
        return await (signal === undefined ? found : this.untilAborted(found, signal));
      } catch (thrown) {
        const error = toTrilogError(thrown);
        const awaitsGroup = error.code === "no_such_group" && this.target.isStored !== undefined;
        if (signal?.aborted || !(isTransient(error) || awaitsGroup)) throw thrown;
        await sleep(this.access.clock, Math.min(RETRY_DELAY_MS, this.msUntil(endMs)));
        if (this.msUntil(endMs) > 0) continue;
        const message = sentence`Cannot wait for job ${this.label} any longer: ${
          sentenceOf(error)
        }`;
        throw new TrilogError("deadline_exceeded", message, { cause: error });
      }
    }
  }

  /**
   * Replaces the status of a forgotten job with its entry in the history. It stays forgotten if the
   * search has not ended by the monotonic time `lastMs`, because a large history may take any time.
   */
  private async withHistory(
    response: StatusResponse,
    lastMs: number,
    signal?: AbortSignal,
  ): Promise<StatusResponse> {
    const { access, access: { clock }, group } = this;
    if (response.job.state !== "forgotten" || !response.keepsResults) return response;
    const endMs = Math.min(lastMs, clock.monotonicMs() + MAX_SEARCH_MS);
    const isOver = () => this.msUntil(endMs) === 0 || (signal?.aborted ?? false);
    const search = async () => {
      for (; !isOver(); await sleep(clock, RETRY_DELAY_MS)) {
        try {
          return await statusFromHistory(access, group, response.job, isOver);
        } catch (thrown) {
          if (!isOver() && !isTransient(toTrilogError(thrown))) throw thrown;
        }
      }
      return response.job;
    };
    const searching = search();
    const isInTime = await resolvesWithin(
      clock,
      this.msUntil(endMs),
      Promise.allSettled([searching]),
    );
    return isInTime ? { ...response, job: await searching } : response;
  }

  /** If `isStrict`, the poll ends at the monotonic time `lastMs` even while its bytes are moving. */
  private async pollOnce(
    address: PinnedAddress | null,
    condition: Condition,
    waitMs: number,
    lastMs: number,
    isStrict: boolean,
  ): Promise<StatusResponse> {
    const { clock } = this.access;
    const send = (waitMs: number) => {
      const timeoutMs = Math.min(waitMs + REQUEST_TIMEOUT_MS, this.msUntil(lastMs));
      return this.request(address, condition, waitMs, timeoutMs, isStrict ? lastMs : undefined);
    };
    const count = longPolls.get(clock) ?? 0;
    if (count >= MAX_LONG_POLLS && waitMs > 0) {
      await sleep(clock, Math.min(waitMs, SHORT_POLL_INTERVAL_MS));
      return await send(0);
    }
    longPolls.set(clock, count + 1);
    try {
      return await send(waitMs);
    } finally {
      longPolls.set(clock, longPolls.get(clock)! - 1);
    }
  }

  private async request(
    address: PinnedAddress | null,
    condition: Condition,
    waitMs: number,
    timeoutMs: number,
    latestMs?: number,
  ): Promise<StatusResponse> {
    const { access, access: { clock }, group, target: { id, createGroup, isStored } } = this;
    const [waitEndMs, endMs] = [waitMs, timeoutMs].map((ms) => clock.monotonicMs() + ms);
    const remainingWaitMs = () => this.msUntil(waitEndMs);
    const request = {
      group,
      address,
      id: address === null ? id : null,
      ...condition,
      // The request is sent again after a failover, and must then wait only for the remaining time.
      get maxWaitMs() {
        return remainingWaitMs();
      },
    };
    const partition = coordinatorPartitionOf(group);
    const options = () => ({ deadlineMs: this.msUntil(endMs), latestMs });
    const send = () =>
      access.partitionRequest(COORDINATOR_TOPIC, partition, jobStatusMethod, request, options())
        .catch((thrown) => {
          if (isCoordinatorTopicMissing(thrown)) return null;
          if (toTrilogError(thrown).code !== "no_such_group") throw thrown;
          return null;
        });
    const inTime = <T>(promise: Promise<T>) =>
      withTimeout(clock, this.msUntil(endMs), promise, () => {
        const reason = "the cluster has not responded in time";
        return new TrilogError("unavailable", `Cannot find job ${this.label}: ${reason}`);
      });
    let response = await send();
    if (response === null && createGroup !== undefined) {
      if (!await inTime(createGroup())) throw this.missingError(address);
      response = await send();
    }
    if (response !== null) {
      const { job, keepsResults } = response;
      if (job === null) throw this.missingError(address);
      return { job: { ...job, id: job.id ?? id }, keepsResults };
    }
    if (isStored === undefined) throw noSuchWorkGroup(group);
    if (!await inTime(isStored())) throw this.missingError(address);
    if (condition !== ANY_STATUS) throw noSuchWorkGroup(group);
    return { job: unscannedStatus(address!, id), keepsResults: true };
  }

  private missingError(address: PinnedAddress | null): TrilogError {
    const group = groupNoun(this.group);
    const reason = address === null
      ? sentence`${group} knows no job with this id. It was never added, or is no longer remembered`
      : sentence`${group} has no job at this address. It never existed, or its topic was deleted`;
    return new TrilogError("no_such_job", sentence`Cannot find job ${this.label}: ${reason}`);
  }

  private untilAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      const abort = () => reject(this.abortError(signal));
      const callbacks = abortCallbacksOf(signal).add(abort);
      promise.then(resolve, reject).finally(() => callbacks.delete(abort));
    });
  }

  private abortError({ reason }: AbortSignal): TrilogError {
    const message = `Cannot wait for job ${this.label}: the wait was aborted`;
    return new TrilogError("cancelled", message, { cause: reason });
  }

  private get label(): string {
    const { address, id } = this.target;
    return address === null ? visible(id!) : formatJobAddress(address);
  }
}

function isTransient(error: TrilogError): boolean {
  return (error.retryable || error.code === "unavailable") && !isCausedByClosedClient(error);
}

/** Returns the status of a job whose group does not exist yet. */
function unscannedStatus(address: PinnedAddress, id: string | null): WireJobStatus {
  return {
    ...address,
    raftGroupId: address.raftGroupId!,
    id,
    state: "unscanned",
    version: 0,
    attempts: 0,
    value: null,
    error: null,
    progress: null,
    runMs: null,
    successor: null,
    enqueuedAtMs: null,
    readyAtMs: null,
    endedAtMs: null,
    children: null,
  };
}

export function timeoutError(job: WireJobStatus, timeoutMs: number): TrilogError {
  // Retries outlast most waits, so this is often the only error that the caller of a failing job sees.
  const cause = job.error === null ? "" : `. Its last error was: ${printable(job.error.message)}`;
  const reason = `it is still ${job.state} after ${formatDuration(timeoutMs)}. ` +
    `Wait again to get its result${cause}`;
  return new TrilogError(
    "deadline_exceeded",
    `Cannot wait for job ${formatJobAddress(job)} any longer: ${reason}`,
  );
}
