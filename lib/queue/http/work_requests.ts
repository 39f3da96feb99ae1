/**
 * This module sends the requests of HTTP workers to the coordinator of their group. Each leased job
 * gets a name that identifies the worker, the message and this delivery of the message. The client
 * sends that name back, so the routes keep no state and any manager can serve them.
 */

import { delegatedPartitions } from "../access/delegation.ts";
import { callCoordinatorPartition, coordinatorPartitionOf } from "../client/coordinators.ts";
import {
  type Delivery,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../protocol/mod.ts";
import { JOB_NAME } from "./declarations/workers.ts";
import { type Exchange, type Queue, topicOf } from "./exchange.ts";

const MAX_RESPONSE_BYTES = 1024 * 1024;

type WorkFields =
  & Pick<WorkRequest, "worker">
  & Partial<
    Pick<
      WorkRequest,
      "results" | "sequence" | "maxJobs" | "immediate" | "leased" | "maxWaitMs" | "progress"
    >
  >;

/**
 * Sends a request on behalf of the exchange's caller. By default it asks for no jobs and lists no
 * running ones. The coordinator then removes the worker from the group once it holds no jobs.
 */
export function sendWorkRequest(
  queue: Queue,
  exchange: Exchange,
  work: WorkFields,
): Promise<WorkResponse> {
  const group = exchange.parameters.text("group");
  const topics = [topicOf(exchange)];
  const request = {
    results: [],
    sequence: 0,
    maxJobs: 0,
    immediate: null,
    leased: [],
    maxWaitMs: 0,
    progress: null,
    knowsSteps: true,
    acceptsEarly: false,
    ...work,
    group,
    client: nameOfWorker(work.worker),
    topics,
    partitionRefs: null,
    fromEnd: false,
    settings: UNCHANGED_SETTINGS,
    maxBytes: MAX_RESPONSE_BYTES,
  };
  const bounds = { deadlineMs: exchange.remainingMs(), signal: exchange.signal };
  const partitions = delegatedPartitions(queue, exchange.principal, exchange.from);
  const access = { ...partitions, managers: queue.managers };
  const coordinator = coordinatorPartitionOf(group);
  return callCoordinatorPartition(access, coordinator, workMethod, request, bounds, topics);
}

/** The id includes the worker's name, so that every request about its jobs carries that name. */
export function newWorkerId(queue: Queue, name: string | undefined): string {
  return name === undefined ? queue.newRequestId() : `${queue.newRequestId()}~${name}`;
}

function nameOfWorker(id: string): string {
  return /~(.+)/.exec(id)?.[1] ?? "http";
}

export function formatJobName(worker: string, job: Delivery): string {
  return [worker, job.sharePartition, job.offset, job.delivery].join(".");
}

/** Parses a name that matches {@link JOB_NAME}. */
export function parseJobName(name: string): { worker: string; delivery: Delivery } {
  const [, worker, ...numbers] = JOB_NAME.exec(name)!;
  const [sharePartition, offset, delivery] = numbers.map(Number);
  return { worker, delivery: { sharePartition, offset, delivery } };
}
