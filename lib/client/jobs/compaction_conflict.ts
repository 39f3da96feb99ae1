/**
 * A topic that a work group reads must not become compacted. That includes Kafka's share groups,
 * because a stored group does not say which protocol its workers use.
 */

import type { TopicOption } from "../../protocol/topics/topic_options.ts";
import { COMPACTION_DELETES_JOBS, compactionOf } from "../../protocol/topics/compaction.ts";
import type { Client } from "../client.ts";
import { workGroups } from "./work_groups.ts";

/** Returns why a topic's options must not change from `before` to `after`, or null if they may. */
export async function compactionConflict(
  client: Pick<Client, "partitionRequest">,
  topic: string,
  before: readonly TopicOption[],
  after: readonly TopicOption[],
): Promise<string | null> {
  if (compactionOf(before) !== null || compactionOf(after) === null) return null;
  if (!(await workGroups(client)).some(({ topics }) => topics.includes(topic))) return null;
  return `workers read it, and ${COMPACTION_DELETES_JOBS}. If you no longer need their jobs, ` +
    "run `trilog group delete` first";
}
