/**
 * This module checks the settings in a request with the managers. Those settings come from the cache
 * of a server, or from the first attempt of a poll, so they may have been replaced long ago. An
 * outdated retention period would discard messages.
 */

import type { Client } from "../../client/client.ts";
import {
  metadataMethod,
  type QueueSettings,
  SQS_OPTION_PREFIX,
  topicOptionsMethod,
} from "../../protocol/mod.ts";
import { redriveOf } from "../../protocol/sqs_redrive.ts";
import type { WorkSettings } from "../../protocol/work.ts";

type Redrive = QueueSettings["redrive"];

/** How long a request waits for each response of the managers before it continues without them. */
const REQUEST_MS = 500;
const POLICY_OPTION = `${SQS_OPTION_PREFIX}RedrivePolicy`;
const consistency = "linearizable";

/**
 * Returns the settings that a queue has now. `group` has the settings of its work group, and `known`
 * those that this coordinator has last applied. Without the managers, the group keeps its redrive
 * policy, and messages are kept for the longest time that may be right.
 */
export async function confirmedSettings(
  client: Client,
  requested: QueueSettings,
  group: WorkSettings | undefined,
  known: QueueSettings | undefined,
): Promise<QueueSettings> {
  const { name } = requested;
  const applied = group === undefined ? requested.redrive : redriveOfGroup(group);
  try {
    const redrive = isSameRedrive(requested.redrive, applied)
      ? applied
      : await storedRedrive(client, name);
    const request = { topics: redrive ? [name, redrive.queue] : [name], consistency } as const;
    const { topics } = await client.managers.request(metadataMethod, request, REQUEST_MS);
    const find = (wanted: string) => topics.find((topic) => topic.name === wanted);
    const retentionMs = find(name)?.settings.retentionMs ?? requested.retentionMs;
    return { ...requested, retentionMs, redrive: redrive && find(redrive.queue) ? redrive : null };
  } catch {
    const periodsMs = [requested.retentionMs, known?.retentionMs ?? 0];
    const retentionMs = periodsMs.includes(0) ? 0 : Math.max(...periodsMs);
    return { ...requested, retentionMs, redrive: known === undefined ? applied : known.redrive };
  }
}

export function isSameRedrive(one: Redrive, other: Redrive): boolean {
  return one?.queue === other?.queue && one?.maxReceiveCount === other?.maxReceiveCount;
}

function redriveOfGroup({ deadLetters, retries }: WorkSettings): Redrive {
  return deadLetters ? { queue: deadLetters, maxReceiveCount: retries + 1 } : null;
}

/** The response has the options of all topics, so it is requested only if a policy would change. */
async function storedRedrive({ managers }: Client, name: string): Promise<Redrive> {
  const { topics } = await managers.request(topicOptionsMethod, { consistency }, REQUEST_MS);
  const options = topics.find(({ topic }) => topic === name)?.options;
  const redrive = redriveOf(options?.find((option) => option.name === POLICY_OPTION)?.value);
  return redrive?.queue === name ? null : redrive;
}
