/** PURE. This module declares the routes that manage work groups and their jobs. */

import { limits } from "../../../base/limits.ts";
import { MAX_DELAY_MS } from "../../../protocol/jobs/delays.ts";
import { MAX_LISTED_KEYS } from "../../../protocol/jobs/job_keys.ts";
import { JOB_STATES, MAX_LISTED_JOBS } from "../../../protocol/jobs/jobs.ts";
import { OBSTACLE_KINDS } from "../../../protocol/jobs/job_versions.ts";
import {
  confirmation,
  type Declarations,
  groupField,
  offsetField,
  partitionField,
  topicField,
} from "../schema/declaration.ts";
import {
  allOptional,
  object,
  optional,
  record,
  required,
  withDefault,
} from "../schema/object_schema.ts";
import {
  flag,
  integer,
  list,
  nullable,
  seconds,
  shortText,
  text,
  time,
  timeOrAge,
  topicName,
  whole,
  word,
} from "../schema/schema.ts";
import { addressField, delay, jobAddress, jobId, priority, storedContent } from "./messages.ts";
import { anyJson, idField, start } from "./workers.ts";
import { COORDINATOR_CHANGE, READ } from "../../../base/requests/effects.ts";

/** No stored error is longer than this. */
const MAX_ERROR_CHARACTERS = 2_048;

const path = { group: groupField };
const state = word(...JOB_STATES);

export const jobCounts = record("JobCounts", {
  ready: required(whole, "The number of jobs that a worker could start now."),
  delayed: required(whole, "The number of jobs that are due later or wait for a retry."),
  blocked: required(whole, "The number of jobs that wait for an earlier job with their key."),
  running: required(whole, "The number of jobs that workers hold."),
  suspended: required(
    whole,
    "The number of jobs that wait for a time, a signal or their children.",
  ),
  dead: required(whole, "The number of jobs that have failed permanently."),
  unscanned: required(whole, "The number of messages that the group has not read yet."),
  oldest_ready_age_seconds: required(nullable(seconds()), "The wait of the oldest ready job."),
  completed: required(whole, "The total number of completed jobs."),
  failed_attempts: required(whole, "The total number of failed attempts."),
  cancelled: required(whole, "The total number of cancelled jobs."),
  superseded: required(whole, "The number of the cancelled jobs that newer ones have replaced."),
  expired: required(whole, "The total number of jobs that expired before they ran."),
  lost: required(
    whole,
    "The total number of unfinished jobs that were deleted by retention or lost in a recovery.",
  ),
});

const rate = object("Rate", {
  limit: required(integer(1), "The number of jobs that may start in each period."),
  period_seconds: withDefault(seconds(1, MAX_DELAY_MS), 1, "The length of the period."),
});

const perKey = object("PerKey", {
  fair: optional(flag, "Whether the keys take turns. Every limit implies it."),
  concurrency: optional(nullable(integer(1)), "The maximum number of running jobs of a key."),
  rate: optional(nullable(rate), "The rate limit of each key. Its period is at most an hour."),
});

const debounce = object("Debounce", {
  quiet_seconds: required(delay, "The time without a newer job after which a job runs."),
  longest_seconds: optional(
    delay,
    "The longest delay of a burst. The default is ten times the quiet time.",
  ),
});

const history = object("History", {
  topic: optional(topicName, "The topic of finished jobs. The default is `GROUP.history`."),
  log_topic: optional(
    nullable(topicName),
    "The topic of log lines, or null to store none. The default is `TOPIC.logs`.",
  ),
  inputs: optional(flag, "Whether the inputs of jobs are kept. A new history has true."),
  keep_seconds: optional(
    nullable(seconds(1)),
    "The retention time of both topics, or null if they have no common one. A new topic has 7 days.",
  ),
  keep_bytes: optional(
    nullable(integer(1)),
    "The retention size of both topics, or null if they have no common one. A new topic has 1 GiB.",
  ),
});

