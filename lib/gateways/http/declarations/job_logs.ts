/** PURE. This module declares the route with which workers store the log lines of jobs. */

import { type Declarations, groupField, MAX_BATCH, topicField } from "../schema/declaration.ts";
import { object, optional, required } from "../schema/object_schema.ts";
import { flag, integer, list, rawText, textOr, whole } from "../schema/schema.ts";
import { jobAddress, requestId } from "./messages.ts";
import { deduplicatedBy } from "../../../base/requests/effects.ts";

// Invalid Unicode is accepted, because one such line must not lose the others of its request.
const newLine = object("NewLogLine", {
  text: required(rawText, "The text."),
  time_ms: optional(whole, "When it was logged, in milliseconds since the Unix epoch."),
});

const address = required(jobAddress, "The address that take returned. The job may have ended.");
const attempt = required(integer(1), "The number of the attempt that logged the lines.");
const lines = required(
  textOr(rawText, list(textOr(rawText, newLine))),
  "A text or a list of lines, oldest first. A newline begins a new line. Each line keeps 2 KiB, and all together keep their first 48 KiB and their last 16 KiB.",
);

export const JOB_LOG_ROUTES = {
  "POST /topics/{topic}/groups/{group}/log": {
    operation: "logJobLines",
    effect: deduplicatedBy("its request id"),
    does: "store log lines of a job in the history of its queue",
    path: { topic: topicField, group: groupField },
    takes: {
      address: optional(address.schema, address.description),
      attempt: optional(attempt.schema, attempt.description),
      lines: optional(lines.schema, lines.description),
      jobs: optional(
        list(object("LoggingJob", { address, attempt, lines }), MAX_BATCH),
        "A batch, instead of one job.",
      ),
      request_id: {
        ...requestId,
        description: "A unique id, with which the request can be repeated without a second effect.",
      },
    },
    rules: {
      needsOneOf: ["address", "jobs"],
      needs: { address: "attempt", attempt: "lines", lines: "address" },
      excludes: { address: ["jobs"] },
    },
    answers: { stored: required(flag, "False if the group has no topic for log lines.") },
  },
} satisfies Declarations;
