/**
 * This module checks the settings in a request with the managers. Those settings come from the cache
 * of a server, or from the first attempt of a request, so they may have been replaced long ago. An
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
 * Returns the settings that a queue has now, or null if the managers do not respond. `group` has the
 * settings of its work group.
 */
export async function confirmedSettings(
  client: Client,
  requested: QueueSettings,
  group: WorkSettings | undefined,
): Promise<QueueSettings | null> {
  const { name } = requested;
  try {
    const redrive = isSameRedrive(requested.redrive, appliedRedrive(requested, group))
      ? requested.redrive
      : await storedRedrive(client, name);
    const request = { topics: redrive ? [name, redrive.queue] : [name], consistency } as const;
    const { topics } = await client.managers.request(metadataMethod, request, REQUEST_MS);
    const find = (wanted: string) => topics.find((topic) => topic.name === wanted);
    const retentionMs = find(name)?.settings.retentionMs ?? requested.retentionMs;
    return { ...requested, retentionMs, redrive: redrive && find(redrive.queue) ? redrive : null };
  } catch {
    return null;
  }
}

/**
 * Returns the settings to use without the managers. The group keeps its redrive policy, and messages
 * are kept for the longest time that may be right. `known` has the settings that this coordinator
 * has last applied.
 */
export function cautiousSettings(
  requested: QueueSettings,
  group: WorkSettings | undefined,
  known: QueueSettings | undefined,
): QueueSettings {
  const redrive = known === undefined ? appliedRedrive(requested, group) : known.redrive;
  return withLongerRetention({ ...requested, redrive }, known?.retentionMs ?? 0);
}

/** Returns settings with the longer of two retention periods. A period of 0 has no end. */
export function withLongerRetention(queue: QueueSettings, otherMs: number): QueueSettings {
  const periodsMs = [queue.retentionMs, otherMs];
  return { ...queue, retentionMs: periodsMs.includes(0) ? 0 : Math.max(...periodsMs) };
}

export function isSameRedrive(one: Redrive, other: Redrive): boolean {
  return one?.queue === other?.queue && one?.maxReceiveCount === other?.maxReceiveCount;
}

function appliedRedrive(requested: QueueSettings, group: WorkSettings | undefined): Redrive {
  if (group === undefined) return requested.redrive;
  const { deadLetters, retries } = group;
  return deadLetters ? { queue: deadLetters, maxReceiveCount: retries + 1 } : null;
}

/** The response has the options of all topics, so it is requested only if a policy would change. */
async function storedRedrive({ managers }: Client, name: string): Promise<Redrive> {
  const { topics } = await managers.request(topicOptionsMethod, { consistency }, REQUEST_MS);
  const options = topics.find(({ topic }) => topic === name)?.options;
  const redrive = redriveOf(options?.find((option) => option.name === POLICY_OPTION)?.value);
  return redrive?.queue === name ? null : redrive;
}
