/** PURE. This module declares the messages and children that a job sends in an HTTP request. */

import { MAX_SENT_MESSAGES } from "../../../protocol/jobs/job_messages.ts";
import { object, optional, required } from "../schema/object_schema.ts";
import { list, topicName } from "../schema/schema.ts";
import { content, delay, jobId, ONE_BODY } from "./messages.ts";

const fields = {
  topic: required(topicName, "The queue or topic that receives the message."),
  ...content,
  id: optional(jobId, "A label by which the job can be found. It prevents no duplicate."),
  delay_seconds: optional(delay, "The time until the job is due."),
  expires_in_seconds: optional(delay, "The job is skipped once it has been due for this long."),
};
const rules = { needsOneOf: ["json", "text", "base64"], excludes: ONE_BODY };

export const sentMessage = object("SentMessage", fields, rules);
export const sentMessages = list(sentMessage, MAX_SENT_MESSAGES, 0);

export const newChild = object("NewChild", {
  ...fields,
  group: optional(
    topicName,
    "The queue or work group that runs the child. The default is the topic's name.",
  ),
}, rules);
