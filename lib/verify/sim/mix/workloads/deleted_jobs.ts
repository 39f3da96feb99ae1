/** This module decides whether a retention limit has deleted the message of a job. */

import { parseJobAddress } from "../../../../protocol/jobs/job_address.ts";
import type { MixWorld } from "../world.ts";

/** A retention limit alone excuses nothing. The job's message must also be gone. */
export function isDeletedByRetention(
  { deployment, messages }: MixWorld,
  { address, addedMs }: { readonly address?: string | undefined; readonly addedMs: number },
): boolean {
  if (address === undefined) return false;
  const { topic, partition, offset } = parseJobAddress(address);
  const stored = deployment.metadata?.topics.get(topic)?.partitions[partition];
  return stored !== undefined && messages.mayHaveExpired(topic, addedMs) &&
    offset < deployment.startOffset(stored.raftGroupId);
}
