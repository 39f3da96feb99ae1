/**
 * PURE. This module declares the methods that manage a work group and its jobs. They list, retry
 * and cancel jobs, and change the group's settings.
 */

import { STACK_FILTER_LEVEL } from "../../base/levels.ts";
import * as t from "../../base/encoding/codec.ts";
import {
  DEBOUNCE_LEVEL,
  EARLY_DELIVERY_LEVEL,
  INCOMPLETE_LISTS_LEVEL,
  JOB_HISTORY_LEVEL,
  JOB_RESULTS_LEVEL,
  JOB_STEPS_LEVEL,
  PER_KEY_LEVEL,
  RETIRED_JOBS_LEVEL,
  START_TIMES_LEVEL,
  WORKFLOW_VERSIONS_LEVEL,
  WORKFLOWS_LEVEL,
} from "../../base/stored_levels.ts";
import { obstacleField } from "./job_versions.ts";
import { method, partitionFields, readMethod, type RequestOf } from "../method.ts";
import { PRIORITIES, settingsUpdate } from "./work.ts";
import {
  debounceUpdate,
  historyUpdate,
  limitFields,
  perKeyUpdate,
  type SettingValues,
} from "./setting_values.ts";
import { mapValues } from "./declared_settings.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import { COORDINATOR_CHANGE } from "../../base/requests/effects.ts";

/** The states in which users see a job that is not finished. */
export const JOB_STATES = ["ready", "delayed", "blocked", "running", "suspended", "dead"] as const;
export const jobState: t.Codec<typeof JOB_STATES[number]> = t.word(...JOB_STATES);

/** The maximum number of jobs in one page of a list. */
export const MAX_LISTED_JOBS: number = DEFAULT_LIMITS.listedJobs;
/** The maximum number of jobs that one request retries or cancels. */
export const MAX_CHANGED_JOBS: number = DEFAULT_LIMITS.selectedJobs;

/** The header of a dead letter that holds the errors of the job's attempts, as a JSON array. */
export const DEAD_ERRORS_HEADER = "trilog-dead-errors";
/** The header of a dead letter that names the group in which its job has died. */
export const DEAD_GROUP_HEADER = "trilog-dead-group";

const positionFields = { topic: t.name, partition: t.whole, offset: t.whole } as const;
const jobPosition = t.record(positionFields);
export type JobPosition = t.Decoded<typeof jobPosition>;

/** The record of one failed attempt. */
export const failedAttempt = t.record({
  attempt: t.whole,
  atMs: t.whole,
  worker: t.text,
  message: t.text,
  stack: t.nullable(t.text),
});
export type FailedAttempt = t.Decoded<typeof failedAttempt>;

/** A job without its message, which clients read from the partition. */
export const listedJob = t.record({
  ...positionFields,
  raftGroupId: t.token,
  sharePartition: t.whole,
  state: jobState,
  /**
   * A number that differs each time that the job enters this state. A request to retry or cancel
   * the job passes it back, so that the coordinator can tell whether the job has changed since.
   */
  stamp: t.whole,
  priority: t.word(...PRIORITIES),
  attempts: t.whole,
  readyAtMs: t.nullable(t.whole),
  diedAtMs: t.nullable(t.whole),
  isDeadLettered: t.flag,
  errors: t.list(failedAttempt),
  /** The JSON text of a running job's progress. */
  progress: t.since(JOB_RESULTS_LEVEL, t.nullable(t.text), null),
  /** When a running job was delivered, or when the present coordinator took its lease over. */
  startedAtMs: t.since(START_TIMES_LEVEL, t.nullable(t.whole), null),
  obstacle: obstacleField,
});
export type ListedJob = t.Decoded<typeof listedJob>;

/**
 * The fields that select jobs. A null field selects all. Jobs are ordered by topic, partition and
 * offset.
 */
const queryFields = {
  state: t.nullable(jobState),
  topic: t.nullable(t.name),
  /** A text that the name or the message of one of the job's errors contains. */
  error: t.nullable(t.text),
  after: t.nullable(jobPosition),
} as const;
export type JobQuery =
  & {
    readonly [F in keyof typeof queryFields]: t.Decoded<typeof queryFields[F]>;
  }
  & { readonly stack: string | null };

/** A text that the stack of the same error contains. It needs an `error`, which may be empty. */
export const stackField = t.since(STACK_FILTER_LEVEL, t.nullable(t.text), null);

