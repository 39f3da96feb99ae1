/**
 * PURE. This module declares the methods of jobs with steps, waits and children.
 * `../../coordinator/workflows/DESIGN.md` defines the terms.
 */

import { QUEUED_SIGNALS_LEVEL, SENT_IDS_LEVEL } from "../../base/levels.ts";
import { utf8Length } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import {
  LARGE_VALUES_LEVEL,
  LATE_SIGNALS_LEVEL,
  REPAIRABLE_CHILDREN_LEVEL,
  SAVE_MESSAGES_LEVEL,
  WORKFLOW_VERSIONS_LEVEL,
  WORKFLOWS_LEVEL,
} from "../../base/stored_levels.ts";
import { sentMessage } from "./job_messages.ts";
import { pinnedAddress, RESULT_OUTCOMES } from "./job_results.ts";
import { method, partitionFields, readMethod, type RequestOf, type ResponseOf } from "../method.ts";
import { type GroupJob, groupJob, parentLink } from "./parent_link.ts";
import { DEFAULT_LIMITS } from "../../base/server_limits.ts";
import {
  BY_REQUEST_ID,
  deduplicatedBy,
  fencedBy,
  harmlessBecause,
} from "../../base/requests/effects.ts";
import { outboxIds } from "../batch/outbox_ids.ts";
import { endMessage, shownLifetime } from "./job_versions.ts";
import { largeValueField } from "./large_values.ts";

/** The limits of one job's record. Cursors and waits count as steps. */
export const MAX_STEPS: number = DEFAULT_LIMITS.stepsPerJob;
export const MAX_RECORD_BYTES: number = DEFAULT_LIMITS.stepBytesPerJob;
/** The endings of children leave this share of a record for the parent's later steps. */
export const RESERVED_SHARE = 3 / 16;
export const MAX_STEP_NAME_BYTES = 128;
/** The number of signal names in one wait, and of signals that a job has not consumed. */
export const MAX_SIGNALS: number = DEFAULT_LIMITS.signalsPerJob;
/** The size of the signals that a job has not consumed. It leaves room for the job's steps. */
export const MAX_SIGNALS_BYTES: number = DEFAULT_LIMITS.signalBytesPerJob;

/** This signal ends the present or next sleep of a job, or lets another wait time out. */
export const WAKE_SIGNAL = "trilog-wake";

/** The cursor in which a library stores the defaults that a validator has added to a job's input. */
export const DEFAULTS_CURSOR = "trilog-defaults";

/** A `signal` step is a wait for one of several signals. The last three kinds are waits. */
export const STEP_KINDS = ["step", "cursor", "sleep", "signal", "children"] as const;
export type StepKind = typeof STEP_KINDS[number];
/** Two more kinds of write add no step and have no name. One only stores the worker's version. */
export const WRITE_KINDS = [...STEP_KINDS, "version", "restart"] as const;
export type WriteKind = typeof WRITE_KINDS[number];

export function isWaitKind(kind: WriteKind): kind is "sleep" | "signal" | "children" {
  return kind === "sleep" || kind === "signal" || kind === "children";
}

/** Returns why a text cannot name a step or a signal, or null if it can. */
export function problemOfStepName(name: unknown): string | null {
  const isValid = typeof name === "string" && name !== "" && name.isWellFormed() &&
    !/\p{Cc}/u.test(name) && utf8Length(name) <= MAX_STEP_NAME_BYTES;
  return isValid
    ? null
    : `a name must be text of 1 to ${MAX_STEP_NAME_BYTES} bytes without control characters`;
}

/** The failure of a step after its last attempt. Every later run of the job gets it for that step. */
export const stepError = t.record({
  name: t.text,
  message: t.text,
  /** Whether an earlier attempt was interrupted, so that its outcome is unknown. */
  mayHaveSucceeded: t.flag,
});
export type StoredStepError = t.Decoded<typeof stepError>;
/** It is the last field of each form of a step, and null unless the step has failed. */
export const stepErrorField = t.since(WORKFLOWS_LEVEL, t.nullable(stepError), null);

export const MAX_ERROR_NAME_LENGTH = 128;
export const MAX_ERROR_MESSAGE_LENGTH = 2_048;

/** Returns a failure as it is stored. */
export function clippedStepError(error: StoredStepError): StoredStepError {
  return {
    name: error.name.slice(0, MAX_ERROR_NAME_LENGTH).toWellFormed(),
    message: error.message.slice(0, MAX_ERROR_MESSAGE_LENGTH).toWellFormed(),
    mayHaveSucceeded: error.mayHaveSucceeded,
  };
}

