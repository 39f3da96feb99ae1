/**
 * The managers add no partitions to a topic that holds job ids, because each id could then start a
 * second job beside its unfinished one. A topic without unfinished jobs runs no such risk.
 */

import type { Client } from "../../client/client.ts";
import type { TopicChange } from "../../client/topic_changes.ts";
import { HOLD_IDS } from "../../protocol/mod.ts";
import { countUnfinishedJobs } from "./unfinished_jobs.ts";

/** Returns whether a topic is known to have no unfinished job. */
export async function mayLiftHold(client: Client, topic: string): Promise<boolean> {
  const jobs = await countUnfinishedJobs(client, [topic]);
  return !("failure" in jobs) && jobs.unfinished === 0;
}

/** Makes a change while its topic holds no ids. The hold returns unless the change itself ends it. */
export async function changeWithoutHold(
  change: TopicChange,
  send: (change: TopicChange) => Promise<void>,
): Promise<void> {
  const setHold = (value: string | null) => {
    const unchanged = { partitions: null, retentionBytes: null, retentionMs: null };
    return send({ name: change.name, ...unchanged, options: [{ name: HOLD_IDS, value }] });
  };
  try {
    await setHold(null);
    await send(change);
  } catch (thrown) {
    await setHold("true");
    throw thrown;
  }
  if (!change.options.some(({ name }) => name === HOLD_IDS)) await setHold("true");
}
