/** The history of a queue holds the inputs of its jobs, so it must not outlive the queue's topic. */

import { resolvesWithin } from "../../base/async/retry.ts";
import { toTrilogError } from "../../base/errors.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import type { Client } from "../../client/client.ts";
import { ownHistoryTopics } from "../../client/jobs/group_configuration.ts";
import { findWorkGroup } from "../../client/jobs/work_group_lookup.ts";
import { deleteTopicMethod } from "../../protocol/mod.ts";
import { type ManagerCall, newRequestId } from "../shared/managers_client.ts";

/** A topic must stay deletable while its coordinator is unavailable, such as on a full disk. */
const LOOKUP_TIMEOUT_MS = 2_000;

/** Returns the topics of the history if `topic` is a queue's, or null if that is unknown. */
export async function historyOfQueue(client: Client, topic: string): Promise<string[] | null> {
  const topics = findWorkGroup(client, topic).then(
    (group) => group?.kind === "queue" ? ownHistoryTopics(topic, group.settings.history) : [],
    ignoreBecause("the deletion warns of an unknown history", null),
  );
  return await resolvesWithin(client.clock, LOOKUP_TIMEOUT_MS, topics) ? await topics : null;
}

/** Returns the topics that it has deleted. The queue's topic is gone, so a failure is only a warning. */
export async function deleteHistory(
  callManager: ManagerCall,
  queue: string,
  topics: readonly string[] | null,
  warn: (warning: string) => void,
): Promise<string[]> {
  const advice = `To delete it, run \`trilog job delete-queue ${argumentWord(queue)}\``;
  if (topics === null) warn(`if ${queue} was a queue, its history remains. ${advice}`);
  const deleted: string[] = [];
  for (const name of topics ?? []) {
    try {
      await callManager(deleteTopicMethod, {
        requestId: newRequestId(),
        name,
        protectsJobs: false,
      });
      deleted.push(name);
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      if (code !== "no_such_topic") {
        warn(`the history in ${name} may remain. ${message}. ${advice}`);
      }
    }
  }
  return deleted;
}
