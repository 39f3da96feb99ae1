/** This module finds one job by its address or its id, whether or not it has finished. */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";
import { stemOfJob } from "../../protocol/jobs/reruns.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { PinnedAddress } from "../../protocol/mod.ts";
import { rerunsOfId, sharedPrefixOf, stemsFor } from "../rerun/rerun_ids.ts";
import { allFoundJobs } from "./job_search.ts";
import type { SearchAccess } from "./search_sources.ts";
import type { SearchedJob } from "./source_reads.ts";
import type { JobSearchOmission } from "./search_types.ts";

export type JobAge = Pick<SearchedJob, "offset" | "enqueuedAtMs"> & {
  readonly raftGroupId?: string;
};

/** Offsets decide within a partition, and the producers' timestamps between partitions. */
export function isNewer(job: JobAge, other: JobAge | undefined): boolean {
  if (other === undefined) return true;
  const laterMs = (job.enqueuedAtMs ?? 0) - (other.enqueuedAtMs ?? 0);
  return job.raftGroupId === other.raftGroupId || laterMs === 0
    ? job.offset > other.offset
    : laterMs > 0;
}

/**
 * Returns the newest such job. An id whose job is cancelled or forgotten leads to its newest rerun.
 * Rejects with `no_such_job`, or `not_authorized` if the job may be hidden.
 */
export async function findJob(
  client: SearchAccess,
  group: string,
  { address, id }: { readonly address: PinnedAddress | null; readonly id: string | null },
): Promise<SearchedJob> {
  const filter = address === null
    ? { idPrefix: sharedPrefixOf(id!) }
    : { address: formatJobAddress(address) };
  const omissions: JobSearchOmission[] = [];
  const jobs = allFoundJobs(client, group, filter, (omission) => omissions.push(omission));
  const job =
    await (address === null ? newestWithId(jobs, id!, group) : firstIn(jobs, address.raftGroupId));
  if (job !== undefined) return job;
  const denial = omissions.find(({ kind }) => kind === "not_authorized");
  const detail = (denial ?? omissions[0])?.message.replace(/\.$/, "");
  const reason = detail === undefined
    ? sentence`${groupNoun(group)} has no such job`
    : sentence`the search missed it. ${detail}`;
  const message = sentence`Cannot find job ${filter.address ?? visible(id!)}: ${reason}`;
  throw new TrilogError(denial === undefined ? "no_such_job" : "not_authorized", message);
}

async function firstIn(jobs: AsyncIterable<SearchedJob>, raftGroupId: string | null) {
  for await (const job of jobs) {
    if (job.raftGroupId === (raftGroupId ?? job.raftGroupId)) return job;
  }
  return undefined;
}

/** A cancelled job is listed by the time of its cancellation, so newer jobs may follow it. */
async function newestWithId(jobs: AsyncIterable<SearchedJob>, id: string, group: string) {
  const stems: (string | null)[] = [...stemsFor(id, group, true), ...stemsFor(id, group, false)];
  const newestByStem = new Map<string | null, SearchedJob>();
  let holder: SearchedJob | undefined;
  for await (const job of jobs) {
    const stem = stemOfJob(job);
    if (job.id === id && isNewer(job, holder)) {
      if (job.state !== "cancelled") return job;
      holder = job;
    } else if (stems.includes(stem) && isNewer(job, newestByStem.get(stem))) {
      newestByStem.set(stem, job);
    }
  }
  const reruns = [...newestByStem.values()];
  return rerunsOfId(id, group, (stem) => reruns.filter((job) => stemOfJob(job) === stem))
    .reduce((newest, job) => isNewer(job, newest) ? job : newest, holder);
}