/** Returns a failure in the form that deliveries and HTTP responses have. */
export function stepErrorJson({ name, message, mayHaveSucceeded }: StoredStepError) {
  return { name, message, may_have_succeeded: mayHaveSucceeded };
}

/** Whether a wait, once it has timed out, makes its job refuse the signals that it accepted. */
export const refuseLateField = t.since(LATE_SIGNALS_LEVEL, t.flag, false);

const stepRequest = t.record({
  sharePartition: t.whole,
  offset: t.whole,
  delivery: t.whole,
  kind: t.word(...WRITE_KINDS),
  name: t.text,
  /** The JSON text of the value of a step or a cursor, or of the state of a restart. */
  value: t.nullable(t.text),
  /** How long the function of a step ran. */
  runMs: t.whole,
  /** It rises with each save of a delivery, so that a delayed one is ignored. 0 disables that. */
  sequence: t.whole,
  /** The length of a sleep, or the timeout of another wait. */
  forMs: t.nullable(t.whole),
  /** The date at which a wait ends, if it has no `forMs`. */
  untilMs: t.nullable(t.whole),
  signals: t.list(t.text),
  /** The messages that a step, a save or a restart sends, or the children to create. */
  messages: t.list(sentMessage),
  /** Marks a save that has messages. */
  sendsWithSave: t.since(SAVE_MESSAGES_LEVEL, t.flag, false),
  /** Whether the parent goes on waiting for a child that is dead. */
  repairable: t.since(REPAIRABLE_CHILDREN_LEVEL, t.flag, false),
  /** The failure that a step stores instead of a value and messages. */
  error: stepErrorField,
  /** Whether the job's timeout begins again once this step or cursor is stored. */
  restartsTimeout: t.since(WORKFLOWS_LEVEL, t.flag, false),
  /** Like `repairable`, except that a child's permanent failure is its ending. */
  reportsPermanent: t.since(WORKFLOWS_LEVEL, t.flag, false),
  /** The version of the worker's workflow, or 0. Every write stores it. */
  version: t.since(WORKFLOW_VERSIONS_LEVEL, t.whole, 0),
  /** The messages that a step stores for the end of its job. */
  endMessages: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.list(endMessage)), null),
  refuseLate: refuseLateField,
  /** Whether the worker reads large values, so that those of its job may be moved to the disk. */
  knowsLargeValues: t.since(LARGE_VALUES_LEVEL, t.flag, false),
  /** The value that has been uploaded for a step, which then has no `value`. */
  upload: largeValueField,
}, {
  toList: (
    one,
  ) => [
    one.sharePartition,
    one.offset,
    one.delivery,
    one.kind,
    one.name,
    one.value,
    one.runMs,
    one.sequence,
    one.forMs,
    one.untilMs,
    one.signals,
    one.messages,
    one.sendsWithSave,
    one.repairable,
    one.error,
    one.restartsTimeout,
    one.reportsPermanent,
    one.version,
    one.endMessages,
    one.refuseLate,
    one.knowsLargeValues,
    one.upload,
  ],
  fromList: (values) => ({
    sharePartition: values[0],
    offset: values[1],
    delivery: values[2],
    kind: values[3],
    name: values[4],
    value: values[5],
    runMs: values[6],
    sequence: values[7],
    forMs: values[8],
    untilMs: values[9],
    signals: values[10],
    messages: values[11],
    sendsWithSave: values[12],
    repairable: values[13],
    error: values[14],
    restartsTimeout: values[15],
    reportsPermanent: values[16],
    version: values[17],
    endMessages: values[18],
    refuseLate: values[19],
    knowsLargeValues: values[20],
    upload: values[21],
  }),
});
export type StepRequest = t.Decoded<typeof stepRequest>;

