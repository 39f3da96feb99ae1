/** This module finds the rerun that has taken the place of a job. */

import { formatJobAddress } from "../../client/jobs/job_address.ts";
import { stemsFor } from "../../client/rerun/rerun_ids.ts";
import { type ExpectedJobs, hasEnded, type PinnedAddress } from "../../protocol/mod.ts";
import type { SharePartition } from "../machine.ts";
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

/** Removes the dead jobs that have a rerun from ranges of dead jobs, and counts them. */
export function withoutOriginals(
  context: StatusContext,
  ranges: readonly ExpectedJobs[],
): { readonly jobs: ExpectedJobs[]; readonly originals: number } {
  const owners = new Map(context.group.sharePartitions.values().map((one) => [one.number, one]));
  const jobs: ExpectedJobs[] = [];
  let originals = 0;
  for (const range of ranges) {
    let { from } = range;
    for (let offset = from; offset < range.to; offset += 1) {
      if (!hasRerun(context, owners, range.sharePartition, offset)) continue;
      originals += 1;
      jobs.push({ ...range, from, to: offset });
      from = offset + 1;
    }
    jobs.push({ ...range, from });
  }
  return { jobs: jobs.filter(({ from, to }) => from < to), originals };
}

/** A dead rerun counts too, because a retry of both jobs would do their work twice. */
function hasRerun(
  context: StatusContext,
  owners: ReadonlyMap<number, SharePartition>,
  sharePartition: number,
  offset: number,
): boolean {
  const { group, results } = context;
  const owner = owners.get(sharePartition);
  if (results === undefined || owner === undefined) return false;
  const { topic, partition } = owner;
  const job = results.idOf(sharePartition, offset);
  const reruns = stemsFor(job?.id ?? formatJobAddress({ topic, partition, offset }), group.name)
    .flatMap((stem) => results.rerunsWith(stem, ({ outcome }) => outcome !== "cancelled"))
    .filter((rerun) => owners.get(rerun.sharePartition)?.topic === topic);
  return newestOf(job ? [job, ...reruns] : reruns) !== job;
}
