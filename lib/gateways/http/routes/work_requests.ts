/**
 * This module sends the requests of HTTP workers to the coordinator of their group. Each leased job
 * gets a name that identifies the worker, the message and this delivery of the message. The client
 * sends that name back, so the routes keep no state and any manager can serve them.
 */

import { claimDeath } from "../../../client/workers/death_claims.ts";
import type { UnseenDeadJob } from "../../../protocol/jobs/work.ts";
import { delegatedPartitions } from "../../../protocol/access/delegation.ts";
import {
  callCoordinatorPartition,
  coordinatorPartitionOf,
} from "../../../client/connection/coordinators.ts";
import {
  type Delivery,
  IDENTIFIED_PREFIX,
  type SettingsUpdate,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../../protocol/mod.ts";
import { JOB_NAME } from "../declarations/workers.ts";
import { type ApiClient, type Exchange, topicOf } from "../exchange.ts";
import { knowsLargeValues } from "../message.ts";

const MAX_RESPONSE_BYTES = 1024 * 1024;
const MAX_DEATHS = 20;

type WorkFields =
  & Pick<WorkRequest, "worker">
  & Partial<
    Pick<
      WorkRequest,
      "results" | "sequence" | "maxJobs" | "immediate" | "leased" | "maxWaitMs" | "progress"
    >
  >;

/**
 * Sends a request on behalf of the exchange's caller. By default it asks for no jobs. For a worker
 * without an identity it also lists no running ones, so that the coordinator removes the worker from
 * the group once it holds no jobs. An identified worker stays, because it may be waiting for jobs.
 */
export function sendWorkRequest(
  client: ApiClient,
  exchange: Exchange,
  work: WorkFields,
): Promise<WorkResponse> {
  const group = exchange.parameters.text("group");
  const topics = [topicOf(exchange)];
  const begins = exchange.parameters.optionalText("start") as SettingsUpdate["begins"];
  const isIdentified = work.worker.startsWith(IDENTIFIED_PREFIX);
  const request = {
    results: [],
    sequence: 0,
    maxJobs: 0,
    immediate: null,
    leased: isIdentified ? null : [],
    maxWaitMs: 0,
    progress: null,
    knowsSteps: true,
    isLibrary: false,
    knowsFailures: exchange.headers["trilog-knows-failures"] === "true",
    knowsLargeValues: knowsLargeValues(exchange),
    knowsLibraryEntries: exchange.headers["trilog-knows-library-entries"] === "true",
    knowsEarmarks: isIdentified && exchange.headers["trilog-knows-list-above"] === "true",
    version: work.maxJobs ? exchange.parameters.optionalWhole("version") ?? 0 : 0,
    ...work,
    group,
    client: nameOfWorker(work.worker),
    topics,
    partitionRefs: null,
    fromEnd: false,
    settings: { ...UNCHANGED_SETTINGS, begins },
    maxBytes: MAX_RESPONSE_BYTES,
  };
  const bounds = { deadlineMs: exchange.remainingMs(), signal: exchange.signal() };
  const partitions = delegatedPartitions(client, exchange.principal, exchange.from);
  const access = { ...partitions, managers: client.managers };
  const coordinator = coordinatorPartitionOf(group);
  return callCoordinatorPartition(access, coordinator, workMethod, request, bounds, topics);
}

/** Claims jobs that have died without a report, if the worker asks for them. They delay its jobs. */
export async function claimDeaths(client: ApiClient, exchange: Exchange): Promise<UnseenDeadJob[]> {
  if (exchange.headers["trilog-takes-deaths"] !== "true") return [];
  const access = delegatedPartitions(client, exchange.principal, exchange.from);
  const claim = {
    group: exchange.parameters.text("group"),
    topics: [topicOf(exchange)],
    version: exchange.parameters.optionalWhole("version") ?? 0,
  };
  const deaths: UnseenDeadJob[] = [];
  for (let bytes = 0; deaths.length < MAX_DEATHS && bytes < MAX_RESPONSE_BYTES;) {
    const death = await claimDeath(access, claim);
    if (death === null) break;
    deaths.push(death);
    bytes += death.job.value?.length ?? 0;
  }
  return deaths;
}

/** Returns the id of a worker that exists for only one poll. */
export function newWorkerId(client: ApiClient, name: string | undefined): string {
  return withName(client.newRequestId(), name);
}

export function identifiedWorkerId(identity: string, name: string | undefined): string {
  return withName(IDENTIFIED_PREFIX + identity, name);
}

/** The id includes the worker's name, so that every request about its jobs carries that name. */
function withName(id: string, name: string | undefined): string {
  return name === undefined ? id : `${id}~${name}`;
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
