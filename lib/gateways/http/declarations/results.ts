/** PURE. This module declares the routes that return the status of a job, and stored results. */

import { RESULT_OUTCOMES, STATUS_STATES } from "../../../protocol/jobs/job_results.ts";
import { MAX_LISTED_JOBS } from "../../../protocol/jobs/jobs.ts";
import { type Declarations, groupField } from "../schema/declaration.ts";
import { optional, record, required, withDefault } from "../schema/object_schema.ts";
import {
  flag,
  integer,
  list,
  nullable,
  seconds,
  text,
  time,
  whole,
  word,
} from "../schema/schema.ts";
import { attempt, progressField } from "./groups.ts";
import { addressField, jobAddress, jobId } from "./messages.ts";
import { anyJson, MAX_WAIT_SECONDS } from "./workers.ts";
import { READ } from "../../../base/requests/effects.ts";

const path = { group: groupField };
const outcome = word(...RESULT_OUTCOMES);

const common = {
  address: addressField,
  id: required(nullable(text), "The id of the job, or null if the group knows none."),
  attempts: required(whole, "The number of attempts so far, including a running one."),
  result: required(anyJson, "The value of a job that is done, or null."),
  error: required(nullable(attempt), "The last failed attempt of a job that is not done."),
  enqueued_at: required(nullable(time), "The time at which the job was added, if it is known."),
  ended_at: required(nullable(time), "The time at which the job finished or died."),
  run_seconds: required(nullable(seconds()), "The duration of the attempt that completed the job."),
  superseded: optional(
    flag,
    "It is true if a newer job has replaced this cancelled one, or else absent.",
  ),
  successor: optional(text, "The address of the job that has superseded this one."),
};

export const jobStatus = record("JobStatus", {
  ...common,
  state: required(
    word(...STATUS_STATES),
    "The state. A job is `forgotten` if it is finished and has no stored result.",
  ),
  ended: required(flag, "Whether the job is finished or dead, so that a wait is over."),
  progress: progressField,
  children: optional(
    record("ChildCounts", {
      total: required(whole, "The number of children in the call."),
      done: required(whole, "The number of those that are done."),
      dead: required(whole, "The number of those that are dead, cancelled, expired or lost."),
    }),
    "For an unfinished parent, how far the children of its latest call have come.",
  ),
  ready_at: required(nullable(time), "The time at which the job becomes or became ready."),
});

export const storedResult = record("StoredResult", {
  ...common,
  state: required(outcome, "How the job has finished."),
  count: required(whole, "The number of adjacent jobs that this result stands for, usually 1."),
});

export const percentiles = record("Percentiles", {
  samples: required(whole, "The number of recent samples, which is at most 1,000."),
  p50: required(seconds(), "The median."),
  p95: required(seconds(), "The 95th percentile."),
  p99: required(seconds(), "The 99th percentile."),
});

export const oneJob = {
  path,
  headers: {
    "Trilog-Partition-Id": optional(
      text,
      "The `partition_id` of the job at `address`. A job of a later topic with the same name is then not found.",
    ),
  },
  takes: {
    address: optional(jobAddress, "The address of the job."),
    id: optional(jobId, "The id of the job. It names the newest job that has it."),
  },
  rules: { needsOneOf: ["address", "id"], excludes: { address: ["id"] } },
};

export const RESULT_ROUTES = {
  "GET /groups/{group}/job": {
    ...oneJob,
    operation: "getJobStatus",
    effect: READ,
    does: "return the state, progress and result of a job, and wait for its end on request",
    takes: {
      ...oneJob.takes,
      wait_seconds: withDefault(
        whole,
        0,
        `How long to wait for the job to end. A request waits at most ${MAX_WAIT_SECONDS} seconds.`,
      ),
      known_version: optional(
        whole,
        "The `version` of an earlier response. The wait then ends at any change of state or progress.",
      ),
    },
    answers: {
      job: required(jobStatus, "The status when the job has ended or the wait is over."),
      keeps_results: required(flag, "Whether the group stores results."),
      version: required(whole, "An opaque number that changes with the state and the progress."),
    },
  },
  "GET /groups/{group}/job/stream": {
    ...oneJob,
    operation: "streamJobStatus",
    effect: READ,
    does: "stream the status of a job as server-sent events, until the job has ended",
    answers: "text/event-stream",
    statuses: { 204: "The client has reconnected after the last event." },
  },
  "GET /groups/{group}/results": {
    operation: "listResults",
    effect: READ,
    does: "list the stored results of finished jobs, newest first",
    path,
    takes: {
      state: optional(outcome, "Selects the results with this outcome."),
      after: optional(text, "The `next` of the previous page."),
      limit: withDefault(integer(1, MAX_LISTED_JOBS), 100, "The maximum number of results."),
    },
    answers: {
      results: required(list(storedResult), "The results. Large values make a page shorter."),
      next: required(nullable(text), "The `after` of the next page, or null on the last page."),
    },
  },
  "GET /groups/{group}/statistics": {
    operation: "getJobStatistics",
    effect: READ,
    does: "return percentiles of the waiting and running times, and the size of the results",
    path,
    answers: {
      waiting_seconds: required(nullable(percentiles), "How long recent jobs were ready."),
      running_seconds: required(nullable(percentiles), "How long recent completed attempts ran."),
      results: required(whole, "The number of jobs that have a stored result."),
      result_bytes: required(whole, "The size that the results count towards their limit."),
      oldest_result_age_seconds: required(nullable(seconds()), "The age of the oldest result."),
      evicted_results: required(whole, "The total of the results that were deleted early."),
      last_eviction_age_seconds: required(nullable(seconds()), "The time since the last of those."),
    },
  },
} satisfies Declarations;
