/** This module finds the rerun that has taken the place of a job, and the jobs that a retry skips. */

import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import { rerunsOfId, stemsFor } from "../../../client/rerun/rerun_ids.ts";
import { type ExpectedJobs, hasEnded, type PinnedAddress } from "../../../protocol/mod.ts";
import type { GroupMachine } from "../../machine.ts";
import type { SharePartition } from "../table/work_group.ts";
import { type IdentifiedJob, newestOf } from "../results/job_index.ts";
import { isExpired, type StatusContext, statusOf } from "../results/job_status.ts";
import { isReportedChild } from "../../workflows/children.ts";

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
  const reruns = rerunsOfId(
    id,
    name,
    (stem) => results.rerunsWith(stem, (result) => !isExpired(context, result)),
  );
  // An id may have been used again, and a rerun of its earlier job does not replace the later one.
  const newest = newestOf(held ? [held, ...reruns] : reruns);
  const place = sharePartitions.values().find(({ number }) => number === newest?.sharePartition);
  if (newest === null || place === undefined) return null;
  const rerun = statusOf(context, place, newest.offset);
  const { topic, partition, offset, raftGroupId } = rerun;
  return isGone || rerun.state !== "cancelled" ? { topic, partition, offset, raftGroupId } : null;
}

/** Removes and counts the dead jobs whose work a rerun or a singleton job has taken over. */
export function withoutOriginals(
  context: StatusContext,
  records: GroupMachine["records"],
  ranges: readonly ExpectedJobs[],
): { readonly jobs: ExpectedJobs[]; readonly originals: number } {
  const owners = ownersOf(context);
  const { kept, removed } = without(
    ranges,
    ({ sharePartition }, offset) =>
      (owners.has(sharePartition) &&
        records.get(sharePartition, offset)?.lifetime?.succession === "followed") ||
      rerunOf(context, sharePartition, offset, owners) !== null,
  );
  return { jobs: kept, originals: removed };
}

/** Removes and counts the dead children whose parents already know that they failed. */
export function withoutReported(
  machine: GroupMachine,
  group: string,
  ranges: readonly ExpectedJobs[],
): { readonly kept: readonly ExpectedJobs[]; readonly reported: number } {
  if (machine.records.isEmpty) return { kept: ranges, reported: 0 };
  const { kept, removed } = without(ranges, ({ sharePartition, state, stamp }, offset) => {
    const owner = machine.sharePartition(sharePartition);
    const record = machine.records.get(sharePartition, offset);
    return state === "dead" && owner?.group === group && !record?.lifetime?.isCleanedUp &&
      isReportedChild(record) &&
      owner.table.at(offset)?.diedAtMs === stamp;
  });
  return { kept, reported: removed };
}

/** Counts such children, and the jobs that refuse retries, among the dead jobs without a dead letter. */
export function countDead(
  machine: GroupMachine,
  group: string,
): { readonly reported: number; readonly cleanedUp: number } {
  const counts = { reported: 0, cleanedUp: 0 };
  for (const { number, table } of machine.sharePartitionsOf(group)) {
    for (const { from, to } of table.listIn(["dead"])) {
      for (const record of machine.records.within(number, from, to)) {
        if (record.lifetime?.isCleanedUp) counts.cleanedUp += 1;
        else if (isReportedChild(record)) counts.reported += 1;
      }
    }
  }
  return counts;
}

function without(
  ranges: readonly ExpectedJobs[],
  isRemoved: (range: ExpectedJobs, offset: number) => boolean,
): { kept: ExpectedJobs[]; removed: number } {
  const kept: ExpectedJobs[] = [];
  let removed = 0;
  for (const range of ranges) {
    let { from } = range;
    for (let offset = from; offset < range.to; offset += 1) {
      if (!isRemoved(range, offset)) continue;
      removed += 1;
      kept.push({ ...range, from, to: offset });
      from = offset + 1;
    }
    kept.push({ ...range, from });
  }
  return { kept: kept.filter(({ from, to }) => from < to), removed };
}

function ownersOf({ group }: StatusContext): Map<number, SharePartition> {
  return new Map(group.sharePartitions.values().map((one) => [one.number, one]));
}

/**
 * Returns the newest rerun of an unfinished job, or null. A dead rerun counts too, because a retry of
 * both jobs would do their work twice.
 */
export function rerunOf(
  context: StatusContext,
  sharePartition: number,
  offset: number,
  owners: ReadonlyMap<number, SharePartition> = ownersOf(context),
): IdentifiedJob | null {
  const { group, results } = context;
  const owner = owners.get(sharePartition);
  if (results === undefined || owner === undefined) return null;
  const { topic, partition } = owner;
  const job = results.idOf(sharePartition, offset);
  const name = job?.id ?? formatJobAddress({ topic, partition, offset });
  const reruns = stemsFor(name, group.name, job?.isImitation ?? false)
    .flatMap((stem) => results.rerunsWith(stem, ({ outcome }) => outcome !== "cancelled"))
    .filter((rerun) => owners.get(rerun.sharePartition)?.topic === topic);
  const newest = newestOf(job ? [job, ...reruns] : reruns);
  return newest === job ? null : newest;
}