const settings = {
  retries: required(whole, "How often a failed job is retried before it becomes dead."),
  backoff_seconds: required(delay, "The delay before the first retry, which then doubles."),
  longest_backoff_seconds: required(delay, "The maximum delay between retries."),
  lease_seconds: required(seconds(1_000, MAX_DELAY_MS), "How long a silent worker keeps its jobs."),
  dead_letters: required(nullable(topicName), "The topic that gets copies of dead jobs, if any."),
  ordered: required(flag, "Whether jobs with the same key run one at a time, in order."),
  timeout_seconds: required(
    delay,
    "How long an attempt may run. 0 means no limit. A new queue has an hour.",
  ),
  rate: required(nullable(rate), "The rate limit of all workers together, if any."),
  concurrency: required(nullable(whole), "The maximum number of running jobs, if any. 0 pauses."),
  keep_dead_seconds: required(delay, "How long a dead-lettered job stays listed."),
  keep_results_seconds: required(delay, "How long the results of jobs are stored. 0 stores none."),
  steps: required(
    flag,
    "Whether jobs can store steps, wait, send messages, and be parents or children. Every queue has them.",
  ),
  workflow: required(
    flag,
    "Another name for `steps`.",
  ),
  outcomes: required(
    nullable(topicName),
    "The topic that gets a message for each job that ends, if any.",
  ),
  per_key: required(
    nullable(perKey),
    "The fairness and the limits for each key, if any. An omitted limit is removed.",
  ),
  debounce: required(
    nullable(debounce),
    "Makes only the last job of a burst with one key run, if set. The group is ordered meanwhile.",
  ),
  history: required(
    nullable(history),
    "Where finished jobs are kept, if anywhere. Missing topics are created. Omitted fields return " +
      "to their defaults, except for `inputs` and the retention of existing topics.",
  ),
};
const groupSettings = record("GroupSettings", settings);

const override = record("SettingOverride", {
  setting: required(text, "The setting in words, such as `rate`."),
  value: required(text, "The value that applies, such as `10/1s`."),
  declared: required(text, "The value that the workers' code declares, or its default."),
});

const worker = record("GroupWorker", {
  worker: required(text, "The random id of the worker."),
  client: required(text, "The name of the application."),
  host: required(text, "The address from which the worker connects."),
  jobs: required(whole, "The number of jobs that the worker holds."),
  oldest_job_seconds: required(seconds(), "How long the worker has held its oldest job."),
  last_heard_seconds: required(seconds(), "The time since the worker's last request."),
});

const summary = {
  group: groupField,
  topics: required(list(text), "The topics from which the group takes jobs."),
  paused: required(flag, "Whether the delivery of jobs is paused."),
  counts: required(jobCounts, "The number of jobs in each state, and totals."),
};

export const groupDetails = {
  ...summary,
  overrides: required(
    list(override),
    "The settings that an operator has changed from the declaration.",
  ),
  settings: required(groupSettings, "The settings, in the form that PUT takes."),
  workers: required(list(worker), "The connected workers."),
};

export const attempt = record("JobAttempt", {
  attempt: required(whole, "The number of the attempt."),
  time: required(time, "The time of the failure."),
  worker: required(text, "The name and host of the worker, or an empty string."),
  message: required(text, "The reason for the failure."),
  stack: required(nullable(text), "The stack trace, if the worker reported one."),
});

export const progressField = required(
  anyJson,
  "What a running attempt has last reported, or null.",
);

const obstacle = record("JobObstacle", {
  kind: required(
    word(...OBSTACLE_KINDS),
    "A `held` job does not match its handler, and loses no attempts. A `stopped` one has lost an attempt for that. A `postponed` one waits for a worker with a higher version, or for the job in `awaits`.",
  ),
  reason: required(text, "The cause and the remedy."),
  awaits: optional(text, "The address of a job with the same id, which must end first."),
});

export const obstacleField = optional(
  obstacle,
  "Why the workers cannot continue the job. It is absent if they can.",
);

export const listedJob = record("Job", {
  address: addressField,
  id: idField,
  state: required(state, "The state of the job."),
  priority: required(priority, "The priority of the job."),
  attempts: required(whole, "The number of attempts so far, including a running one."),
  ready_at: required(nullable(time), "The time at which the job becomes or became ready."),
  started_at: optional(
    time,
    "The time at which a running job's worker received it. A failover of the coordinator resets it.",
  ),
  died_at: required(nullable(time), "The time at which the job became dead."),
  dead_lettered: required(flag, "Whether the job has been copied to the dead-letter topic."),
  message_hidden: optional(
    flag,
    "True if the user may inspect the topic but not consume it. The job then has no id or message.",
  ),
  time: required(
    nullable(time),
    "The timestamp of the message, or null if it is deleted or hidden.",
  ),
  ...storedContent,
  idempotency_key: optional(
    text,
    "The key that workers receive until the job first restarts. It is present only with `idempotency_keys`, and if the message is readable.",
  ),
  progress: progressField,
  errors: required(list(attempt), "The first failed attempt and the last nine, oldest first."),
  obstacle: obstacleField,
});

const keyCounts = record("KeyCounts", {
  key: required(nullable(text), "The key, or null for the jobs without one."),
  waiting: required(whole, "The number of its jobs that are ready, blocked or in a quiet time."),
  running: required(whole, "The number of its jobs that workers hold."),
});

