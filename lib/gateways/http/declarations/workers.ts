/** PURE. This module declares the routes with which workers lease jobs and report outcomes. */

import { STEP_KINDS } from "../../../protocol/jobs/job_steps.ts";
import {
  type Declarations,
  groupField,
  MAX_BATCH,
  offsetField,
  partitionField,
  topicField,
} from "../schema/declaration.ts";
import {
  type Fields,
  object,
  optional,
  record,
  required,
  withDefault,
} from "../schema/object_schema.ts";
import type { Json } from "../message.ts";
import {
  flag,
  integer,
  json,
  jsonWithDoubles,
  list,
  matching,
  nullable,
  rawText,
  type Schema,
  seconds,
  text,
  textOr,
  time,
  whole,
  word,
} from "../schema/schema.ts";
import { sentMessages } from "./job_messages.ts";
import { addressField, delay, deliveredContent, resultFields } from "./messages.ts";
import { fencedBy, unprotected } from "../../../base/requests/effects.ts";

/** The longest time for which a request waits for a job. Proxies end requests after 30 seconds. */
export const MAX_WAIT_SECONDS = 20;

/** Matches the name of a leased job: its worker, share partition, offset and delivery. */
export const JOB_NAME = /^([!-~]{1,200})\.([0-9]{1,15})\.([0-9]{1,15})\.([0-9]{1,15})$/;

/** The most jobs that a worker can list. So many of the longest names fit into a request. */
const MAX_HELD_JOBS = 10_000;
/** The coordinator gets twice the number, which must be a safe integer too. */
const MAX_SEQUENCE = 2 ** 52 - 1;

export const start = optional(
  word("earliest", "latest"),
  "Where the group starts if this request gives it a new topic. A subscription needs it in every request, and take needs it to create a second group on a queue's topic.",
);

const path = { topic: topicField, group: groupField };
const jobName = matching(JOB_NAME, "the job field of a response from take");
export const job = required(jobName, "The name that take returned for this delivery of the job.");
const leaseSeconds = required(seconds(), "The time within which to report or renew each job.");

export const idField = required(nullable(text), "The id of the job, or null if it has none.");

/** Any JSON value in a response. */
export const anyJson = json as Schema<Json>;
/** Any JSON value in a request. A lenient route would otherwise parse a string as JSON again. */
export const givenJson: Schema<string> = { ...jsonWithDoubles, fromText: undefined };

export const parentJob = record("ParentJob", {
  group: required(text, "The queue or work group that runs the parent."),
  address: addressField,
});

export const stepErrorFields = {
  name: required(rawText, "The name of the error's class. At most 128 characters are stored."),
  message: required(rawText, "The message of the error. At most 2,048 characters are stored."),
  may_have_succeeded: required(
    flag,
    "Whether the step may have had its effect, because the outcome of some try is unknown.",
  ),
};
export const storedFailure = optional(
  record("StepError", stepErrorFields),
  "The stored failure of a step, which then has no value. It is absent otherwise.",
);

const endedStep = record("EndedStep", {
  name: required(text, "The name of the step or wait."),
  kind: required(word(...STEP_KINDS), "The kind. `signal` is a wait for signals."),
  value: optional(anyJson, "The stored value, or the answer that wait would return."),
  error: storedFailure,
});

export const largeValueFields = {
  name: required(text, "The name of the step."),
  id: required(text, "The id of the value."),
  bytes: required(whole, "The size of the value's JSON."),
};

export const largeValuesHeader = {
  "Trilog-Knows-Large-Values": optional(
    text,
    "With `true`, the worker reads the `large_values` of its jobs. Only such workers get jobs that have any. Send it with every write too, if take has returned `stores_large_values`.",
  ),
};

export const version = optional(
  integer(1, Number.MAX_SAFE_INTEGER),
  "The version of the worker's steps. Give it in every take and every write. A worker without it gets no job that a worker with a version has begun.",
);

const versionedJob = record("VersionedJob", {
  version: required(whole, "The version with which the job began, or 0 if it began without one."),
  needs_version: required(flag, "Whether to call the route `version` before a new step starts."),
  restarts: required(whole, "How often the job has restarted. Its message is then its state."),
  open_waits: required(
    list(record("OpenWait", {
      name: required(text, "The name of the wait."),
      kind: required(word("sleep", "signal", "children"), "The kind of the wait."),
    })),
    "The waits that have no answer yet. Reach them and all `steps` before you do anything new.",
  ),
});