/**
 * Whether the query may also match jobs that have not been scanned. The methods of `jobs_by_key.ts`
 * find those. Of a selection, only the first page sets it.
 */
const isIncomplete = t.since(INCOMPLETE_LISTS_LEVEL, t.flag, false);

/** Returns a page of jobs. A page with long errors may be shorter than `limit`. */
export const listJobsMethod = readMethod(
  "groups.list_jobs",
  { ...partitionFields, group: t.name, ...queryFields, limit: t.whole, stack: stackField },
  { jobs: t.list(listedJob), hasMore: t.flag, isIncomplete },
);

/** Returns one job, or null if it is finished or does not exist. */
export const getJobMethod = readMethod(
  "groups.get_job",
  { ...partitionFields, group: t.name, ...positionFields },
  { job: t.nullable(listedJob) },
);

/** The jobs at the offsets [from, to), and the state in which the caller has seen them. */
export interface ExpectedJobs {
  readonly sharePartition: number;
  readonly from: number;
  readonly to: number;
  /** The expected state, or null to change the jobs whatever their state and stamp are. */
  readonly state: typeof JOB_STATES[number] | null;
  readonly stamp: number;
}
// The type is explicit, because the declarations of the npm package cannot infer it.
export const expectedJobs: t.Codec<ExpectedJobs> = t.record({
  sharePartition: t.whole,
  from: t.whole,
  to: t.whole,
  state: t.nullable(jobState),
  stamp: t.whole,
});

/** Returns the next jobs for a bulk action. `next` is null on the last page. */
export const selectJobsMethod = readMethod(
  "groups.select_jobs",
  { ...partitionFields, group: t.name, ...queryFields, stack: stackField },
  { jobs: t.list(expectedJobs), next: t.nullable(jobPosition), isIncomplete },
);

/**
 * Returns the next jobs of which it is unknown whether they match the query's `error`. They have
 * failed, none of their stored errors matches, and some of their errors are not stored.
 */
export const selectJobsWithoutErrorsMethod: typeof selectJobsMethod = {
  ...selectJobsMethod,
  name: "groups.select_jobs_without_errors",
};

/**
 * Retries or cancels the jobs that still have the expected state and stamp, so a repeated request
 * changes nothing.
 */
export const changeJobsMethod = method(
  "groups.change_jobs",
  COORDINATOR_CHANGE,
  {
    ...partitionFields,
    group: t.name,
    action: t.word("retry", "cancel"),
    jobs: t.list(expectedJobs),
    /** Whether to skip the dead jobs whose work a rerun has taken over. */
    skipsOriginals: t.since(RETIRED_JOBS_LEVEL, t.flag, false),
    /** Whether to skip the dead children whose parents already know that they failed. */
    skipsReported: t.since(WORKFLOWS_LEVEL, t.flag, false),
    /** Whether a job is cancelled without waiting for its handler and its children. */
    force: t.since(WORKFLOW_VERSIONS_LEVEL, t.flag, false),
  },
  {
    changed: t.whole,
    /** The number of jobs that were not cancelled because they are running in an ordered group. */
    refused: t.whole,
    /** Whether dead jobs of a debounced group were retried, which may overwrite newer work. */
    mayBeStale: t.since(DEBOUNCE_LEVEL, t.flag, false),
    /** The number of dead jobs that `skipsOriginals` has left out. */
    originals: t.since(RETIRED_JOBS_LEVEL, t.whole, 0),
    /** The number of such children among the other jobs of a retry, whether they were skipped or not. */
    reported: t.since(WORKFLOWS_LEVEL, t.whole, 0),
    /** The number of changed jobs that end only once their handlers and their children have ended. */
    cancelling: t.since(WORKFLOW_VERSIONS_LEVEL, t.whole, 0),
    /** The number of dead jobs that were not retried, because their clean-up messages were sent. */
    cleanedUp: t.since(WORKFLOW_VERSIONS_LEVEL, t.whole, 0),
  },
);