const stepResponse = t.record({
  /**
   * - `stored` means that the step has a value, or that the wait has its answer.
   * - `suspended` means that a restart, or a wait that has no answer yet, has ended the delivery.
   * - `fenced` means that the delivery had ended before, so that nothing was stored.
   * - `refused` means that nothing was stored, and that the job is still running.
   * - `dead` means that the request exceeded a limit, which has made the job dead.
   */
  status: t.word("stored", "suspended", "fenced", "refused", "dead"),
  /** The JSON text of the stored value, or null if there is none. */
  value: t.nullable(t.text),
  /** The number of the running attempt, which a new step resets to 1. */
  attempt: t.whole,
  /** The code and the message of the error, for `refused` and `dead`. */
  error: t.nullable(t.record({ code: t.token, message: t.text })),
  /** With `stored`, the failure that the step has instead of a value. */
  failure: stepErrorField,
  /** With `stored`, whether the worker must start no further step, and release the job. */
  isCancelling: t.since(WORKFLOW_VERSIONS_LEVEL, t.flag, false),
  /** With `stored`, the step's value if it is on the disk. `value` is then null. */
  largeValue: largeValueField,
}, {
  toList: (
    one,
  ) => [
    one.status,
    one.value,
    one.attempt,
    one.error,
    one.failure,
    one.isCancelling,
    one.largeValue,
  ],
  fromList: (values) => ({
    status: values[0],
    value: values[1],
    attempt: values[2],
    error: values[3],
    failure: values[4],
    isCancelling: values[5],
    largeValue: values[6],
  }),
});
export type StepResponse = t.Decoded<typeof stepResponse>;

/**
 * Stores steps and cursors of running jobs, and begins or repeats their waits. It is idempotent. The
 * response ends early if the values do not fit, and the caller then repeats the remaining requests.
 */
export const storeStepsMethod = method(
  "groups.store_steps",
  fencedBy("the delivery id"),
  { ...partitionFields, group: t.name, steps: t.list(stepRequest) },
  { steps: t.list(stepResponse) },
);

/** Sends a signal to a job, which is named by its address or else by its id. */
export const signalJobMethod = method("groups.signal_job", {
  ...BY_REQUEST_ID,
  detail: "its request id, within the job that has stored it",
}, {
  ...partitionFields,
  group: t.name,
  address: t.nullable(pinnedAddress),
  id: t.nullable(t.text),
  name: t.text,
  /** The JSON text of the signal's value, or null if it has none. */
  value: t.nullable(t.text),
  /** A retry with the same id gets the same response, even if a wait has consumed the signal. */
  requestId: t.token,
  /** A signal that repeats the name and the id of an earlier one has no effect. */
  signalId: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.text), null),
}, {
  /** The job, or null if the group has no such job. */
  job: t.nullable(pinnedAddress),
  /** It is `duplicate` for a second pending wake signal, and at level 9 for any such signal without an id. */
  outcome: t.word("stored", "duplicate", "finished"),
  /** With `finished`, whether a wait that has timed out is the reason for the refusal. */
  isLate: t.since(LATE_SIGNALS_LEVEL, t.flag, false),
  /** With `isLate`, whether the job is between two waits, so that a repetition may be stored. */
  isUndecided: t.since(QUEUED_SIGNALS_LEVEL, t.flag, false),
});
export type SignalRequest = RequestOf<typeof signalJobMethod>;

/** How a child has ended. Its first ending counts, even if it is dead and is retried later. */
export const childEnding = t.record({
  state: t.word(...RESULT_OUTCOMES),
  /** The JSON text of the child's result, or null if it has none. */
  value: t.nullable(t.text),
  /** The start of the child's last error, or null. */
  error: t.nullable(t.text),
  /** Whether the result or the error was left out, because the parent's record was full. */
  isOmitted: t.flag,
});
export type ChildEnding = t.Decoded<typeof childEnding>;

const childFields = {
  group: t.name,
  topic: t.name,
  /** The partition and the offset are null until the outbox has chosen and written them. */
  partition: t.nullable(t.whole),
  offset: t.nullable(t.whole),
  /** Whether the offset is confirmed. A child can end before its append is acknowledged. */
  isSent: t.flag,
  ending: t.nullable(childEnding),
} as const;

/** A child as its parent knows it. */
export const childEntry = t.record(childFields);
export type ChildEntry = t.Decoded<typeof childEntry>;

/** A child in a timeline. With `awaitsRetry`, its `ending` is a death that the parent has not stored. */
export type ShownChild = ChildEntry & { readonly awaitsRetry?: boolean };
const shownChild = t.record<ShownChild>({
  ...childFields,
  awaitsRetry: t.since(REPAIRABLE_CHILDREN_LEVEL, t.flag, false),
});