const leasedJob = record("LeasedJob", {
  job,
  address: addressField,
  id: idField,
  partition: partitionField,
  offset: offsetField,
  attempt: required(whole, "The number of this attempt, starting at 1."),
  last_attempt: required(flag, "Whether the job becomes dead if this attempt fails."),
  idempotency_key: required(text, "A key that is the same in every attempt of this job only."),
  time: required(time, "The timestamp of the message."),
  ...deliveredContent,
  steps: optional(list(endedStep), "The steps and waits that have ended, if the group has steps."),
  large_values: optional(
    list(record("LargeValue", largeValueFields)),
    "The steps whose values `steps` omits. Read them with the route `values` before the handler runs.",
  ),
  in_wait: optional(flag, "True if an earlier run has begun a wait that is not among `steps`."),
  interrupted_after: optional(
    whole,
    "The number of steps, waits and cursors that the job had when a run of it last crashed, timed out or was reported without `steps_ended`. It is absent if none was.",
  ),
  parent: optional(parentJob, "The job that has created this one as its child."),
  versioned: optional(versionedJob, "It is present if the worker has stated a version."),
});

const pause = {
  pause_seconds: optional(delay, "The time before the next delivery, instead of the default."),
};
// Invalid Unicode is accepted here, because a request that is refused for its error text would also
// fail to report the job's outcome.
const jobError = object("JobError", {
  message: required(rawText, "The reason for the failure."),
  stack: optional(nullable(rawText), "The stack trace."),
});
const error = {
  error: optional(textOr(rawText, jobError), "Why the attempt failed. Long texts are shortened."),
};

const identity = {
  worker: optional(
    matching(/^[A-Za-z0-9_-]{16,40}$/, "a random id of 16 to 40 letters, digits, `_` or `-`"),
    "A random id that the worker chooses at each start, for each topic.",
  ),
  sequence: optional(
    integer(1, MAX_SEQUENCE),
    "A number that is higher in each request of the worker, also in a repetition. It ends the earlier requests. A lower one fails with `fenced`.",
  ),
  held: optional(
    list(jobName, MAX_HELD_JOBS, 0),
    "All jobs that the worker has. Its other jobs, such as those of a lost response, are released and lose no attempt.",
  ),
};
const abandoned = {
  abandoned: optional(
    flag,
    "Whether the job's process died while it ran, which makes it a suspect.",
  ),
};

const stepsEnded = {
  steps_ended: optional(
    flag,
    "Whether every step of this run has been stored, or has failed without an effect. See `interrupted_after` of a job.",
  ),
};
const mismatch = {
  mismatch: optional(
    flag,
    "Whether `error` says that the code does not match the job's steps. The job then counts as held after a release, and as stopped after a retry.",
  ),
};
const awaitsRepair = {
  awaits_repair: optional(
    flag,
    "Whether the failure is not permanent for a parent with `report_permanent`, which then waits on.",
  ),
};

const death = {
  dead_after_attempt: optional(
    whole,
    "If the job is dead and the outcome is not `done`, the number of its last attempt.",
  ),
};

const cancelling = optional(
  flag,
  "True if the job of a renewal is cancelled. Store a running step, stop, and then release the job.",
);

const results = optional(
  list(record("JobResult", { job, ...resultFields, ...death, cancelling })),
  "One result for each item of `jobs`, in the same order.",
);

/** Declares a route that takes one job or a batch. `item` is the type of the batch's items. */
function aboutJobs<Item, Details extends Fields>(item: Schema<Item>, details: Details) {
  const jobs = optional(
    list(item, MAX_BATCH),
    "A batch, instead of one job. The other parameters are the defaults of its items.",
  );
  return {
    path,
    takes: { job: optional(jobName, job.description), jobs, ...details, start },
    rules: { needsOneOf: ["job", "jobs"], excludes: { job: ["jobs"] } },
    answers: { results, ...death },
    failure: { results },
    isLenient: true,
  } as const;
}

/** Declares a route whose batch may give the details of the outcome for each job. */
function withDetails<Details extends Fields>(title: string, details: Details) {
  return aboutJobs(textOr(jobName, object(title, { job, ...details })), details);
}

