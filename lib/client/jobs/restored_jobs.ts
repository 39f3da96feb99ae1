/** This module finds out whether a restored cluster has the job that an earlier address named. */

import { TrilogError } from "../../base/errors.ts";
import { isNextRange, originMethod, type PinnedAddress } from "../../protocol/mod.ts";
import type { Managers } from "../connection/managers.ts";
import { ClusterRestoredError } from "../connection/succession.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";

const REQUEST_MS = 5_000;

export interface OriginAccess extends SearchAccess {
  readonly clusterId?: string | null;
  readonly managers: Pick<Managers, "request">;
}

/** Rejects with `no_such_job` if the backup lacked the job, whose address another job may have now. */
export async function restoredAddressOf(
  address: PinnedAddress,
  lost: OriginAccess,
  restored: OriginAccess,
): Promise<PinnedAddress> {
  const { topic, partition, offset, raftGroupId } = address;
  const { topic: origin } = await restored.managers.request(originMethod, { topic }, REQUEST_MS);
  // After a second restore, only the backup of the cluster in between is known.
  if (origin !== null && origin.clusterId !== lost.clusterId) throw new ClusterRestoredError();
  const saved = origin?.partitions[partition];
  // An address that was given as text may come from a client that has found the restore earlier.
  const isNewJob = raftGroupId === null && isNextRange(offset, saved?.endOffset ?? 0);
  if (isNewJob) return address;
  const isSameTopic = raftGroupId === null || raftGroupId === saved?.raftGroupId;
  if (saved === undefined || !isSameTopic || offset >= saved.endOffset) {
    const reason = "the cluster was restored from a backup that does not have it. Add it again";
    throw new TrilogError("no_such_job", `Cannot find job ${formatJobAddress(address)}: ${reason}`);
  }
  const { partitions } = await restored.topic(topic);
  return { ...address, raftGroupId: partitions[partition].raftGroupId };
}
