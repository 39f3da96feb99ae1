/** This module decides which groups and which jobs can be run again, and words the refusals. */

import { TrilogError } from "../../base/errors.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { THIS_GROUP, topicNoun } from "../../protocol/nouns.ts";
import { describeWorkMethod, hasEnded } from "../../protocol/mod.ts";
import { childHeaderIn, isRepairable } from "../../protocol/jobs/parent_link.ts";
import { callCoordinatorOf } from "../connection/coordinators.ts";
import type { EnqueueAccess } from "../jobs/enqueue.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import type { FoundInput } from "../search/search_types.ts";
import type { LeftOutReason } from "./rerun_types.ts";

export type RerunAccess = EnqueueAccess & SearchAccess;

export type Obstacle = LeftOutReason | "awaited" | "restarted";

/** Released programs know no further reason, so only the message of a report tells these apart. */
export function reportedReasonOf(obstacle: Obstacle): LeftOutReason {
  return obstacle === "awaited" ? "unfinished" : obstacle === "restarted" ? "no_input" : obstacle;
}

const REQUEST_TIMEOUT_MS = 5_000;

const INPUT_PROBLEMS: Readonly<Record<Exclude<FoundInput, "kept">, string>> = {
  shortened: "only a part of its input is stored, because that exceeded 256 KiB",
  omitted: "the queue's history is configured not to keep inputs",
  never_ran: "it never ran, and its history has no input for it",
  missing: "its input is no longer stored. Only a queue with a history keeps inputs",
};

export type GroupTopics = ReadonlySet<string>;

/** Rejects with `invalid_argument` if the group is debounced. */
export async function describeForRerun(
  client: RerunAccess,
  group: string,
): Promise<{ readonly topics: GroupTopics; readonly hasSteps: boolean }> {
  const { settings, lanes } = await callCoordinatorOf(
    client,
    group,
    describeWorkMethod,
    { group },
    REQUEST_TIMEOUT_MS,
  );
  if (settings.debounce === null) {
    return { topics: new Set(lanes.map(({ topic }) => topic)), hasSteps: settings.steps };
  }
  const reason = "it is debounced, so a rerun with an old input could replace a newer job with " +
    "the same key. Add a new job instead";
  throw new TrilogError("invalid_argument", `Cannot run jobs of ${group} again: ${reason}`);
}

/**
 * Returns whether a job is a dead child whose parent has been told of its death. The headers decide
 * for a job that has left the list of dead jobs.
 */
export function isReportedChild(
  { state, queue, headers, deathStamp, isReported }: SearchedJob,
): boolean {
  const child = state === "dead" ? childHeaderIn(headers, queue) : null;
  return isReported || (child !== null && (deathStamp === null || !isRepairable(child.link)));
}

/** Returns why a job cannot be run again, or null if it can. */
export function obstacleOf(
  job: SearchedJob,
  topics: GroupTopics,
): { readonly reason: Obstacle; readonly text: Text } | null {
  const { state, input, topic, queue, headers } = job;
  if (!hasEnded(state)) {
    return { reason: "unfinished", text: `it is still ${state}. Wait for its end, or cancel it` };
  }
  if (state === "dead" && childHeaderIn(headers, queue) !== null && !isReportedChild(job)) {
    const text = "its parent is waiting for it, and would not receive the result of a rerun. " +
      "Retry it instead";
    return { reason: "awaited", text };
  }
  if (job.restarts > 0) {
    const text =
      "it has restarted (continue-as-new), so a rerun would begin with the original input and " +
      "repeat all its earlier runs. Add a job with the state that it needs" +
      (state === "dead" ? ", or retry this one if it has sent no clean-up message" : "");
    return { reason: "restarted", text };
  }
  if (input !== "kept") {
    const reason = input === "shortened" ? "shortened_input" : "no_input";
    return { reason, text: INPUT_PROBLEMS[input] };
  }
  if (topics.has(topic)) return null;
  const text = sentence`its ${THIS_GROUP} no longer reads ${topicNoun(topic)}`;
  return { reason: "other_topic", text };
}
