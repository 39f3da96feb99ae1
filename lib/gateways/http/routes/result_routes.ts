/** This module implements the HTTP routes that return the status of a job, and stored results. */

import { serializeJson } from "../../../base/encoding/json_text.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { isTemporary, toTrilogError } from "../../../base/errors.ts";
import { every } from "../../../base/async/periodic.ts";
import { resolvesWithin } from "../../../base/async/retry.ts";
import { JobGroup } from "../../../client/jobs/job_group.ts";
import {
  JobStatusReader,
  type StatusResponse,
  type WaitBounds,
} from "../../../client/jobs/job_status_reader.ts";
import { hasEnded, type Percentiles, type WireJobStatus } from "../../../protocol/mod.ts";
import { callerClient } from "./caller_client.ts";
import type { RESULT_ROUTES } from "../declarations/results.ts";
import { EVENT_STREAM_HEADERS as HEADERS } from "./event_stream.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { resultFields, statusFields } from "./job_fields.ts";
import { failureEvent, type HttpResponse, success } from "../message.ts";
import { longPollMs } from "./work_routes.ts";
import { pinnedTargetOf } from "./pinned_jobs.ts";

interface OneJob {
  readonly group: string;
  readonly address?: string;
  readonly id?: string;
}

/** The interval at which a waiting request checks its permission, and whether the server stops. */
const CHECK_MS = 500;
/** A caller gets the status rather than an error, even if a failover delays it this long. */
const GRACE_MS = 5_000;
const RETRY_FIELD = "retry: 1000\n\n";
/** The id of the last event. A browser reconnects after any end of a stream, until it gets 204. */
const LAST_EVENT_ID = "ended";

export function resultHandlers(client: ApiClient): Handlers<typeof RESULT_ROUTES> {
  const jobsOf = (exchange: Exchange, group: string) =>
    new JobGroup(callerClient(client, exchange), group);
  return {
    async "GET /groups/{group}/job"(exchange, input) {
      const { job, keepsResults } = await awaitEnd(
        client,
        exchange,
        input,
        longPollMs(input.wait_seconds),
      );
      return success({ job: statusFields(job), keeps_results: keepsResults, version: job.version });
    },
    "GET /groups/{group}/job/stream": (exchange, input) => openStream(client, exchange, input),
    async "GET /groups/{group}/results"(exchange, { group, ...options }) {
      const { results, next } = await jobsOf(exchange, group).listedResults(options);
      return success({ results: results.map(resultFields), next });
    },
    async "GET /groups/{group}/statistics"(exchange, { group }) {
      const statistics = await jobsOf(exchange, group).statistics();
      const secondsOf = (ageMs: number | null) => ageMs === null ? null : ageMs / 1_000;
      return success({
        waiting_seconds: percentileFields(statistics.waitingMs),
        running_seconds: percentileFields(statistics.runningMs),
        results: statistics.results,
        result_bytes: statistics.resultBytes,
        oldest_result_age_seconds: secondsOf(statistics.oldestResultAgeMs),
        evicted_results: statistics.evictedResults,
        last_eviction_age_seconds: secondsOf(statistics.lastEvictionAgeMs),
      });
    },
  };
}

function percentileFields(percentiles: Percentiles | null) {
  if (percentiles === null) return null;
  const { samples, p50, p95, p99 } = percentiles;
  return { samples, p50: p50 / 1_000, p95: p95 / 1_000, p99: p99 / 1_000 };
}

function readerOf(client: ApiClient, exchange: Exchange, { group, address, id }: OneJob) {
  return new JobStatusReader(
    callerClient(client, exchange),
    group,
    pinnedTargetOf(exchange, address, id),
  );
}

async function awaitEnd(
  client: ApiClient,
  exchange: Exchange,
  input: OneJob & { readonly known_version?: number },
  timeoutMs: number,
): Promise<StatusResponse> {
  const reader = readerOf(client, exchange, input);
  if (timeoutMs === 0) return await reader.status();
  // A server that is stopping gives its requests only two seconds.
  const stopping = new AbortController();
  const timer = every(client.clock, CHECK_MS, () => {
    if (exchange.isServerStopping()) stopping.abort();
  });
  try {
    const signal = AbortSignal.any([exchange.signal(), stopping.signal]);
    const bounds = { timeoutMs, signal, graceMs: GRACE_MS };
    const response = input.known_version === undefined
      ? await reader.awaitEnd("end", bounds)
      : await awaitChange(reader, input.known_version, bounds);
    exchange.reauthorize();
    return response;
  } catch (thrown) {
    if (!stopping.signal.aborted) throw thrown;
    exchange.reauthorize();
    return await reader.status();
  } finally {
    timer.cancel();
  }
}

async function awaitChange(
  reader: JobStatusReader,
  knownVersion: number,
  bounds: WaitBounds,
): Promise<StatusResponse> {
  const first = await reader.status();
  if (first.job.version !== knownVersion) return first;
  return { ...first, job: (await reader.changesAfter(first.job, bounds).next()).value };
}

/** Reads the first status before the response begins, so that a refusal gets its own status code. */
async function openStream(
  client: ApiClient,
  exchange: Exchange,
  input: OneJob,
): Promise<HttpResponse> {
  const lastEventId = String(exchange.headers["last-event-id"] ?? "");
  if (lastEventId === LAST_EVENT_ID) return { status: 204, headers: {}, body: "" };
  try {
    const { job } = await readerOf(client, exchange, input).status();
    const body = RETRY_FIELD + eventOf(job);
    if (hasEnded(job.state)) return { status: 200, headers: HEADERS, body };
    return { status: 200, headers: HEADERS, body, parts: events(client, exchange, input, job) };
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (lastEventId === "" || !isTemporary(error)) throw error;
    // A browser never reconnects after a status other than 200.
    return { status: 200, headers: HEADERS, body: RETRY_FIELD + failureEvent(error) };
  }
}

async function* events(
  client: ApiClient,
  exchange: Exchange,
  input: OneJob,
  first: WireJobStatus,
): AsyncGenerator<string, void, void> {
  const ended = new AbortController();
  const signal = AbortSignal.any([exchange.signal(), ended.signal]);
  const reader = readerOf(client, { ...exchange, remainingMs: () => Infinity }, input);
  const changes = reader.changesAfter(first, { timeoutMs: Infinity, signal });
  try {
    for await (const job of withPauses(client.clock, changes, 2 * CHECK_MS)) {
      if (signal.aborted) return;
      yield job === null ? "" : eventOf(job);
    }
  } catch (thrown) {
    yield failureEvent(toTrilogError(thrown));
  } finally {
    ended.abort();
  }
}

/**
 * Yields the items, and null whenever none has arrived for `intervalMs`. It does not race the same
 * promise repeatedly, because each race would stay in memory until that promise settles.
 */
async function* withPauses<Item>(
  clock: Clock,
  items: AsyncIterator<Item>,
  intervalMs: number,
): AsyncGenerator<Item | null, void, void> {
  for (;;) {
    let [isSettled, wake] = [false, () => {}];
    const next = items.next();
    const onSettled = () => {
      isSettled = true;
      wake();
    };
    next.then(onSettled, onSettled);
    while (!isSettled) {
      const woken = new Promise<void>((resolve) => wake = resolve);
      if (!await resolvesWithin(clock, intervalMs, woken)) yield null;
    }
    const { done, value } = await next;
    if (done) return;
    yield value;
  }
}

function eventOf(job: WireJobStatus): string {
  const id = hasEnded(job.state) ? LAST_EVENT_ID : job.version;
  return `data: ${serializeJson(statusFields(job))}\nid: ${id}\n\n`;
}
