/** PURE. This module declares the routes that send and stream messages, and their common fields. */

import { SINGLETON_MODES } from "../../../protocol/jobs/singletons.ts";
import { limits } from "../../../base/limits.ts";
import { MAX_DELAY_MS } from "../../../protocol/jobs/delays.ts";
import { PRIORITIES } from "../../../protocol/jobs/work.ts";
import {
  type Declarations,
  MAX_BATCH,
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
  base64,
  flag,
  json,
  list,
  map,
  matching,
  nullable,
  numberAsText,
  seconds,
  shortText,
  text,
  textOr,
  word,
} from "../schema/schema.ts";
import { BY_REQUEST_ID, READ } from "../../../base/requests/effects.ts";

export const requestId = optional(
  textOr(shortText(limits.nameCharacters), numberAsText),
  "A unique id, with which the request can be repeated for a minute without a second effect.",
);

/** An id may have 512 bytes in UTF-8, which the client library checks. */
export const jobId = shortText(512);
export const priority = word(...PRIORITIES);
export const headers = map("MessageHeaders", text);
export const delay = seconds(0, MAX_DELAY_MS);

export const jobAddress = matching(
  /^(\.{0,2}[A-Za-z0-9_-]|\.{3})[A-Za-z0-9_.-]{0,246}\/(0|[1-9][0-9]{0,8})\/(0|[1-9][0-9]{0,14})$/,
  "the address of a job, such as mail/0/1234",
);
export const addressField = required(text, "The address of the job, as TOPIC/PARTITION/OFFSET.");

export const pinHeader = {
  "Trilog-Pin": optional(text, "With `true`, the response has the ids of partitions."),
};
export const partitionId = optional(
  text,
  "With `Trilog-Pin`, an id that no partition of a later topic has. Pass it as `Trilog-Partition-Id`.",
);

/** The fields of a message that a client sends or schedules. */
export const content = {
  json: optional(json, "The body as any JSON value. It is stored as JSON text."),
  text: optional(text, "The body as text. It is stored as UTF-8."),
  base64: optional(base64, "The body as bytes."),
  key: optional(nullable(text), "Messages with the same key go to the same partition, in order."),
  headers: optional(headers, "The headers of the message."),
  priority: optional(priority, "The priority of the job. The default is normal."),
};
export const ONE_BODY = { json: ["text", "base64"], text: ["base64"] };

const messageFields = {
  ...content,
  id: optional(jobId, "The id of the job. A second message with the same id is not stored."),
  singleton: optional(
    word(...SINGLETON_MODES),
    "Keeps at most one active job for the id in a queue. If one exists, `skip` adds nothing, " +
      "`replace` cancels it, and `follow` cancels it unless it has started. The new job starts when " +
      "that one has ended. `replace` and `follow` need the permission `consume`.",
  ),
  delay_seconds: optional(delay, "The time until the job is due."),
  expires_in_seconds: optional(delay, "The job is skipped once it has been due for this long."),
  unique_for_seconds: optional(
    delay,
    "How long the id lasts (default: 1 h). A queue counts from the end of the job, and " +
      "any other topic from the time at which the job is due.",
  ),
};
const needs = { unique_for_seconds: "id", singleton: "id" };

const ownRequestId = optional(
  requestId.schema,
  "A unique id, with which this job can be repeated for a minute, in any batch and with other fields.",
);

export const newMessage = object("NewMessage", { ...messageFields, request_id: ownRequestId }, {
  needsOneOf: ["json", "text", "base64"],
  excludes: ONE_BODY,
  needs: { ...needs, request_id: "id" },
});

/** The fields in which a response carries the body of a message. */
export const deliveredValue = {
  message: required(text, "The body as text. Bytes that are not UTF-8 become U+FFFD."),
  message_base64: optional(text, "The exact body, if it is not valid UTF-8."),
};
export const deliveredContent = {
  key: required(nullable(text), "The key of the message, or null if it has none."),
  ...deliveredValue,
  headers: optional(headers, "The headers of the message, if it has any."),
};
export const storedContent = {
  ...deliveredContent,
  headers: required(headers, content.headers.description),
};

export const failureCause = optional(
  text,
  "With `unavailable`, it is `disk_full` for a full disk, and `undecided_signal` for a late signal whose job may still wait for it again. With `job_finished`, it is `late_signal` if the job's wait has timed out.",
);

/** The fields that every result of a batch has. */
export const resultFields = {
  status: required(word("success", "failure"), "Whether this item of the batch has succeeded."),
  code: optional(text, "The stable code of the failure."),
  message: optional(text, "The reason for the failure."),
  cause: failureCause,
};

const sent = allOptional({
  address: addressField,
  partition: partitionField,
  partition_id: partitionId,
  offset: offsetField,
  duplicate: required(flag, "Whether a job with this id already existed, at this address."),
});
const results = optional(
  list(record("SendResult", { ...resultFields, ...sent })),
  "One result for each item of `messages`, in the same order.",
);

export const MESSAGE_ROUTES = {
  "POST /topics/{topic}/messages": {
    operation: "sendMessages",
    effect: BY_REQUEST_ID,
    does: "send a message or job, or a batch of them",
    path: { topic: topicField },
    headers: pinHeader,
    takes: {
      ...messageFields,
      messages: optional(list(newMessage, MAX_BATCH), "A batch, instead of one message."),
      request_id: requestId,
    },
    rules: {
      needsOneOf: ["json", "text", "base64", "messages"],
      excludes: { ...ONE_BODY, messages: Object.keys(messageFields) },
      needs,
    },
    answers: { ...sent, results },
    failure: { results },
  },
  "GET /topics/{topic}/stream": {
    operation: "streamMessages",
    effect: READ,
    does: "stream messages as server-sent events, starting at the `latest` or `earliest` offset",
    path: { topic: topicField },
    takes: { from: withDefault(word("earliest", "latest"), "latest", "Where the stream starts.") },
    answers: "text/event-stream",
    isLenient: true,
  },
} satisfies Declarations;
