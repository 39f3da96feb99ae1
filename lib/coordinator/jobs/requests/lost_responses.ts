/**
 * This module finds the jobs of a request whose entry was committed, but whose response was lost or
 * never sent. See "Lost responses" in `../DESIGN.md`.
 */

import { sentenceOf, toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Delivery, WorkRequest } from "../../../protocol/jobs/work.ts";
import type { GroupMachine } from "../../machine.ts";
import { rangesOf } from "../dispatch/read_ahead.ts";
import { type AssignedJob, jobOf, type Worker, type Workers } from "../dispatch/workers.ts";
import { TIMEOUT_GRACE_MS } from "../failures/job_timeouts.ts";
import type { MessageSource } from "../message_source.ts";
import { sentence } from "../../../base/text/sentence.ts";

export interface LostResponseOptions {
  readonly machine: GroupMachine;
  readonly workers: Workers;
  readonly messages: MessageSource;
}

const READ_BYTES = 1024 * 1024;

/** Returns the jobs of a cached response that may be sent again, and restarts their timeouts. */
export function repeatJobs<Job extends Delivery>(
  { machine, workers }: Omit<LostResponseOptions, "messages">,
  group: string,
  jobs: readonly Job[],
  nowMs: number,
): Job[] {
  const timeoutMs = machine.group(group)?.settings.timeoutMs || Infinity;
  const repeated = jobs.filter((job) => {
    const lease = workers.leaseOf(job);
    return lease?.delivery === job.delivery && nowMs - lease.sinceMs < timeoutMs + TIMEOUT_GRACE_MS;
  });
  for (const job of repeated) workers.restartTimeout(job, nowMs);
  return repeated;
}

/** Returns the orphans that the worker got with a `same` or an `earlier` request than this one. */
export function unclaimedDeliveries(
  options: Omit<LostResponseOptions, "messages">,
  worker: Worker,
  request: WorkRequest,
  which: "same" | "earlier",
): Delivery[] {
  const { servedRequests } = options.machine;
  const served = servedRequests.sequenceOf(worker.key) ?? Infinity;
  if (which === "same" ? served !== request.sequence : served >= request.sequence) return [];
  if (which === "same" && request.knowsEarmarks && servedRequests.hasEarmarked(worker.key)) {
    return [];
  }
  return orphansOf(options, worker, request);
}

/**
 * Returns the response's `listAbove`. Only a list can tell whether an earmarked job has arrived, and
 * only if the earlier coordinator can no longer send it.
 */
export function listAboveOf(
  options: Omit<LostResponseOptions, "messages">,
  worker: Worker,
  request: WorkRequest,
): number {
  const { servedRequests } = options.machine;
  const needsList = request.knowsEarmarks &&
    (request.maxJobs > 0 || request.leased?.length === 0) &&
    servedRequests.hasEarmarked(worker.key) && orphansOf(options, worker, request).length > 0;
  return needsList ? servedRequests.sequenceOf(worker.key)! : 0;
}

function orphansOf(
  { machine, workers }: Omit<LostResponseOptions, "messages">,
  worker: Worker,
  { topics }: WorkRequest,
): Delivery[] {
  // Permissions are checked only for the request's topics.
  return machine.servedRequests.deliveriesOf(worker.key).filter((job) =>
    !workers.isLeased(job) && topics.includes(machine.sharePartition(job.sharePartition)!.topic)
  );
}

/** Returns the jobs of deliveries in the same order, except for those whose messages are gone. */
export async function readDeliveredJobs(
  { machine, messages }: LostResponseOptions,
  deliveries: readonly Delivery[],
): Promise<AssignedJob[]> {
  const jobs = new Map<Delivery, AssignedJob>();
  const byPartition = Map.groupBy(deliveries, ({ sharePartition }) => sharePartition);
  await Promise.all([...byPartition].map(async ([number, own]) => {
    const owner = machine.sharePartition(number)!;
    const byOffset = new Map(own.map((one) => [one.offset, one]));
    for (let unread = [...byOffset.keys()]; unread.length > 0;) {
      const { records, readTo } = await messages.readRanges(owner, rangesOf(unread), READ_BYTES);
      for (const record of records) {
        const one = byOffset.get(record.offset);
        const isSuspect = owner.table.at(record.offset)?.isSuspect ?? false;
        if (one) jobs.set(one, { ...jobOf(owner, record, isSuspect), delivery: one.delivery });
      }
      unread = unread.filter((offset) => offset >= readTo);
    }
  })).catch((cause) => {
    const message = sentence`Cannot deliver jobs again: ${
      sentenceOf(toTrilogError(cause))
    }. Try again`;
    throw new TrilogError("unavailable", message, { cause });
  });
  return deliveries.flatMap((one) => jobs.get(one) ?? []);
}