const filter = {
  state: optional(state, "Selects the jobs in this state."),
  topic: optional(topicName, "Selects the jobs of this topic."),
  error: optional(
    shortText(MAX_ERROR_CHARACTERS),
    "Selects the jobs with this text in an error's name or message.",
  ),
  stack: optional(
    shortText(MAX_ERROR_CHARACTERS),
    "Selects the jobs with this text in an error's stack trace.",
  ),
  key: optional(text, "Selects the jobs with this key. It needs the `consume` permission."),
};
const id = optional(jobId, "Selects the job with this id.");

export const warnings = optional(list(text), "What the caller should know. It is absent if empty.");

export const skipReported = optional(
  flag,
  "Leaves out the dead children whose parents already know that they failed. It is the default for a filter.",
);
export const reported = optional(
  whole,
  "The number of selected children whose parents already knew that they had failed. It is absent if 0.",
);

const retryTimes = {
  since: optional(timeOrAge, "The earliest time at which the job was added, or a duration ago."),
  until: optional(timeOrAge, "The latest time at which the job was added, or a duration ago."),
  ended_since: optional(timeOrAge, "The earliest time at which the job died, or a duration ago."),
  ended_until: optional(timeOrAge, "The latest time at which the job died, or a duration ago."),
};
const TIME_NAMES = Object.keys(retryTimes);

const changeJobs = {
  path,
  takes: {
    address: optional(
      jobAddress,
      "Selects the job at this address. With `state`, it is selected only while it is in that state.",
    ),
    id,
    ...filter,
    include_missing_errors: optional(
      flag,
      "With `error`, also selects the failed jobs whose errors are not all stored.",
    ),
    counted: optional(
      text,
      "A token with which the dashboard limits a filter to the jobs that it has counted.",
    ),
  },
  // A request without any condition would change all jobs, which is probably a mistake.
  rules: {
    needsOneOf: ["address", "id", ...Object.keys(filter)],
    excludes: {
      address: ["id", ...Object.keys(filter).filter((name) => name !== "state")],
      id: Object.keys(filter),
    },
  },
  answers: {
    count: required(
      whole,
      "The number of jobs that were changed. If a lost response leaves it unknown, the request completes, and fails with the status 409 and `outcome_unknown`.",
    ),
    warnings,
  },
};

const retriedState = optional(
  word("dead", "delayed", "suspended"),
  "Selects by state. A filter's default is dead, which skips jobs with a recent rerun.",
);

