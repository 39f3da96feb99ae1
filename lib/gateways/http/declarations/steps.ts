/** PURE. This module declares the routes for the steps, waits, signals and timelines of jobs. */

import { MAX_SENT_MESSAGES } from "../../../protocol/jobs/job_messages.ts";
import { RESULT_OUTCOMES } from "../../../protocol/jobs/job_results.ts";
import { MAX_SIGNALS, MAX_STEP_NAME_BYTES, STEP_KINDS } from "../../../protocol/jobs/job_steps.ts";
import { type Declarations, groupField, topicField } from "../schema/declaration.ts";
import { object, optional, record, required } from "../schema/object_schema.ts";
import {
  base64,
  flag,
  list,
  nullable,
  rawText,
  seconds,
  shortText,
  text,
  time,
  whole,
  word,
} from "../schema/schema.ts";
import { newChild, sentMessages } from "./job_messages.ts";
import { delay, requestId } from "./messages.ts";
import { oneJob } from "./results.ts";
import {
  anyJson,
  givenJson,
  job,
  largeValueFields,
  largeValuesHeader,
  parentJob,
  stepErrorFields,
  storedFailure,
  version,
} from "./workers.ts";
import { BY_REQUEST_ID, fencedBy, READ } from "../../../base/requests/effects.ts";

const path = { topic: topicField, group: groupField };
const stepName = shortText(MAX_STEP_NAME_BYTES);
const name = required(stepName, "The name, which is unique among the steps and waits of the job.");
const value = optional(
  givenJson,
  "Any JSON value of up to 256 KiB. A larger one makes the job dead.",
);
const attempt = required(whole, "The number of the running attempt. A new step resets it to 1.");

const requiredVersion = required(version.schema, version.description);
const cancelling = optional(
  flag,
  "True if the job is being cancelled. Store its running steps, start no other, and release it.",
);

const restartTimeout = optional(
  flag,
  "Whether the job's timeout begins again once this is stored.",
);

const timelineChild = record("TimelineChild", {
  group: required(text, "The queue or work group that runs the child."),
  address: required(nullable(text), "The address of the child, or null until it is stored."),
  state: required(nullable(word(...RESULT_OUTCOMES)), "How the child has ended, or null."),
  result: required(anyJson, "The value of a child that is done, or null."),
  error: required(nullable(text), "The start of the last error of a child that is not done."),
  omitted: required(flag, "Whether the parent had no room for the result or the error."),
  awaits_retry: optional(
    flag,
    "It is true if the child is dead and its parent still waits for it, or else absent.",
  ),
});

export const timelineStep = record("TimelineStep", {
  name: required(text, "The name of the step or wait."),
  kind: required(word(...STEP_KINDS), "The kind. `signal` is a wait for signals."),
  value: required(anyJson, "The value of a step, a cursor or a consumed signal, or null."),
  omitted_bytes: optional(
    whole,
    "The size of a value that has been omitted. A timeline has only the newest large values that fit into 1 MiB.",
  ),
  value_id: optional(text, "The `id` with which the route `download` returns an omitted value."),
  started_at: required(time, "The time at which the step or the wait began."),
  ended_at: required(nullable(time), "The time at which it ended, or null during a wait."),
  attempt: required(whole, "The number of the attempt that stored the step or began the wait."),
  until: required(nullable(time), "The deadline of a wait, or null."),
  signals: required(list(text), "The signals that a wait accepts."),
  signal: required(nullable(text), "The signal that has ended a wait, or null."),
  children: required(list(timelineChild), "The children that the step has created."),
  error: storedFailure,
});

const pendingSignal = record("PendingSignal", {
  name: required(text, "The name of the signal."),
  value: required(anyJson, "Its value, or null."),
  time: required(time, "The time at which it was stored."),
});

const jobLifetime = record("JobLifetime", {
  version: required(
    nullable(whole),
    "The version with which the job began, or null until it does.",
  ),
  highest_version: required(whole, "No worker with a lower version receives the job."),
  restarts: required(whole, "How often the job has restarted."),
  state: required(
    anyJson,
    "The state of the last restart. It is null if the job has not restarted, or if the user may not consume its topic.",
  ),
  cleaned_up: required(
    flag,
    "Whether the dead job has sent its clean-up messages, so that it cannot be retried.",
  ),
  cancelling: required(
    flag,
    "Whether the job is cancelled once its handler and its children have ended.",
  ),
  mismatch: required(
    nullable(record("JobMismatch", {
      reason: required(text, "The step that the code did not call, and the remedy."),
      held: required(flag, "Whether the job is held. Otherwise it has lost an attempt."),
    })),
    "Why the last worker could not continue the job, or null.",
  ),
  end_messages: required(
    list(record("EndMessage", {
      topic: required(text, "The queue or topic of the message."),
      if_dead: required(flag, "Whether the job's death sends it."),
    })),
    "The messages that the job will send at its end.",
  ),
});

