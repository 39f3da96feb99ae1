/** This module recognises dead letters, which arrive like any message but may use the whole margin. */

import type { Principal } from "../../consensus/net/handshake/credentials.ts";
import { headersOf, recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import type { Writer } from "../../protocol/cluster/disk_writers.ts";
import { DEAD_GROUP_HEADER } from "../../protocol/jobs/jobs.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";

/**
 * Returns "transit" for dead letters from another server, and undefined to apply the topic's usual
 * rule. It decodes the batch only when the disk is nearly full.
 */
export function writerOf(
  { space }: ServedReplica,
  batch: Uint8Array,
  sender: Principal | null,
): Writer | undefined {
  if (sender?.kind !== "peer" || !space.isShort()) return undefined;
  const [first] = recordsAsStored(batch);
  return first && headersOf(first).some(({ key }) => key === DEAD_GROUP_HEADER)
    ? "transit"
    : undefined;
}
