/**
 * This module implements the HTTP routes of work groups, which lease jobs and report their
 * outcomes. Each leased job gets a name that identifies the worker, the message and this delivery
 * of the message. The client sends that name back, so these routes keep no state and any manager
 * can serve them.
 */

import { TrilogError } from "../../base/errors.ts";
import { delegatedPartitions } from "../access/delegation.ts";
import { callCoordinatorPartition, coordinatorPartitionOf } from "../client/coordinators.ts";
import {
  type Delivery,
  type Outcome,
  UNCHANGED_SETTINGS,
  type WorkJob,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../protocol/mod.ts";
import { recordFields } from "../registrations/consumer_routes.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";
import { type HttpResponse, type JsonFields, success } from "./message.ts";
import { invalidParameter } from "./parameters.ts";

/** The maximum number of jobs per request. */
const MAX_JOBS = 100;
const MAX_RESPONSE_BYTES = 1024 * 1024;
/** The time that is reserved for sending the response after a long poll. */
const MARGIN_MS = 1_000;
/** The minimum long-poll time, which lets the coordinator read jobs that already exist. */
const MIN_WAIT_MS = 500;

type WorkFields = Pick<
  WorkRequest,
  "worker" | "results" | "sequence" | "maxJobs" | "held" | "maxWaitMs"
>;

export function workHandlers(queue: Queue) {
  const outcomeHandler = (outcome: Outcome) => (exchange: Exchange) =>
    reportOutcome(queue, exchange, outcome);
  return {
    "POST /topics/{topic}/groups/{group}/take": (exchange: Exchange) => leaseJobs(queue, exchange),
    "POST /topics/{topic}/groups/{group}/renew": (exchange: Exchange) => renew(queue, exchange),
    "POST /topics/{topic}/groups/{group}/done": outcomeHandler("done"),
    "POST /topics/{topic}/groups/{group}/retry": outcomeHandler("retry"),
    "POST /topics/{topic}/groups/{group}/release": outcomeHandler("release"),
    "POST /topics/{topic}/groups/{group}/reject": outcomeHandler("reject"),
  };
}

async function leaseJobs(queue: Queue, exchange: Exchange): Promise<HttpResponse> {
  const { parameters, remainingMs } = exchange;
  const maxJobs = Math.min(MAX_JOBS, parameters.optionalWhole("max") ?? 1);
  const waitMs = Math.max(MIN_WAIT_MS, (parameters.optionalWhole("wait_seconds") ?? 0) * 1_000);
  const maxWaitMs = Math.max(0, Math.min(waitMs, remainingMs() - MARGIN_MS));
  // Each request acts as a separate worker, whose lease expires on its own.
  const worker = queue.newRequestId();
  const request = { worker, results: [], sequence: 1, maxJobs, held: null, maxWaitMs };
  const { jobs, leaseMs } = await sendWorkRequest(queue, exchange, request);
  try {
    exchange.reauthorize();
  } catch (thrown) {
    // If the release fails, the jobs return when their lease expires.
    if (jobs.length > 0) await release(queue, exchange, worker, jobs).catch(() => {});
    throw thrown;
  }
  return success({
    jobs: jobs.map((job) => fieldsOf(job, worker)),
    lease_seconds: leaseMs / 1_000,
  });
}

/**
 * Releases jobs that a client is no longer allowed to receive. The server does that with its own
 * permissions.
 */
function release(queue: Queue, exchange: Exchange, worker: string, jobs: readonly WorkJob[]) {
  const results = jobs.map(({ sharePartition, offset, delivery }) => {
    return {
      sharePartition,
      offset,
      delivery,
      outcome: "release",
      delayMs: null,
      error: null,
    } as const;
  });
  const work = { worker, results, sequence: 0, maxJobs: 0, held: [], maxWaitMs: 0 };
  return sendWorkRequest(queue, { ...exchange, principal: { kind: "client" } }, work);
}

async function reportOutcome(
  queue: Queue,
  exchange: Exchange,
  outcome: Outcome,
): Promise<HttpResponse> {
  const { worker, ...delivery } = parseJobName(exchange);
  const seconds = exchange.parameters.optionalWhole("pause_seconds");
  const delayMs = seconds === null ? null : seconds * 1_000;
  const results = [{ ...delivery, outcome, delayMs, error: null }];
  // The request lists no running jobs, which makes the worker leave the group after its last job.
  await sendWorkRequest(queue, exchange, {
    worker,
    results,
    sequence: 0,
    maxJobs: 0,
    held: [],
    maxWaitMs: 0,
  });
  return success({});
}

async function renew(queue: Queue, exchange: Exchange): Promise<HttpResponse> {
  const { worker, ...delivery } = parseJobName(exchange);
  const request = { worker, results: [], sequence: 0, maxJobs: 0, held: [delivery], maxWaitMs: 0 };
  const { lost, leaseMs } = await sendWorkRequest(queue, exchange, request);
  if (lost.length === 0) return success({ lease_seconds: leaseMs / 1_000 });
  const reason = "the lease has expired, and another worker may have the job";
  throw new TrilogError("fenced", `Cannot renew the lease of the job: ${reason}`);
}

function sendWorkRequest(
  queue: Queue,
  exchange: Exchange,
  work: WorkFields,
): Promise<WorkResponse> {
  const group = exchange.parameters.text("group");
  const topics = [topicOf(exchange)];
  const request = {
    ...work,
    group,
    client: "http",
    topics,
    partitionRefs: null,
    immediate: null,
    fromEnd: false,
    settings: UNCHANGED_SETTINGS,
    maxBytes: MAX_RESPONSE_BYTES,
  };
  const bounds = { deadlineMs: exchange.remainingMs(), signal: exchange.signal };
  const partitions = delegatedPartitions(queue, exchange.principal, exchange.from);
  const access = { ...partitions, managers: queue.managers };
  return callCoordinatorPartition(
    access,
    coordinatorPartitionOf(group),
    workMethod,
    request,
    bounds,
    topics,
  );
}

function fieldsOf(job: WorkJob, worker: string): JsonFields {
  const { sharePartition, offset, delivery, partition, attempt } = job;
  const name = [worker, sharePartition, offset, delivery].join(".");
  return { job: name, partition, attempt, ...recordFields(job) };
}

/** Parses the `job` parameter into a worker id and a delivery. */
function parseJobName({ parameters }: Exchange): Delivery & { readonly worker: string } {
  const [, worker, ...numbers] = /^([!-~]{1,200})\.(\d{1,15})\.(\d{1,15})\.(\d{1,15})$/
    .exec(parameters.text("job")) ?? [];
  if (worker === undefined) {
    throw invalidParameter("job", "it must be the job field of a response from take");
  }
  const [sharePartition, offset, delivery] = numbers.map(Number);
  return { worker, sharePartition, offset, delivery };
}