export const WORKER_ROUTES = {
  "POST /topics/{topic}/groups/{group}/take": {
    operation: "takeJobs",
    effect: unprotected("a copy can create the group, and lease jobs unless it names its worker"),
    does: "lease the next jobs of a queue or work group, and create a missing one",
    path,
    // Earlier releases would refuse a parameter, but ignore a header.
    headers: {
      "Trilog-Knows-Failures": optional(
        text,
        "With `true`, the worker handles an `error` in `steps`. Only such workers get jobs that have one.",
      ),
      ...largeValuesHeader,
      "Trilog-Knows-Library-Entries": optional(
        text,
        "With `true`, the worker honours the cursor `trilog-sent` and the steps `trilog-results`. Only such workers get jobs that have them.",
      ),
      "Trilog-Knows-List-Above": optional(
        text,
        "With `true` and `worker`, the worker obeys `list_above`. New jobs then reach it one commit sooner.",
      ),
      "Trilog-Takes-Deaths": optional(text, "With `true`, the response may have `deaths`."),
    },
    takes: {
      max: withDefault(whole, 1, `The maximum number of jobs. At most ${MAX_BATCH} are returned.`),
      wait_seconds: withDefault(
        whole,
        0,
        `The maximum time to wait for a job. A request waits at most ${MAX_WAIT_SECONDS} seconds.`,
      ),
      immediate: optional(
        whole,
        "How many of the jobs start at once, if not all do. The others are prefetched, and lose no attempt if their lease expires.",
      ),
      worker_name: optional(
        matching(/^[!-~]{1,100}$/, "1 to 100 printable ASCII characters without spaces"),
        "The name of the worker in stored errors and in the group's list. The default is `http`.",
      ),
      ...identity,
      version,
      start,
    },
    rules: { needs: { worker: "sequence", sequence: "worker", held: "worker" } },
    answers: {
      jobs: required(list(leasedJob), "The leased jobs. It is empty if none became ready."),
      deaths: optional(
        list(record("UnseenDeath", {
          job: required(leasedJob, "The job as its last attempt got it. It is not leased."),
          error: required(text, "The message of that attempt's error."),
        })),
        "With `Trilog-Takes-Deaths`, jobs that have died of a crash, an expired lease or a timeout. Each is returned at most once.",
      ),
      lease_seconds: leaseSeconds,
      timeout_seconds: required(seconds(), "How long each job may run, or 0 without a limit."),
      keeps_results: required(flag, "Whether the group stores the `result` that done takes."),
      keeps_logs: optional(flag, "True if there are jobs, and the group stores their log lines."),
      stores_large_values: optional(
        flag,
        "With `Trilog-Knows-Large-Values`, true if a step may return 4 MiB.",
      ),
      guards_library_entries: optional(
        flag,
        "With `Trilog-Knows-Library-Entries`, true if the worker may save the cursor `trilog-sent`.",
      ),
      repeated: optional(
        flag,
        "True if the worker's last request had the same `sequence`. The jobs are then those of the first response that the worker still holds.",
      ),
      list_above: optional(
        whole,
        "With `Trilog-Knows-List-Above`, a failover may have lost jobs on their way. The next request must have `held`, and a higher `sequence` than this.",
      ),
      may_prefetch: optional(
        flag,
        "With `immediate`, whether the next request may ask for more jobs than start at once.",
      ),
      warning: optional(
        text,
        "A line for the worker's log, such as that dead jobs will stop the queue. Every response repeats it.",
      ),
      fair: optional(
        flag,
        "With `immediate`, true if keys take turns, which prefetched jobs delay. Prefetch little.",
      ),
      retries: optional(
        whole,
        "The group's retries if it has steps, each of which resets `attempt`.",
      ),
    },
    isLenient: true,
  },
  "POST /topics/{topic}/groups/{group}/renew": {
    ...withDetails("RenewedJob", {
      progress: optional(
        givenJson,
        "Any JSON value of up to 1 KiB. Repeat it in each renewal, because a failover loses it.",
      ),
    }),
    operation: "renewJobs",
    effect: fencedBy("the lease"),
    does: "renew the lease of a job, and report its progress",
    headers: {
      "Trilog-Knows-Cancelling": optional(
        text,
        "With `true`, the worker handles `cancelling`. Otherwise a cancelled job without a version's steps is `fenced`.",
      ),
    },
    answers: { lease_seconds: leaseSeconds, cancelling, results },
    failure: { lease_seconds: { ...leaseSeconds, isOptional: true }, results },
  },
  "POST /topics/{topic}/groups/{group}/done": {
    ...withDetails("DoneJob", {
      result: optional(
        givenJson,
        "Any JSON value of up to 64 KiB. A larger one makes the job dead. It is ignored unless the group keeps results.",
      ),
      run_seconds: optional(
        seconds(),
        "How long the job ran, if it did not start when it was taken.",
      ),
      messages: optional(
        sentMessages,
        "Messages that are sent once, if this request completes the job. The group needs steps.",
      ),
    }),
    operation: "completeJobs",
    effect: fencedBy("the lease"),
    does: "mark a job as done, and store its result; it is `fenced` if it comes too late to count",
  },
  "POST /topics/{topic}/groups/{group}/retry": {
    ...withDetails("FailedJob", { ...pause, ...error, ...abandoned, ...stepsEnded, ...mismatch }),
    operation: "failJobs",
    effect: fencedBy("the lease"),
    does: "retry a job later; after the last retry it becomes a dead job",
  },
  "POST /topics/{topic}/groups/{group}/release": {
    ...withDetails("ReleasedJob", { ...pause, ...stepsEnded, ...error, ...mismatch }),
    operation: "releaseJobs",
    effect: fencedBy("the lease"),
    does: "return a job to its queue without counting the attempt",
  },
  "POST /topics/{topic}/groups/{group}/reject": {
    ...withDetails("RejectedJob", { ...error, ...stepsEnded, ...awaitsRepair }),
    operation: "rejectJobs",
    effect: fencedBy("the lease"),
    does: "reject a job permanently",
  },
} satisfies Declarations;
