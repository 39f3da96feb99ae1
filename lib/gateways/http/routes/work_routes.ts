/** This module implements the HTTP routes with which workers lease jobs and report outcomes. */

import { batched } from "../../../base/collections/batched.ts";
import { isErrorCode, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { idempotencyKeyOf } from "../../../protocol/jobs/idempotency_key.ts";
import { reportedErrorOf } from "../../../client/workers/job_errors.ts";
import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import {
  bytesOfAllSent,
  childHeaderIn,
  type Delivery,
  exceededLimitOf,
  exceededSendLimit,
  ID_HEADER,
  isKeyOnlyHeader,
  type JobError,
  MAX_PROGRESS_BYTES,
  MAX_RESULT_BYTES,
  type Outcome,
  PARENT_HEADER,
  type SentMessage,
  type VersionedJob,
  type WorkJob,
} from "../../../protocol/mod.ts";
import { batchResponse, type ItemResult, singleResponse } from "./batches.ts";
import { MAX_BATCH } from "../schema/declaration.ts";
import { MAX_WAIT_SECONDS, type WORKER_ROUTES } from "../declarations/workers.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { IdentifiedPoll } from "./identified_poll.ts";
import { embedded } from "./job_fields.ts";
import { LongPoll } from "./long_poll.ts";
import { type HttpResponse, type JsonFields, knowsLargeValues, success } from "../message.ts";
import { messageFields, recordFields } from "./message_fields.ts";
import { optionalMs } from "../schema/schema.ts";
import { type GivenMessage, parentFields, sentMessageOf } from "./step_fields.ts";
import { TakenGroups } from "./taken_groups.ts";
import { claimDeaths, formatJobName, parseJobName, sendWorkRequest } from "./work_requests.ts";

interface OutcomeDetails {
  readonly pause_seconds?: number;
  readonly run_seconds?: number;
  readonly abandoned?: boolean;
  readonly steps_ended?: boolean;
  readonly awaits_repair?: boolean;
  readonly mismatch?: boolean;
  readonly error?: string | { readonly message: string; readonly stack?: string | null };
  /** These two are JSON texts. */
  readonly result?: string;
  readonly progress?: string;
  readonly messages?: readonly GivenMessage[];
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

export function workHandlers(client: ApiClient): Handlers<typeof WORKER_ROUTES> {
  const outcomeHandler = (outcome: Outcome) => (exchange: Exchange, input: JobsInput) =>
    reportOutcomes(client, exchange, input, outcome);
  const groups = new TakenGroups(client);
  return {
    async "POST /topics/{topic}/groups/{group}/take"(exchange, input) {
      const { group, max, wait_seconds, immediate = null, worker_name } = input;
      const { worker, sequence, held } = input;
      const identity = worker === undefined ? null : { worker, sequence: sequence!, held };
      const poll = identity === null
        ? new LongPoll(client, exchange, immediate, worker_name)
        : new IdentifiedPoll(client, exchange, identity, immediate, worker_name);
      const response = await groups.poll(
        exchange,
        input,
        () => poll.take(Math.min(MAX_BATCH, max), longPollMs(wait_seconds)),
      );
      const retries = response.retries!;
      const deaths = response.hasUnseenDeaths ? await claimDeaths(client, exchange) : [];
      return success({
        jobs: response.jobs.map((job) => fieldsOf(job, poll.worker, group, retries)),
        ...deaths.length > 0 && {
          deaths: deaths.map(({ job, message }) => ({
            job: fieldsOf(job, poll.worker, group, retries),
            error: message,
          })),
        },
        lease_seconds: response.leaseMs / 1_000,
        timeout_seconds: response.timeoutMs / 1_000,
        keeps_results: response.keepsResults,
        ...response.log !== null && { keeps_logs: true },
        ...response.storesLargeValues && knowsLargeValues(exchange) &&
          { stores_large_values: true },
        ...response.guardsLibraryEntries && { guards_library_entries: true },
        ...response.highestSequence > 0 && { repeated: true },
        ...response.listAbove > 0 && { list_above: Math.floor(response.listAbove / 2) },
        ...immediate !== null && { may_prefetch: response.mayPrefetch },
        ...immediate !== null && response.isFair && { fair: true },
        ...response.warning !== null && { warning: response.warning },
        ...response.jobs.some(({ steps }) => steps !== null) && { retries },
      });
    },
    "POST /topics/{topic}/groups/{group}/renew": (exchange, input) =>
      renew(client, exchange, input),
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
  client: ApiClient,
  exchange: Exchange,
  input: JobsInput,
  outcome: Outcome,
): Promise<HttpResponse> {
  const items = itemsOf(input);
  const deaths = new Map<string, JsonFields>();
  const results = await perWorker(items, async (worker, own) => {
    const ignored = new Set<string>();
    const refusals = new Map<string, TrilogError>();
    for (const items of withinFrames(own.map((item) => withSentMessages(client, item)))) {
      const results = items.map((item) => {
        const { delivery, pause_seconds, error, result, sent: messages } = item;
        const runMs = optionalMs(item.run_seconds) ?? null;
        const delayMs = optionalMs(pause_seconds) ?? null;
        // A value beyond the limit only has to be recognised as such.
        const value = result?.slice(0, MAX_RESULT_BYTES + 1).toWellFormed() ?? null;
        const completion = (value ?? messages ?? runMs) === null
          ? null
          : { value, runMs, messages };
        return {
          ...delivery,
          outcome,
          delayMs,
          error: outcome === "release" && !item.mismatch ? null : errorOf(error),
          isAbandoned: item.abandoned ?? false,
          completion,
          stepsEnded: item.steps_ended ?? false,
          awaitsRepair: item.awaits_repair ?? false,
          isMismatch: item.mismatch ?? false,
        };
      });
      const response = await sendWorkRequest(client, exchange, { worker, results });
      for (const delivery of response.lost) ignored.add(formatJobName(worker, delivery));
      for (const { sharePartition, offset, attempt } of response.dead ?? []) {
        const dead = items.filter(({ delivery }) =>
          delivery.sharePartition === sharePartition && delivery.offset === offset
        );
        for (const { job } of dead) deaths.set(job, { dead_after_attempt: attempt });
      }
      for (const { code, message, ...delivery } of response.refused ?? []) {
        const error = new TrilogError(isErrorCode(code) ? code : "invalid_argument", message);
        refusals.set(formatJobName(worker, delivery), error);
      }
    }
    return ({ job, delivery, result }) => {
      const name = formatJobName(worker, delivery);
      const refusal = refusals.get(name);
      if (refusal !== undefined) return refusal;
      const reason = deaths.has(job) && result !== undefined &&
        exceededLimitOf(result, MAX_RESULT_BYTES);
      if (!reason) return ignored.has(name) && !deaths.has(job) ? lostError("finish the job") : {};
      const message = `Cannot store the result of the job, which is now dead: ${reason}`;
      return new TrilogError("value_too_large", message);
    };
  });
  if (input.jobs === undefined) return singleResponse(results[0], deaths.get(items[0].job));
  return batchResponse(results, items.map(({ job }) => ({ job, ...deaths.get(job) })));
}

type EncodedItem = Item & { readonly sent: readonly SentMessage[] | null };

/** Throws if the messages of an item are invalid or exceed their limit. */
function withSentMessages({ clock }: ApiClient, item: Item): EncodedItem {
  if (!item.messages?.length) return { ...item, sent: null };
  const sent = item.messages.map((message) => sentMessageOf(message, clock.wallMs()));
  const exceeded = exceededSendLimit(sent.length, bytesOfAllSent(sent));
  if (exceeded === null) return { ...item, sent };
  throw new TrilogError("message_too_large", `Cannot send the messages of the job: ${exceeded}`);
}

/** Divides items into lists whose results and messages fit into one request to the coordinator. */
function withinFrames(items: readonly EncodedItem[]): Iterable<EncodedItem[]> {
  return batched(
    items,
    ({ result = "", sent }) =>
      3 * Math.min(result.length, MAX_RESULT_BYTES) + 8 * bytesOfAllSent(sent),
    512 * 1024,
  );
}

async function renew(
  client: ApiClient,
  exchange: Exchange,
  input: JobsInput,
): Promise<HttpResponse> {
  const items = itemsOf(input);
  for (const { progress = "" } of items) {
    const reason = exceededLimitOf(progress, MAX_PROGRESS_BYTES);
    if (reason !== null) {
      throw new TrilogError("value_too_large", `Cannot report progress: ${reason}`);
    }
  }
  const leasesMs: number[] = [];
  const results = await perWorker(items, async (worker, own) => {
    const leased = own.map(({ delivery }) => delivery);
    const reported = own.flatMap(({ delivery, progress: value }) =>
      value === undefined ? [] : [{ ...delivery, value }]
    );
    const progress = reported.length === 0 ? null : reported;
    const response = await sendWorkRequest(client, exchange, { worker, leased, progress });
    leasesMs.push(response.leaseMs);
    const [lost, cancelling] = [response.lost, response.cancelling ?? []]
      .map((list) => new Set(list.map((delivery) => formatJobName(worker, delivery))));
    const knowsCancelling = exchange.headers["trilog-knows-cancelling"] === "true";
    return ({ delivery }) => {
      const name = formatJobName(worker, delivery);
      if (cancelling.has(name) && (knowsCancelling || !lost.has(name))) return { cancelling: true };
      return lost.has(name) ? lostError("renew the lease of the job") : {};
    };
  });
  const lease = leasesMs.length === 0 ? {} : { lease_seconds: Math.min(...leasesMs) / 1_000 };
  if (input.jobs === undefined) return singleResponse(results[0], lease);
  return batchResponse(results, items.map(({ job }) => ({ job })), lease);
}

function itemsOf(input: JobsInput): Item[] {
  const { job, jobs, pause_seconds, run_seconds, abandoned, error, result, progress } = input;
  const { messages, steps_ended, awaits_repair, mismatch } = input;
  const defaults = {
    ...{ pause_seconds, run_seconds, abandoned, error, result, progress },
    ...{ messages, steps_ended, awaits_repair, mismatch },
  } as OutcomeDetails;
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

function errorOf(error: OutcomeDetails["error"]): JobError | null {
  if (error === undefined) return null;
  const { message, stack } = typeof error === "string" ? { message: error, stack: null } : error;
  return reportedErrorOf({ message: message || "The worker gave no reason", stack });
}

function lostError(action: string): TrilogError {
  const reason = "the lease has expired, or the job has timed out or was cancelled. Stop " +
    "working on it, because another worker may have the job";
  return new TrilogError("fenced", `Cannot ${action}: ${reason}`);
}

function fieldsOf(job: WorkJob, worker: string, group: string, retries: number): JsonFields {
  const id = job.headers.find(({ key }) => key === ID_HEADER)?.value ?? null;
  const child = job.steps === null ? null : childHeaderIn(job.headers, group);
  // A worker that copied the link into a new job would give that job this one's idempotency key.
  const headers = job.headers
    .filter((header) => child === null ? !isKeyOnlyHeader(header) : header.key !== PARENT_HEADER);
  return {
    job: formatJobName(worker, job),
    address: formatJobAddress(job),
    id: id === null ? null : messageFields(id).message,
    partition: job.partition,
    attempt: job.attempt,
    last_attempt: job.attempt > retries,
    idempotency_key: job.versioned?.idempotencyKey ?? idempotencyKeyOf(group, job),
    ...recordFields({ ...job, headers }),
    ...job.steps !== null && { steps: embedded(job.steps) },
    ...job.largeValues && { large_values: job.largeValues },
    ...job.isInWait && { in_wait: true },
    ...job.interruptedAfter !== null && { interrupted_after: job.interruptedAfter },
    ...child && { parent: parentFields(child.link.parent) },
    ...job.versioned && { versioned: versionedFields(job.versioned) },
  };
}

function versionedFields({ version, needsVersion, restarts, openWaits }: VersionedJob): JsonFields {
  return { version, needs_version: needsVersion, restarts, open_waits: openWaits };
}
