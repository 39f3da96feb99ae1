/** This module recognises dead letters, which arrive like any message but may use the whole margin. */

import type { Principal } from "../../consensus/net/handshake/credentials.ts";
import { headersOf, recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import type { Writer } from "../../protocol/cluster/disk_writers.ts";
import { DEAD_GROUP_HEADER } from "../../protocol/jobs/jobs.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";

/** Returns undefined if the topic decides. The batch is opened only while some writers are refused. */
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
