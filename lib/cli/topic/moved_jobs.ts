/**
 * The number of a topic's partitions decides which of them has a job's id or key. New partitions
 * therefore admit a second job for a remembered id, and let a key's new jobs overtake its old ones.
 */

import { errorReason } from "../../base/async/failures.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import { hasJobIds } from "../../client/jobs/job_ids.ts";
import { settingsOfWork, workGroups } from "../../client/jobs/work_groups.ts";
import { countUnfinishedJobs, jobCountText, QUEUE_COUNT_TIMEOUT_MS } from "./unfinished_jobs.ts";

/** Throws unless it is known that new partitions would harm no job of the topic. */
export async function refuseMovedJobs(client: Client, topic: string): Promise<void> {
  const refusal = (code: TrilogError["code"], reason: string, cause?: unknown) =>
    new TrilogError(code, `Cannot add partitions to topic ${topic}: ${reason}`, { cause });
  const harm = await harmOf(client, topic).catch((thrown) => {
    const error = toTrilogError(thrown);
    const reason = `its job ids and ordered jobs could not be checked (${errorReason(error)}). ` +
      "To skip the check, add --accept-loss";
    throw refusal(error.code, reason, thrown);
  });
  if (harm !== null) throw refusal("invalid_argument", `${harm}, or add --accept-loss`);
}

async function harmOf(client: Client, topic: string): Promise<string | null> {
  if (await hasOrderedGroup(client, topic)) {
    const jobs = await countUnfinishedJobs(client, [topic], QUEUE_COUNT_TIMEOUT_MS);
    if ("failure" in jobs || jobs.unfinished > 0) {
      return `its jobs are ordered, and new ones could overtake ${jobCountText(jobs)}. ` +
        "Stop adding jobs and let them finish";
    }
  }
  if (!await hasJobIds(client, topic)) return null;
  return "it remembers job ids, and each of those could then start a second job. " +
    "Stop adding jobs with ids and wait until the ids have expired";
}

async function hasOrderedGroup(client: Client, topic: string): Promise<boolean> {
  const groups = (await workGroups(client)).filter(({ topics }) => topics.includes(topic));
  const settings = await Promise.all(groups.map(({ group }) => settingsOfWork(client, group)));
  return settings.some((one) => one?.ordered);
}