export const stepFields = {
  name: t.text,
  kind: t.word(...STEP_KINDS),
  /** The JSON text of the value of a step, a cursor or a consumed signal. */
  value: t.nullable(t.text),
  startedAtMs: t.whole,
  /** It is null while a wait has no answer. */
  endedAtMs: t.nullable(t.whole),
  /** The number of the attempt that stored the step or began the wait. */
  attempt: t.whole,
  /** The deadline of a wait, or null if it has none. */
  untilMs: t.nullable(t.whole),
  /** The signals that a wait accepts, or null for other kinds. */
  signals: t.nullable(t.list(t.text)),
  /** The signal that a wait has consumed, or null. */
  signal: t.nullable(t.text),
  children: t.nullable(t.list(childEntry)),
} as const;

const signalFields = { name: t.text, value: t.nullable(t.text), atMs: t.whole } as const;

/** A signal that no wait has consumed yet. */
export const storedSignal = t.record(signalFields);
export type StoredSignal = t.Decoded<typeof storedSignal>;

export const signalDigestField = t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(t.token), null);
/** The same in a record, where it also has the digest of its name and its id. */
export const recordedSignal = t.record({ ...signalFields, digest: signalDigestField });

/** Returns a page of the steps of an unfinished job, with dates in place of log times. */
export const jobTimelineMethod = readMethod("groups.job_timeline", {
  ...partitionFields,
  group: t.name,
  address: pinnedAddress,
  /** The position of the first step of the page. */
  from: t.whole,
}, {
  parent: t.nullable(groupJob),
  signals: t.list(storedSignal),
  steps: t.list(
    t.record({
      ...stepFields,
      children: t.nullable(t.list(shownChild)),
      error: stepErrorField,
      largeValue: largeValueField,
    }),
  ),
  /** The `from` of the next page, or null on the last page. */
  next: t.nullable(t.whole),
  /** Only the first page has it. */
  lifetime: t.since(WORKFLOW_VERSIONS_LEVEL, t.nullable(shownLifetime), null),
});
export type WireTimeline = ResponseOf<typeof jobTimelineMethod>;

/**
 * A message between the coordinators of a parent and its child. `ended` goes to the parent's group.
 * The others go to the child's group, which answers a check only if the child is lost. `abort` is a
 * cancellation with `force`, and needs feature level 10.
 */
export const notice = t.record({
  kind: t.word("ended", "cancel", "check", "abort"),
  link: parentLink,
  child: groupJob,
  /** It is null unless the kind is `ended`. */
  ending: t.nullable(childEnding),
});
export type Notice = t.Decoded<typeof notice>;

export function receivingJobOf({ kind, link, child }: Notice): GroupJob {
  return kind === "ended" ? link.parent : child;
}

/** Returns the group that receives a notice. */
export function receiverOf(sent: Notice): string {
  return receivingJobOf(sent).group;
}

/** Returns the group that sends a notice. */
export function senderOf({ kind, link, child }: Notice): string {
  return kind === "ended" ? child.group : link.parent.group;
}

/** Applies notices. It is idempotent, and only servers may call it. */
export const deliverNoticesMethod = method(
  "groups.deliver_notices",
  harmlessBecause("a copy changes nothing more"),
  { ...partitionFields, notices: t.list(notice) },
  {},
);

const childState = t.record({
  state: t.word("open", "dead", "finished"),
  /** The start of the last error of a dead child. */
  error: t.nullable(t.text),
});
export type ChildState = t.Decoded<typeof childState>;

/** Returns the present state of each child. Only servers may call it. */
export const childStatesMethod = readMethod(
  "groups.child_states",
  { ...partitionFields, children: t.list(t.record({ link: parentLink, child: groupJob })) },
  { states: t.list(childState) },
);

/**
 * Appends a batch from the outbox of a coordinator partition, unless the partition has that batch or
 * a later one. Only servers may call this method.
 */
export const appendOutboxMethod = method(
  "broker.append_outbox",
  deduplicatedBy("its number in the outbox"),
  {
    ...partitionFields,
    batch: t.binary,
    coordinator: t.whole,
    /** The epoch of the coordinator partition. An unclean recovery may have reset its numbers. */
    coordinatorEpoch: t.whole,
    number: t.whole,
    ids: t.since(SENT_IDS_LEVEL, t.nullable(outboxIds), null),
  },
  {
    baseOffset: t.whole,
    /** The positions of the messages whose ids are in use. If there are any, nothing was appended. */
    duplicates: t.since(SENT_IDS_LEVEL, t.nullable(t.list(t.whole)), null),
  },
);
