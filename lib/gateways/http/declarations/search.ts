/** PURE. This module declares the routes that search for jobs. */

import { INPUT_STATES } from "../../../protocol/jobs/job_history.ts";
import {
  DEFAULT_FOUND_JOBS,
  MAX_FOUND_JOBS,
  SEARCHED_STATES,
} from "../../../protocol/topics/search.ts";
import { type Declarations, groupField } from "../schema/declaration.ts";
import { optional, record, required, withDefault } from "../schema/object_schema.ts";
import {
  flag,
  integer,
  list,
  name,
  nullable,
  seconds,
  text,
  time,
  timeOrAge,
  whole,
  word,
} from "../schema/schema.ts";
import { attempt, obstacleField } from "./groups.ts";
import { addressField, jobAddress, storedContent } from "./messages.ts";
import { anyJson } from "./workers.ts";
import { READ } from "../../../base/requests/effects.ts";

const state = word(...SEARCHED_STATES);

/** The conditions of a search. A job must meet all that are given. */
export const searchConditions = {
  address: optional(jobAddress, "The address of the job."),
  id_prefix: optional(text, "The beginning of the job's id, or all of it."),
  key: optional(text, "The whole key of the job."),
  state: optional(state, "The state of the job."),
  text: optional(text, "A text in the job's id, key, input, result or errors, in any letter case."),
  ignore_spacing: optional(
    flag,
    "Whether `text` ignores the white space around JSON's punctuation.",
  ),
  since: optional(timeOrAge, "The earliest `time` of the job, or a duration ago, such as `24h`."),
  until: optional(timeOrAge, "The latest `time` of the job, or a duration ago."),
  ended_since: optional(
    timeOrAge,
    "The earliest time at which the job finished or died, or a duration ago.",
  ),
  ended_until: optional(
    timeOrAge,
    "The latest time at which the job finished or died, or a duration ago.",
  ),
};

export const foundJob = record("FoundJob", {
  group: groupField,
  address: addressField,
  count: required(whole, "The number of adjacent jobs that this one stands for, usually 1."),
  id: required(nullable(text), "The id of the job, if it has one."),
  state: required(state, "The state of the job."),
  time: required(
    time,
    "The time at which the job finished, or at which it was added if it is unfinished or dead.",
  ),
  attempts: required(whole, "The number of attempts so far, including a running one."),
  input: required(word(...INPUT_STATES), "It is `kept` if the response has the whole message."),
  ...storedContent,
  result: required(anyJson, "The value of a job that is done, or null."),
  errors: required(list(attempt), "The failed attempts, oldest first."),
  enqueued_at: required(nullable(time), "The time at which the job was added, if it is known."),
  ready_at: required(nullable(time), "The time at which the job becomes or became ready."),
  ended_at: required(nullable(time), "The time at which the job finished or died."),
  run_seconds: required(nullable(seconds()), "The duration of the attempt that completed the job."),
  superseded: optional(flag, "It is true if a newer job has replaced this one, or else absent."),
  successor: optional(text, "The address of the job that has superseded this one."),
  restarts: optional(whole, "How often the job has restarted. It is absent if it never has."),
  obstacle: obstacleField,
});

export const searchOmission = record("SearchOmission", {
  group: required(nullable(name), "The affected group, or null if it is unknown."),
  kind: required(
    word("gap", "removed", "no_history", "not_authorized", "unavailable"),
    "Why some jobs were not examined.",
  ),
  since: required(nullable(time), "The start of the affected period, if it is known."),
  until: required(nullable(time), "The end of the affected period, if it is known."),
  message: required(text, "An explanation for people."),
});

const search = {
  takes: {
    group: optional(
      name,
      "The queue or work group to search. The default is all that the caller may read.",
    ),
    ...searchConditions,
    after: optional(text, "The `next` of the previous page of the same search."),
    limit: withDefault(
      integer(1, MAX_FOUND_JOBS),
      DEFAULT_FOUND_JOBS,
      "The maximum number of jobs.",
    ),
  },
  answers: {
    jobs: required(
      list(foundJob),
      "The jobs. The list may be empty although further pages follow.",
    ),
    omissions: required(list(searchOmission), "What this page could not examine."),
    searched_back_to: required(nullable(time), "How far the search has come, or null at its end."),
    next: required(nullable(text), "The `after` of the next page, or null on the last page."),
  },
};

export const SEARCH_ROUTES = {
  "GET /jobs/search": {
    operation: "searchJobs",
    effect: READ,
    does: "find finished and unfinished jobs, newest first",
    ...search,
  },
  "POST /jobs/search": {
    operation: "searchJobsWithBody",
    effect: READ,
    does: "find jobs like GET, with a cursor of hundreds of groups that would not fit into a URL",
    ...search,
  },
} satisfies Declarations;
