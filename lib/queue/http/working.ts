/**
 * Routes of work groups: take jobs, and say what became of each. A job's name holds all that is needed
 * for that, so these routes keep nothing, and any manager serves any of them.
 */

import { TrilogError } from "../../base/errors.ts";
import { delegatedPartitions } from "../access/delegation.ts";
import { askHome, homeOf } from "../client/homes.ts";
import {
  type Delivery,
  type Outcome,
  UNCHANGED_SETTINGS,
  type WorkAnswer,
  type WorkJob,
  workMethod,
  type WorkRequest,
} from "../protocol/mod.ts";
import { recordFields } from "./consuming.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";
import { type HttpAnswer, type JsonFields, success } from "./message.ts";
import { invalidParameter } from "./parameters.ts";

/** Jobs that one request may take. */
const MOST_JOBS = 100;
const ROOM_BYTES = 1024 * 1024;
/** Time that is left for the way back when an answer was held back. */
const MARGIN_MS = 1_000;
/** Time for the group's home to read jobs that are there already. */
const LEAST_WAIT_MS = 500;

type Work = Pick<WorkRequest, "worker" | "results" | "turn" | "room" | "held" | "maxWaitMs">;

export function workHandlers(queue: Queue) {
  const ending = (outcome: Outcome) => (exchange: Exchange) => end(queue, exchange, outcome);
  return {
    "POST /topics/{topic}/groups/{group}/take": (exchange: Exchange) => take(queue, exchange),
    "POST /topics/{topic}/groups/{group}/renew": (exchange: Exchange) => renew(queue, exchange),
    "POST /topics/{topic}/groups/{group}/done": ending("done"),
    "POST /topics/{topic}/groups/{group}/retry": ending("retry"),
    "POST /topics/{topic}/groups/{group}/release": ending("release"),
    "POST /topics/{topic}/groups/{group}/reject": ending("reject"),
  };
}

async function take(queue: Queue, exchange: Exchange): Promise<HttpAnswer> {
  const { parameters, leftMs } = exchange;
  const room = Math.min(MOST_JOBS, parameters.optionalWhole("max") ?? 1);
  const waitMs = Math.max(LEAST_WAIT_MS, (parameters.optionalWhole("wait_seconds") ?? 0) * 1_000);
  const maxWaitMs = Math.max(0, Math.min(waitMs, leftMs() - MARGIN_MS));
  // Each call is a worker of its own, whose lease ends by itself.
  const worker = queue.newRequestId();
  const request = { worker, results: [], turn: 1, room, held: null, maxWaitMs };
  const { jobs, leaseMs } = await ask(queue, exchange, request);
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

/** Returns jobs that a client may not have any more. The server does that with its own permissions. */
function release(queue: Queue, exchange: Exchange, worker: string, jobs: readonly WorkJob[]) {
  const results = jobs.map(({ lane, offset, delivery }) => {
    return { lane, offset, delivery, outcome: "release", pauseMs: null } as const;
  });
  const work = { worker, results, turn: 0, room: 0, held: [], maxWaitMs: 0 };
  return ask(queue, { ...exchange, principal: { kind: "client" } }, work);
}

async function end(queue: Queue, exchange: Exchange, outcome: Outcome): Promise<HttpAnswer> {
  const { worker, ...delivery } = namedJob(exchange);
  const seconds = exchange.parameters.optionalWhole("pause_seconds");
  const pauseMs = seconds === null ? null : seconds * 1_000;
  const results = [{ ...delivery, outcome, pauseMs }];
  // With its last job the worker is gone.
  await ask(queue, exchange, { worker, results, turn: 0, room: 0, held: [], maxWaitMs: 0 });
  return success({});
}

async function renew(queue: Queue, exchange: Exchange): Promise<HttpAnswer> {
  const { worker, ...delivery } = namedJob(exchange);
  const request = { worker, results: [], turn: 0, room: 0, held: [delivery], maxWaitMs: 0 };
  const { lost, leaseMs } = await ask(queue, exchange, request);
  if (lost.length === 0) return success({ lease_seconds: leaseMs / 1_000 });
  const state = "its lease was over, and another worker may have it";
  throw new TrilogError("fenced", `Cannot renew the lease of job: ${state}`);
}

function ask(queue: Queue, exchange: Exchange, work: Work): Promise<WorkAnswer> {
  const group = exchange.parameters.text("group");
  const topics = [topicOf(exchange)];
  const request = {
    ...work,
    group,
    client: "http",
    topics,
    places: null,
    fromEnd: false,
    settings: UNCHANGED_SETTINGS,
    roomBytes: ROOM_BYTES,
  };
  const bounds = { deadlineMs: exchange.leftMs(), signal: exchange.signal };
  const partitions = delegatedPartitions(queue, exchange.principal, exchange.from);
  const homes = { ...partitions, managers: queue.managers };
  return askHome(homes, homeOf(group), workMethod, request, bounds, topics);
}

function fieldsOf(job: WorkJob, worker: string): JsonFields {
  const { lane, offset, delivery, partition, attempt } = job;
  const name = [worker, lane, offset, delivery].join(".");
  return { job: name, partition, attempt, ...recordFields(job) };
}

/** One delivery of a job, as a client names it. */
function namedJob({ parameters }: Exchange): Delivery & { readonly worker: string } {
  const [, worker, ...numbers] = /^([!-~]{1,200})\.(\d{1,15})\.(\d{1,15})\.(\d{1,15})$/
    .exec(parameters.text("job")) ?? [];
  if (worker === undefined) {
    throw invalidParameter("job", "expected the field job of an answer to take");
  }
  const [lane, offset, delivery] = numbers.map(Number);
  return { worker, lane, offset, delivery };
}
