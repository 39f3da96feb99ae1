/** This module warns that adding partitions to a topic weakens the deduplication of job ids. */

import { toTrilogError } from "../../base/errors.ts";
import { ID_HASH_BYTES } from "../../partition/id_table.ts";
import { findIdMethod } from "../../protocol/mod.ts";
import type { QueueFlags } from "../../terminal/common_flags.ts";
import { withClient } from "../shared/queue_client.ts";

/**
 * The maximum number of partitions that are asked whether they remember job ids. Job ids are spread
 * across partitions by their hash, so it is enough to ask some of the partitions.
 */
const MAX_ASKED_PARTITIONS = 32;
const REQUEST_MS = 1_000;

/**
 * Returns the warning if the topic remembers job ids and `count`, the requested number of
 * partitions, is more than it has now. A failed check gives a warning too, because it must not
 * prevent the partitions from being added.
 */
export function jobIdWarning(
  flags: QueueFlags,
  topic: string,
  count: number,
): Promise<string | null> {
  return withClient(flags, async (client) => {
    const { partitions } = await client.topic(topic);
    if (count <= partitions.length) return null;
    const request = { idHash: new Uint8Array(ID_HASH_BYTES) };
    const hasIds = ({ partition }: { readonly partition: number }) =>
      client.partitionRequest(topic, partition, findIdMethod, request, { deadlineMs: REQUEST_MS })
        .then(({ ids }) => ids > 0);
    const results = await Promise.allSettled(partitions.slice(0, MAX_ASKED_PARTITIONS).map(hasIds));
    if (!results.some((result) => result.status === "fulfilled" && result.value)) {
      const failure = results.find((result) => result.status === "rejected");
      return failure === undefined ? null : uncheckedWarning(topic, failure.reason);
    }
    return `warning: topic ${topic} remembers job ids, and an id may now select another partition. ` +
      "Until the current ids expire, a job that is enqueued again may not be recognised as a " +
      "duplicate";
  }).catch((thrown) => uncheckedWarning(topic, thrown));
}

function uncheckedWarning(topic: string, thrown: unknown): string {
  return `warning: if topic ${topic} remembers job ids, a job that is enqueued again may not be ` +
    `recognised as a duplicate. The check for ids has failed. ${toTrilogError(thrown).message}`;
}