export const GROUP_ROUTES = {
  "GET /groups": {
    operation: "listGroups",
    effect: READ,
    does: "list the queues and other work groups with the counts of their jobs",
    answers: {
      groups: required(
        list(record("GroupSummary", {
          ...summary,
          workers: required(whole, "The number of connected workers."),
        })),
        "The groups that the caller may see, sorted by name.",
      ),
    },
  },
  "GET /groups/{group}": {
    operation: "getGroup",
    effect: READ,
    does: "return the settings, counts and workers of a queue or work group",
    path,
    answers: groupDetails,
  },
  "PUT /groups/{group}": {
    operation: "configureGroup",
    effect: COORDINATOR_CHANGE,
    does: "create or change a queue or work group; omitted settings keep their values",
    path,
    takes: {
      topics: optional(list(topicName, limits.memberTopics, 0), "The topics to add to the group."),
      start,
      ...allOptional(settings),
      declaration: optional(
        flag,
        "Send true from a starting worker. A setting then changes only if it differs from the last " +
          "declaration, so an operator's changes last, and one that has disappeared returns to its default.",
      ),
      reset_omitted: optional(
        flag,
        "If true, omitted settings return to the last declaration, or else to their defaults. A pause " +
          "stays, and so do an undeclared `history`, `outcomes`, `dead_letters`, `keep_results_seconds` " +
          "and `keep_dead_seconds`. In a declaration, false keeps the settings that have disappeared.",
      ),
      if_missing: optional(flag, "If true, the settings of an existing group do not change."),
      default_keep_results_seconds: optional(
        delay,
        "The `keep_results_seconds` of a group for which it has never been set. It implies `declaration`.",
      ),
    },
    answers: {
      created: required(flag, "Whether the group did not exist before this request."),
      ...groupDetails,
      omitted_settings: optional(
        list(text),
        "Describes each setting that `reset_omitted` has reset, or would have. It is absent if empty.",
      ),
      warnings,
    },
  },
  "DELETE /groups/{group}": {
    operation: "deleteGroup",
    effect: COORDINATOR_CHANGE,
    does: "delete a work group that has no workers, unless it is a queue whose topic exists",
    path,
    answers: { ...confirmation, warnings },
  },
  "DELETE /queues/{group}": {
    operation: "deleteQueue",
    effect: COORDINATOR_CHANGE,
    does: "cancel the jobs of a queue that has no workers, and delete it with its history",
    path,
    answers: { ...confirmation, warnings },
  },
  "POST /groups/{group}/pause": {
    operation: "pauseGroup",
    effect: COORDINATOR_CHANGE,
    does: "stop delivering jobs; running jobs continue",
    path,
    answers: confirmation,
  },
  "POST /groups/{group}/resume": {
    operation: "resumeGroup",
    effect: COORDINATOR_CHANGE,
    does: "deliver jobs again",
    path,
    answers: confirmation,
  },
  "GET /groups/{group}/keys": {
    operation: "listJobKeys",
    effect: READ,
    does: "list the keys that have waiting or running jobs",
    path,
    takes: { limit: withDefault(integer(1, MAX_LISTED_KEYS), 100, "The maximum number of keys.") },
    answers: {
      keys: required(list(keyCounts), "The keys, with the most waiting jobs first."),
      key_count: required(whole, "The number of keys, including those beyond the limit."),
      complete: required(flag, "Whether every job was counted. If not, keys may be missing."),
    },
  },
  "GET /groups/{group}/versions": {
    operation: "countJobVersions",
    effect: READ,
    does: "count the unfinished jobs of a queue by version, and those that cannot continue",
    path,
    answers: {
      versions: required(
        list(record("VersionCount", {
          version: required(whole, "The version with which the jobs began, or 0 for none."),
          jobs: required(whole, "Their number, including dead ones."),
        })),
        "The jobs that have begun, by ascending version. Any other job takes that of its first worker.",
      ),
      held: required(whole, "The number of jobs that are held because a handler does not match."),
      stopped: required(whole, "The number of jobs whose last attempt has failed for that reason."),
      postponed: required(whole, "The number of jobs for which only lower versions have asked."),
      needed_version: required(whole, "The version that receives all postponed jobs, or 0."),
      examples: required(
        list(record("ObstructedJob", {
          address: addressField,
          obstacle: required(obstacle, "Why it cannot continue."),
        })),
        "One held or stopped job for each of a few reasons.",
      ),
    },
  },
  "GET /groups/{group}/jobs": {
    operation: "listJobs",
    effect: READ,
    does: "list unfinished jobs, ordered by address",
    path,
    takes: {
      ...filter,
      id,
      after: optional(jobAddress, "The `next` of the previous page."),
      limit: withDefault(integer(1, MAX_LISTED_JOBS), 100, "The maximum number of jobs."),
      idempotency_keys: optional(flag, "Whether each job has its `idempotency_key`."),
    },
    answers: {
      jobs: required(list(listedJob), "The jobs. Large jobs or a long search make a page shorter."),
      next: required(nullable(text), "The `after` of the next page, or null on the last page."),
      warnings,
    },
  },
  "GET /groups/{group}/jobs/{topic}/{partition}/{offset}": {
    operation: "getJob",
    effect: READ,
    does: "return an unfinished job with its errors",
    path: { ...path, topic: topicField, partition: partitionField, offset: offsetField },
    answers: { job: required(listedJob, "The job.") },
  },
  "POST /groups/{group}/jobs/retry": {
    ...changeJobs,
    takes: { ...changeJobs.takes, state: retriedState, ...retryTimes, skip_reported: skipReported },
    rules: {
      needsOneOf: [...changeJobs.rules.needsOneOf, ...TIME_NAMES],
      excludes: {
        address: ["id", "topic", "error", "key", ...TIME_NAMES],
        id: [...changeJobs.rules.excludes.id, ...TIME_NAMES],
      },
    },
    answers: {
      ...changeJobs.answers,
      reported,
      cleaned_up: optional(
        whole,
        "The number of dead jobs that were not retried, because their clean-up messages with `if_dead` were already sent. It is absent if 0.",
      ),
    },
    operation: "retryJobs",
    effect: COORDINATOR_CHANGE,
    does: "make dead, delayed or suspended jobs ready now",
  },
  "POST /groups/{group}/jobs/cancel": {
    ...changeJobs,
    takes: {
      ...changeJobs.takes,
      free_id: optional(
        flag,
        "Whether new jobs can use the ids. The default is true, except in a subscription.",
      ),
      free_finished_id: optional(flag, "With `id`, frees it even if the job is already finished."),
      force: optional(
        flag,
        "Whether the jobs and their children end without waiting for their handlers.",
      ),
    },
    answers: {
      ...changeJobs.answers,
      freed_ids: optional(whole, "The number of ids that were freed. It is absent if none was."),
      cancelling: optional(
        whole,
        "The number of the counted jobs that end only once their handlers and children have ended. It is absent if 0.",
      ),
    },
    operation: "cancelJobs",
    effect: COORDINATOR_CHANGE,
    does: "finish jobs without running them",
  },
} satisfies Declarations;
