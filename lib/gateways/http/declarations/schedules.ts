/** PURE. This module declares the routes of schedules, which send a job at recurring times. */

import { confirmation, type Declarations, topicField } from "../schema/declaration.ts";
import { optional, record, required } from "../schema/object_schema.ts";
import { flag, list, matching, nullable, seconds, text, time, word } from "../schema/schema.ts";
import { content, ONE_BODY, priority, requestId, storedContent } from "./messages.ts";
import { BY_REQUEST_ID, COORDINATOR_CHANGE, READ } from "../../../base/requests/effects.ts";
import { SCHEDULE_INTERVAL_MS, SCHEDULE_NAME_RULE } from "../../../protocol/jobs/schedules.ts";

const name = matching(
  /^([A-Za-z0-9_.:@-]{3,249}|[A-Za-z0-9_:@-][A-Za-z0-9_.:@-]?|\.[A-Za-z0-9_:@-])$/,
  `a valid name (${SCHEDULE_NAME_RULE})`,
);
const nameField = required(name, "The name of the schedule.");
const path = { topic: topicField, name: nameField };
const CRON = "The times as a cron expression, such as `0 3 * * *`.";
const interval = seconds(SCHEDULE_INTERVAL_MS.min, SCHEDULE_INTERVAL_MS.max);
const EVERY = "The interval, whose multiples since 1970 are the times.";
const missed = word("latest", "all");
const MISSED = "Which of the times that were missed during an outage are sent afterwards.";

export const schedule = record("Schedule", {
  name: nameField,
  topic: topicField,
  cron: required(text, `${CRON} It is empty if the schedule has an interval.`),
  every_seconds: required(nullable(interval), EVERY),
  paused: required(flag, "Whether the schedule is paused."),
  zone: required(text, "The time zone of the cron expression."),
  ...storedContent,
  priority: required(priority, "The priority of the jobs."),
  missed: required(missed, MISSED),
  next_at: required(nullable(time), "The time of the next job, if there is one."),
  last_at: required(nullable(time), "The time of the last job, if there was one."),
  problem: required(nullable(text), "Why jobs are not being sent, if something prevents it."),
  warning: required(
    nullable(text),
    "How other schedulers would read the cron expression differently.",
  ),
});
const answers = { schedule: required(schedule, "The schedule.") };

export const SCHEDULE_ROUTES = {
  "GET /topics/{topic}/schedules": {
    operation: "listSchedules",
    effect: READ,
    does: "list the schedules of a queue or topic",
    path: { topic: topicField },
    answers: {
      schedules: required(list(schedule), "The schedules, by name."),
    },
  },
  "GET /topics/{topic}/schedules/{name}": {
    operation: "getSchedule",
    effect: READ,
    does: "return a schedule",
    path,
    answers,
  },
  "PUT /topics/{topic}/schedules/{name}": {
    operation: "setSchedule",
    effect: COORDINATOR_CHANGE,
    does: "create or replace a schedule",
    path,
    takes: {
      cron: optional(text, CRON),
      every_seconds: optional(interval, EVERY),
      zone: optional(text, "The time zone, such as Europe/Berlin. The default is UTC."),
      ...content,
      missed: optional(missed, `${MISSED} The default is latest.`),
    },
    rules: {
      needsOneOf: ["cron", "every_seconds"],
      excludes: { ...ONE_BODY, every_seconds: ["cron", "zone"] },
    },
    answers,
  },
  "POST /topics/{topic}/schedules/{name}/pause": {
    operation: "pauseSchedule",
    effect: COORDINATOR_CHANGE,
    does: "stop the ticks of a schedule until it is resumed",
    path,
    answers,
  },
  "POST /topics/{topic}/schedules/{name}/resume": {
    operation: "resumeSchedule",
    effect: COORDINATOR_CHANGE,
    does: "let a paused schedule continue, without the ticks of the pause",
    path,
    answers,
  },
  "POST /topics/{topic}/schedules/{name}/run": {
    operation: "runSchedule",
    effect: BY_REQUEST_ID,
    does: "add the job of a schedule now",
    path,
    takes: { request_id: requestId },
    answers: { address: required(text, "The address of the job, as TOPIC/PARTITION/OFFSET.") },
  },
  "DELETE /topics/{topic}/schedules/{name}": {
    operation: "deleteSchedule",
    effect: COORDINATOR_CHANGE,
    does: "delete a schedule",
    path,
    answers: confirmation,
    failure: {
      final: optional(
        flag,
        "With `no_such_schedule`, no attempt with this request id deletes one.",
      ),
    },
  },
} satisfies Declarations;
