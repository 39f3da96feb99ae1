/**
 * `trilog work` and the HTTP route `take` name a topic and a group, and declare no queue. Their first
 * request would create a group without steps, so a missing queue is created before it.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { queueKindOf } from "../../protocol/jobs/queue_terms.ts";
import { type ConfigurationAccess, recreateHistory } from "../jobs/group_configuration.ts";
import { JobGroup } from "../jobs/job_group.ts";
import type { JobIdAccess } from "../jobs/job_ids.ts";
import type { JobGroupOptions } from "../jobs/job_types.ts";
import { findWorkGroup, type FoundWorkGroup } from "../jobs/work_group_lookup.ts";

type Access = ConfigurationAccess & JobIdAccess;

export interface WorkerGroup {
  readonly topic: string;
  readonly group: string;
  /** The settings of a new queue. Without `from`, no second group is created on a queue's topic. */
  readonly settings: JobGroupOptions;
  /** How the caller's user gives `from`, such as `--from`. */
  readonly fromName: string;
}

/** `onWarning` is told if the user may create a queue only without one of the defaults. */
export async function prepareWorkerGroup(
  client: Access,
  { topic, group, settings, fromName }: WorkerGroup,
  onWarning: (warning: string) => void,
): Promise<void> {
  const found = await findIfVisible(client, group);
  if (found === "hidden") return;
  if (found !== null) return await recreateHistory(client, group, found.settings.history);
  if (group !== topic && settings.from === undefined && await isQueue(client, topic)) {
    const reason =
      `${topic} is a queue, and a new group would run all its jobs again. To work on ` +
      `the queue, use the group ${topic}. To add a second group, give ${fromName} as earliest or latest`;
    throw new TrilogError("invalid_argument", `Cannot create group ${group}: ${reason}`);
  }
  if (queueKindOf(group, [topic]) === null) return;
  await new JobGroup(client, group).declare({ ...settings, topics: [topic] }, {
    ifMissing: true,
    onWarning,
  });
}

/** A lookup that is refused counts as an existing group, and the worker's own request decides. */
function findIfVisible(client: Access, group: string): Promise<FoundWorkGroup | "hidden" | null> {
  return findWorkGroup(client, group).catch((thrown) => {
    if (toTrilogError(thrown).code === "not_authorized") return "hidden";
    throw thrown;
  });
}

async function isQueue(client: Access, name: string): Promise<boolean> {
  const found = await findIfVisible(client, name);
  return found !== "hidden" && found?.kind === "queue";
}
