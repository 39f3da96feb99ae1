/** PURE. This module declares the route that runs finished jobs again. */

import { RERUN_TAG, RETIREMENT_OBSTACLES } from "../../../protocol/jobs/reruns.ts";
import { type Declarations, groupField } from "../schema/declaration.ts";
import { optional, record, required } from "../schema/object_schema.ts";
import { flag, list, matching, text, whole, word } from "../schema/schema.ts";
import { jobAddress, jobId, partitionId, pinHeader } from "./messages.ts";
import { searchConditions, searchOmission } from "./search.ts";
import { reported, skipReported, warnings } from "./groups.ts";
import { COORDINATOR_CHANGE } from "../../../base/requests/effects.ts";

/** The library refuses an empty condition, with a message that explains it. */
const condition = { ...text, describe: () => ({ type: "string", minLength: 1 }) };
const { address: _address, ...conditions } = searchConditions;
const filter = {
  ...conditions,
  id_prefix: { ...conditions.id_prefix, schema: condition },
  text: { ...conditions.text, schema: condition },
};
const FILTER_NAMES = Object.keys(filter) as (keyof typeof filter)[];

const leftOutJobs = record("LeftOutJobs", {
  reason: required(
    word(
      "unfinished",
      "cancelled_or_expired",
      "no_input",
      "shortened_input",
      "same_id",
      "other_topic",
      "changed",
    ),
    "Why the jobs were not run again.",
  ),
  count: required(whole, "Their number."),
  addresses: required(list(text), "The addresses of up to 100 of them."),
  message: required(text, "A sentence with their number and the reason."),
});

const stillDeadJobs = record("StillDeadJobs", {
  reason: required(word(...RETIREMENT_OBSTACLES, "old_server"), "Why the jobs were not cancelled."),
  count: required(whole, "Their number."),
  addresses: required(list(text), "The addresses of up to 100 of them."),
  message: required(text, "An explanation with their number and the reason."),
});

export const RERUN_ROUTES = {
  "POST /groups/{group}/rerun": {
    operation: "rerunJobs",
    effect: COORDINATOR_CHANGE,
    does:
      "add a new job with the input of a finished or dead one, or of each that matches a filter",
    path: { group: groupField },
    headers: pinHeader,
    takes: {
      address: optional(jobAddress, "The address of one job, which must meet any conditions."),
      id: optional(
        jobId,
        "The id of one job. It names the newest job that has it, which must meet any conditions.",
      ),
      ...filter,
      tag: optional(
        matching(RERUN_TAG, "1 to 40 letters, digits, dashes or underscores"),
        "The end of the new ids, `ID~rerun-TAG`. For an hour, a request with the same tag adds no job twice, so pass one to resume after a failure.",
      ),
      cancel_originals: optional(
        flag,
        "Whether a dead original is cancelled with its children, and passes on its signals. A queue always does that.",
      ),
      skip_reported: skipReported,
    },
    rules: {
      needsOneOf: ["address", "id", ...FILTER_NAMES.filter((name) => name !== "ignore_spacing")],
      excludes: { address: ["id"] },
    },
    answers: {
      tag: required(text, "The given tag, or else a random one."),
      added: required(whole, "The number of jobs that this request has added."),
      existing: required(
        whole,
        "The number of matching jobs that an earlier request with the tag had run again.",
      ),
      retired: required(whole, "The number of dead originals that this request has cancelled."),
      still_dead: required(list(stillDeadJobs), "The dead originals that were not cancelled."),
      reported,
      warnings,
      left_out: required(list(leftOutJobs), "The jobs that matched the filter and were left out."),
      omissions: required(list(searchOmission), "What the search could not examine."),
      address: optional(text, "For one job, the address of the new job."),
      partition_id: partitionId,
      id: optional(text, "For one job, the id of the new job."),
    },
  },
} satisfies Declarations;
