/** This module implements the HTTP routes with which workers lease jobs and report outcomes. */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { reportedErrorOf } from "../client/job_errors.ts";
import { formatJobAddress } from "../client/job_address.ts";
import {
  type Delivery,
  ID_HEADER,
  type JobError,
  type Outcome,
  type WorkJob,
} from "../protocol/mod.ts";
import { batchResponse, type ItemResult, singleResponse } from "./batches.ts";
import { MAX_BATCH } from "./declaration.ts";
import { MAX_WAIT_SECONDS, type WORKER_ROUTES } from "./declarations/workers.ts";
import type { Exchange, Handlers, Queue } from "./exchange.ts";
import { LongPoll } from "./long_poll.ts";
import { type HttpResponse, type JsonFields, success } from "./message.ts";
import { messageFields, recordFields } from "./message_fields.ts";
import { optionalMs } from "./schema.ts";
import { formatJobName, parseJobName, sendWorkRequest } from "./work_requests.ts";

interface OutcomeDetails {
  readonly pause_seconds?: number;
  readonly error?: string | { readonly message: string; readonly stack?: string | null };
}

/** A request about one job or a batch. */
interface JobsInput extends OutcomeDetails {
  readonly job?: string;
  readonly jobs?: readonly (string | OutcomeDetails & { readonly job: string })[];
}

interface Item extends OutcomeDetails {
  readonly job: string;
  readonly worker: string;
  readonly delivery: Delivery;
}

export function workHandlers(queue: Queue): Handlers<typeof WORKER_ROUTES> {
  const outcomeHandler = (outcome: Outcome) => (exchange: Exchange, input: JobsInput) =>
    reportOutcomes(queue, exchange, input, outcome);
  return {
    async "POST /topics/{topic}/groups/{group}/take"(exchange, { max, wait_seconds }) {
      const poll = new LongPoll(queue, exchange);
      const response = await poll.take(Math.min(MAX_BATCH, max), longPollMs(wait_seconds));
      return success({
        jobs: response.jobs.map((job) => fieldsOf(job, poll.worker)),
        lease_seconds: response.leaseMs / 1_000,
        timeout_seconds: response.timeoutMs / 1_000,
      });
    },
    "POST /topics/{topic}/groups/{group}/renew": (exchange, input) => renew(queue, exchange, input),
    "POST /topics/{topic}/groups/{group}/done": outcomeHandler("done"),
    "POST /topics/{topic}/groups/{group}/retry": outcomeHandler("retry"),
    "POST /topics/{topic}/groups/{group}/release": outcomeHandler("release"),
    "POST /topics/{topic}/groups/{group}/reject": outcomeHandler("reject"),
  };
}

/** Returns the time for which a request waits for a job. */
export function longPollMs(waitSeconds: number): number {
  return Math.min(MAX_WAIT_SECONDS, waitSeconds) * 1_000;
}

async function reportOutcomes(
  queue: Queue,
  exchange: Exchange,
  input: JobsInput,
  outcome: Outcome,
): Promise<HttpResponse> {
  const items = itemsOf(input);
  const results = await perWorker(items, async (worker, own) => {
    const results = own.map(({ delivery, pause_seconds, error }) => {
      const delayMs = optionalMs(pause_seconds) ?? null;
      return { ...delivery, outcome, delayMs, error: errorOf(error) };
    });
    await sendWorkRequest(queue, exchange, { worker, results });
    return () => ({});
  });
  return responseTo(input, items, results);
}

async function renew(queue: Queue, exchange: Exchange, input: JobsInput): Promise<HttpResponse> {
  const items = itemsOf(input);
  const leasesMs: number[] = [];
  const results = await perWorker(items, async (worker, own) => {
    const leased = own.map(({ delivery }) => delivery);
    const { lost, leaseMs } = await sendWorkRequest(queue, exchange, { worker, leased });
    leasesMs.push(leaseMs);
    const lostNames = new Set(lost.map((delivery) => formatJobName(worker, delivery)));
    return ({ delivery }) => lostNames.has(formatJobName(worker, delivery)) ? lostError() : {};
  });
  const lease = leasesMs.length === 0 ? {} : { lease_seconds: Math.min(...leasesMs) / 1_000 };
  return responseTo(input, items, results, lease);
}

function itemsOf({ job, jobs, pause_seconds, error }: JobsInput): Item[] {
  const defaults = { pause_seconds, error } as OutcomeDetails;
  return (jobs ?? [job!]).map((item) => {
    const fields = typeof item === "string" ? { job: item } : item;
    return { ...defaults, ...fields, ...parseJobName(fields.job) };
  });
}

/**
 * Sends one request for the items of each worker, because the jobs of a batch may come from several
 * polls. `send` returns a function that gives the result of each of those items.
 */
async function perWorker(
  items: readonly Item[],
  send: (worker: string, own: readonly Item[]) => Promise<(item: Item) => ItemResult>,
): Promise<ItemResult[]> {
  const requests = new Map<string, Promise<(item: Item) => ItemResult>>();
  for (const [worker, own] of Map.groupBy(items, ({ worker }) => worker)) {
    // Only the first mention of a job counts.
    const unique = own.filter(({ job }, at) => own.findIndex((item) => item.job === job) === at);
    requests.set(worker, send(worker, unique));
  }
  return await Promise.all(
    items.map((item) => requests.get(item.worker)!.then((result) => result(item), toTrilogError)),
  );
}

function responseTo(
  { jobs }: JobsInput,
  items: readonly Item[],
  results: readonly ItemResult[],
  common: JsonFields = {},
): HttpResponse {
  if (jobs === undefined) return singleResponse(results[0], common);
  return batchResponse(results, items.map(({ job }) => ({ job })), common);
}

function errorOf(error: OutcomeDetails["error"]): JobError | null {
  if (error === undefined) return null;
  const { message, stack } = typeof error === "string" ? { message: error, stack: null } : error;
  return reportedErrorOf({ message: message || "The worker gave no reason", stack });
}

function lostError(): TrilogError {
  const reason = "the lease has expired, or the job has timed out or was cancelled. Stop " +
    "working on it, because another worker may have the job";
  return new TrilogError("fenced", `Cannot renew the lease of the job: ${reason}`);
}

function fieldsOf(job: WorkJob, worker: string): JsonFields {
  const id = job.headers.find(({ key }) => key === ID_HEADER)?.value ?? null;
  return {
    job: formatJobName(worker, job),
    address: formatJobAddress(job),
    id: id === null ? null : messageFields(id).message,
    partition: job.partition,
    attempt: job.attempt,
    ...recordFields(job),
  };
}
