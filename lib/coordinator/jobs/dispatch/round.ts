/**
 * PURE. This module defines what the parts of a coordinator share during one dispatch round, in
 * which it collects the changes for one log entry.
 */

import type { Dates } from "../../../base/time/dates.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { WorkRequest } from "../../../protocol/jobs/work.ts";
import type { JobChanges } from "../table/changes.ts";
import { contentBytesOf } from "./message_cache.ts";
import type { AssignedJob, Worker } from "./workers.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";
import type { Marks } from "../../../base/marks.ts";
import type { LogMs } from "../../../base/time/time_kinds.ts";
import type { SharePartition } from "../table/work_group.ts";

export interface Round {
  /** The changes so far. The tables do not reflect them until the entry is committed. */
  readonly changes: JobChanges;
  /** The log time at the start of the round. */
  readonly nowMs: LogMs;
  readonly time: Dates;
  /** The feature level of the coordinator's log. */
  readonly level: number;
  readonly limits: ServerLimits;
  readonly marks?: Marks | undefined;
}

export interface JobRequest {
  readonly request: WorkRequest;
  readonly worker: Worker;
  /** The jobs that the request has been assigned, and their total size by {@link sizeOfJob}. */
  jobs: AssignedJob[];
  bytes: number;
  /** Postpones a due job if the worker must not get it, and returns whether it has done so. */
  postpones?: ((owner: SharePartition, message: BatchRecord, round: Round) => boolean) | null;
}

/** A full round leaves scanning and key checks to the next round. `pendingChanges` are yet to be added. */
export function isFull({ changes, limits }: Round, pendingChanges = 0): boolean {
  return changes.size + pendingChanges >= limits.roundChanges || changes.results.isFull ||
    changes.steps.isFull;
}

/**
 * The most that a response needs for one job and for one header, in addition to their content. In a
 * ShareFetch response, each job may need its own record batch.
 */
const JOB_OVERHEAD_BYTES = 128;
const HEADER_OVERHEAD_BYTES = 10;

export function sizeOfJob(record: BatchRecord): number {
  return contentBytesOf(record) + JOB_OVERHEAD_BYTES +
    record.headers.length * HEADER_OVERHEAD_BYTES;
}

/** Returns whether a job fits into a response. The first job always does, whatever its size. */
export function fits(
  { request, jobs, bytes }: JobRequest,
  record: BatchRecord,
  stepBytes = 0,
): boolean {
  return jobs.length === 0 || bytes + sizeOfJob(record) + stepBytes <= request.maxBytes;
}

/** Returns whether a request that may get `maxJobs` jobs has room for another one. */
export function hasRoom({ request, jobs, bytes }: JobRequest, maxJobs: number): boolean {
  return jobs.length < maxJobs && (jobs.length === 0 || bytes < request.maxBytes);
}
