/** PURE. This module declares the route that returns all that is stored about one job. */

import { DETAILS_STATES } from "../../../protocol/jobs/job_history.ts";
import type { Declarations } from "../schema/declaration.ts";
import { optional, record, required } from "../schema/object_schema.ts";
import { flag, list, text, time, whole, word } from "../schema/schema.ts";
import { oneJob } from "./results.ts";
import { foundJob } from "./search.ts";
import { timeline } from "./steps.ts";
import { READ } from "../../../base/requests/effects.ts";

export const logLine = record("LogLine", {
  time: required(time, "The time on the worker's clock."),
  attempt: required(whole, "The number of the attempt that logged the line."),
  text: required(text, "The text, which may contain any character."),
});

export const JOB_HISTORY_ROUTES = {
  "GET /groups/{group}/job/history": {
    ...oneJob,
    operation: "getJobHistory",
    effect: READ,
    does: "return the input, result, errors, steps and log lines of a finished or unfinished job",
    answers: {
      job: required(foundJob, "The job, with its input, its result and its errors."),
      ...timeline,
      details: required(
        word(...DETAILS_STATES),
        "It is `kept` if the errors and steps are complete.",
      ),
      dropped_signals: optional(
        list(text),
        "The name of each signal that a finished job accepted and never consumed, oldest first. It is absent if there is none.",
      ),
      lines: required(list(logLine), "The log lines, oldest first."),
      lines_hidden: required(
        flag,
        "Whether the caller may not consume from the topic of the lines.",
      ),
    },
  },
} satisfies Declarations;