export const timeline = {
  parent: required(nullable(parentJob), "The job that has created this one, or null."),
  steps: required(list(timelineStep), "The steps, cursors and waits, oldest first."),
  signals: required(list(pendingSignal), "The signals that no wait has consumed yet."),
  lifetime: optional(
    jobLifetime,
    "It is present if the job has a version, signal ids or a mismatch.",
  ),
};

const requestedValues = list(object("RequestedValue", largeValueFields));
const uploadedValue = object("UploadedValue", {
  id: required(text, "The id that the worker has chosen for this value, of up to 64 characters."),
  bytes: largeValueFields.bytes,
});

const pieceRequest = {
  large_values: required(requestedValues, "The values, whose JSON texts are concatenated."),
  from: required(whole, "The position of the piece in the first value, in bytes."),
  max_bytes: required(whole, "The size of the piece, which is kept between 32 and 512 KiB."),
};
const piece = {
  text: optional(text, "The piece, if it is valid UTF-8. It may be shorter than requested."),
  base64: optional(text, "Otherwise the piece in base64, because it divides a character."),
};

export const STEP_ROUTES = {
  "POST /topics/{topic}/groups/{group}/step": {
    operation: "storeStep",
    effect: fencedBy("the lease"),
    does: "store the value of a step of a running job, and send the step's messages",
    path,
    headers: largeValuesHeader,
    takes: {
      job,
      name,
      value: optional(
        givenJson,
        "Any JSON value of up to 4 MiB with `Trilog-Knows-Large-Values`, and otherwise 256 KiB. A larger one makes the job dead.",
      ),
      value_json: optional(
        rawText,
        "The value as JSON text in a string, for one that has more numbers or other items than a request may have.",
      ),
      upload: optional(
        uploadedValue,
        "A value that the route `upload` has received. After the error `upload_needed`, upload it again.",
      ),
      run_seconds: optional(seconds(), "How long the step ran, for the job's timeline."),
      messages: optional(sentMessages, "Messages that are sent once, if this value is stored."),
      at_end: optional(
        sentMessages,
        "Messages that are sent once, when the job is done, cancelled, expired or lost. They need `version`.",
      ),
      at_end_or_death: optional(
        sentMessages,
        "Like `at_end`, but the job's death sends them too. Such a dead job cannot be retried.",
      ),
      error: optional(
        object("FailedStep", stepErrorFields),
        "A final failure, which is stored instead of a value.",
      ),
      restart_timeout: restartTimeout,
      version,
    },
    rules: {
      excludes: {
        error: ["value", "value_json", "upload", "messages", "at_end", "at_end_or_death"],
        value: ["value_json", "upload"],
        value_json: ["upload"],
      },
    },
    answers: {
      value: required(anyJson, "The first value that was stored, or null."),
      value_omitted: optional(
        flag,
        "True if `value` is null because the stored value is large, and is the one of this request.",
      ),
      attempt,
      error: storedFailure,
      cancelling,
    },
  },
  "POST /topics/{topic}/groups/{group}/values": {
    operation: "readLargeValues",
    effect: READ,
    does: "return large values of a running job, and begin the job's timeout again",
    path,
    takes: {
      job,
      large_values: optional(
        requestedValues,
        "Items of the job's `large_values`. Without any, the request only begins the timeout again, which a worker needs during a slow transfer.",
      ),
    },
    answers: {
      values: required(
        list(anyJson),
        "The first of those values that fit into 1 MiB, and at least one. Request the others again. After the error `value_lost`, reject the job.",
      ),
    },
  },
  "POST /topics/{topic}/groups/{group}/upload": {
    operation: "uploadValuePiece",
    effect: fencedBy("the lease"),
    does: "receive a piece of the JSON text of a step's value, and begin the job's timeout again",
    path,
    takes: {
      job,
      name,
      upload: required(uploadedValue, "The whole value, as the step's own request will name it."),
      from: required(whole, "The position of the piece in the value, in bytes."),
      text: optional(
        rawText,
        "The piece. Unless it is the last, it has a multiple of 32 KiB in UTF-8, up to 512 KiB.",
      ),
      base64: optional(base64, "The piece as bytes, for one that divides a character."),
    },
    rules: { needsOneOf: ["text", "base64"], excludes: { text: ["base64"] } },
    answers: {
      next: required(
        nullable(whole),
        "The position of the next piece, which is 0 again after a failover. If it is null or the value's size, store the step.",
      ),
    },
  },
  "POST /topics/{topic}/groups/{group}/download": {
    operation: "downloadValuePiece",
    effect: READ,
    does: "return a piece of the large values of a running job, and begin the job's timeout again",
    path,
    takes: { job, ...pieceRequest },
    answers: piece,
  },
  "POST /topics/{topic}/groups/{group}/save": {
    operation: "saveCursor",
    effect: fencedBy("the lease"),
    does: "store or overwrite a cursor of a running job",
    path,
    headers: largeValuesHeader,
    takes: {
      job,
      name,
      value,
      sequence: optional(
        whole,
        "A number from 1 that rises with each save of this delivery. A save that arrives after a " +
          "later one is then ignored.",
      ),
      messages: optional(
        sentMessages,
        "Messages that are sent once, if this value is stored. They need `sequence`.",
      ),
      restart_timeout: restartTimeout,
      version,
    },
    answers: { attempt, cancelling },
  },
  "POST /topics/{topic}/groups/{group}/version": {
    operation: "storeJobVersion",
    effect: fencedBy("the lease"),
    does: "keep a running job from the workers of lower versions, before a new step starts",
    path,
    takes: { job, version: requiredVersion },
    answers: { cancelling },
  },
  "POST /topics/{topic}/groups/{group}/restart": {
    operation: "restartJob",
    effect: fencedBy("the lease"),
    does: "end the delivery of a job, and begin the job again with a new message and no steps",
    path,
    takes: {
      job,
      version: requiredVersion,
      state: required(
        givenJson,
        "The job's message from now on, as a JSON value of up to 256 KiB.",
      ),
      messages: optional(sentMessages, "Messages that are sent once, if the job restarts."),
    },
    answers: {},
  },
  "POST /topics/{topic}/groups/{group}/wait": {
    operation: "waitInJob",
    effect: fencedBy("the lease"),
    does: "suspend a running job until a time, a signal or the end of its children",
    path,
    headers: largeValuesHeader,
    takes: {
      job,
      name,
      seconds: optional(
        delay,
        "The length of a sleep, or the timeout of a wait for `signals` or `children`.",
      ),
      until_ms: optional(whole, "The same as a time, in milliseconds since the Unix epoch."),
      signals: optional(list(stepName, MAX_SIGNALS), "The signals that end the wait."),
      refuse_late: optional(
        flag,
        "Whether a signal that arrives after the timeout fails with `job_finished`, unless the job's next wait accepts it. It defaults to true, except for a timeout of 0.",
      ),
      children: optional(
        list(newChild, MAX_SENT_MESSAGES, 0),
        "The jobs to create and to wait for. A timeout cancels those that have not ended.",
      ),
      repairable: optional(
        flag,
        "Whether the wait goes on while one of the `children` is dead, so that it can be retried.",
      ),
      report_permanent: optional(
        flag,
        "Like `repairable`, except that a child that its worker rejects ends as dead.",
      ),
      version,
    },
    rules: {
      needsOneOf: ["seconds", "until_ms", "signals", "children"],
      excludes: { seconds: ["until_ms"], children: ["signals"] },
      needs: { refuse_late: "signals" },
    },
    answers: {
      suspended: required(
        flag,
        "If true, the delivery has ended. Stop, and repeat the request in the job's next delivery.",
      ),
      value: required(
        anyJson,
        "The answer: `{name, value}` of a signal, a list of children's outcomes, or else null.",
      ),
    },
  },
  "POST /groups/{group}/job/signal": {
    ...oneJob,
    operation: "signalJob",
    effect: { ...BY_REQUEST_ID, detail: "its request id, within the job that has stored it" },
    does: "send a signal to a job, whether or not it waits for it yet",
    takes: {
      ...oneJob.takes,
      name: required(stepName, "The name of the signal."),
      value: optional(givenJson, "Any JSON value of up to 64 KiB."),
      signal_id: optional(
        text,
        "A signal with the name and the id of one of the job's last 1,000 signals has no effect.",
      ),
      request_id: {
        ...requestId,
        description: "A unique id, with which the request can be repeated without a second effect.",
      },
    },
    answers: {
      stored: required(
        flag,
        "True, except for a `trilog-wake` that finds another one pending.",
      ),
    },
  },
  "GET /groups/{group}/job/timeline": {
    ...oneJob,
    operation: "getJobTimeline",
    effect: READ,
    does: "return the steps, waits and children of an unfinished job, and its parent",
    answers: timeline,
  },
  "GET /groups/{group}/job/step": {
    ...oneJob,
    operation: "getStepValue",
    effect: READ,
    does: "return the whole value of one step or cursor of an unfinished job",
    takes: { ...oneJob.takes, name: required(stepName, "The name of the step or the cursor.") },
    answers: { value: required(anyJson, "The value, of up to 4 MiB.") },
  },
  "POST /groups/{group}/job/download": {
    ...oneJob,
    operation: "downloadTimelineValuePiece",
    effect: READ,
    does: "return a piece of the values that the timeline of a job omits",
    takes: { ...oneJob.takes, ...pieceRequest },
    answers: piece,
  },
} satisfies Declarations;