/** The limits to change. A null field leaves its limit unchanged. */
const limitsUpdate = t.record({
  ...limitFields,
  keepResultsMs: t.since(JOB_RESULTS_LEVEL, t.nullable(t.whole), null),
  steps: t.since(JOB_STEPS_LEVEL, t.nullable(t.flag), null),
  /** The topic of outcomes. An empty string removes it. */
  outcomes: t.since(JOB_STEPS_LEVEL, t.nullable(t.label), null),
  /** The library of 0.10.0 sends this. It has no effect. */
  earlyDelivery: t.since(EARLY_DELIVERY_LEVEL, t.nullable(t.flag), null),
  perKey: t.since(PER_KEY_LEVEL, perKeyUpdate, null),
  debounce: t.since(DEBOUNCE_LEVEL, debounceUpdate, null),
  history: t.since(JOB_HISTORY_LEVEL, historyUpdate, null),
  workflow: t.since(WORKFLOWS_LEVEL, t.nullable(t.flag), null),
});
export type LimitsUpdate = t.Decoded<typeof limitsUpdate>;

export const UNCHANGED_LIMITS: LimitsUpdate = {
  timeoutMs: null,
  rate: null,
  concurrency: null,
  keepDeadMs: null,
  keepResultsMs: null,
  steps: null,
  outcomes: null,
  earlyDelivery: null,
  perKey: null,
  debounce: null,
  history: null,
  workflow: null,
};

/** Changes the settings of a group and adds topics to it. It creates the group if necessary. */
export const configureWorkMethod = method(
  "groups.configure_work",
  COORDINATOR_CHANGE,
  {
    ...partitionFields,
    group: t.name,
    topics: t.list(t.name),
    settings: settingsUpdate,
    limits: limitsUpdate,
    /** Whether an existing group keeps its settings. It still gains the topics. */
    ifMissing: t.since(JOB_RESULTS_LEVEL, t.flag, false),
    /**
     * The `keepResultsMs` of a group that has never had one. Only a program's declaration of a queue
     * has one, so it also tells such a request from an operator's.
     */
    defaultKeepResultsMs: t.since(JOB_RESULTS_LEVEL, t.whole, 0),
  },
  {},
);
export type ConfigureRequest = RequestOf<typeof configureWorkMethod>;
type Update = Pick<ConfigureRequest, "settings" | "limits">;

export function valuesOfUpdate({ settings, limits }: Update): SettingValues {
  const values = { ...settings, ...limits };
  return mapValues((name) => values[name]);
}

/** Returns the request that gives the settings these values instead of its own. */
export function withValues<Request extends Update>(
  request: Request,
  values: SettingValues,
): Request {
  const { retries, backoffMs, longestBackoffMs, leaseMs, deadLetters, ordered, ...limits } = values;
  const attempts = { retries, backoffMs, longestBackoffMs, leaseMs, deadLetters, ordered };
  return {
    ...request,
    settings: { ...request.settings, ...attempts },
    limits: { ...request.limits, ...limits },
  };
}

/** Pauses or resumes an existing group. */
export const pauseWorkMethod = method(
  "groups.pause_work",
  COORDINATOR_CHANGE,
  { ...partitionFields, group: t.name, isPaused: t.flag },
  {},
);

/**
 * The worker name, error message and stack of a failed attempt. Each is an index into a separate
 * list of strings, such as the `texts` of a `failurePage`.
 */
export const textIndexFields = {
  worker: t.whole,
  message: t.whole,
  stack: t.nullable(t.whole),
} as const;

/** The failed attempts of some jobs of a share partition, as they are stored in a backup. */
export const failurePage = t.record({
  texts: t.list(t.text),
  records: t.list(
    t.record({ offset: t.whole, attempt: t.whole, atMs: t.whole, ...textIndexFields }),
  ),
});
export type FailurePage = t.Decoded<typeof failurePage>;

const sharePartitionFields = {
  ...partitionFields,
  group: t.name,
  topic: t.name,
  partition: t.whole,
} as const;

/** Returns the errors of the jobs from an offset on. `next` is null on the last page. */
export const saveFailuresMethod = readMethod(
  "groups.save_failures",
  { ...sharePartitionFields, from: t.whole },
  { page: failurePage, next: t.nullable(t.whole) },
);

/**
 * Restores the errors of unfinished jobs from a backup. A job that already has errors is skipped,
 * so a repeated request changes nothing.
 */
export const restoreFailuresMethod = method(
  "groups.restore_failures",
  COORDINATOR_CHANGE,
  { ...sharePartitionFields, page: failurePage },
  {},
);
