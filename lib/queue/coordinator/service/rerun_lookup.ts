/** This module lets the id of a job lead to the rerun that has taken its place. */

import { stemsFor } from "../../client/rerun/rerun_ids.ts";
import { hasEnded, type PinnedAddress } from "../../protocol/mod.ts";
import { newestOf } from "../work_groups/results/job_index.ts";
import { isExpired, type StatusContext, statusOf } from "../work_groups/results/job_status.ts";

/**
 * Returns the newest rerun of an id if `holder`, the newest job with exactly that id, is cancelled or
 * forgotten. A signal also passes any other holder that has ended, unless the rerun is cancelled.
 */
export function rerunInPlaceOf(
  context: StatusContext,
  id: string,
  holder: PinnedAddress | null,
  isForSignal: boolean,
): PinnedAddress | null {
  const { group: { name, sharePartitions }, results } = context;
  const owner = sharePartitions.get(holder?.raftGroupId ?? "");
  if (results === undefined || (holder !== null && owner === undefined)) return null;
  const held = owner &&
    { ...statusOf(context, owner, holder!.offset), sharePartition: owner.number };
  const state = held?.state ?? "forgotten";
  const isGone = state === "cancelled" || state === "forgotten";
  if (!isGone && !(isForSignal && hasEnded(state))) return null;
  const reruns = stemsFor(id, name)
    .flatMap((stem) => results.rerunsWith(stem, (result) => !isExpired(context, result)));
  // An id may have been used again, and a rerun of its earlier job does not replace the later one.
  const newest = newestOf(held ? [held, ...reruns] : reruns);
  const place = sharePartitions.values().find(({ number }) => number === newest?.sharePartition);
  if (newest === null || place === undefined) return null;
  const rerun = statusOf(context, place, newest.offset);
  const { topic, partition, offset, raftGroupId } = rerun;
  return isGone || rerun.state !== "cancelled" ? { topic, partition, offset, raftGroupId } : null;
}
