/** This module finds one job by its address or its id, whether or not it has finished. */

import { TrilogError } from "../../../base/errors.ts";
import { visible } from "../../../base/visible.ts";
import { formatJobAddress } from "../jobs/job_address.ts";
import type { JobTarget } from "../jobs/job_status_reader.ts";
import { searchJobs } from "./job_search.ts";
import type { SearchAccess } from "./search_sources.ts";
import type { SearchedJob } from "./source_reads.ts";
import type { JobSearchOmission } from "./search_types.ts";

/** Returns the newest such job. Rejects with `no_such_job`, or `not_authorized` if it may be hidden. */
export async function findJob(
  client: SearchAccess,
  group: string,
  { address, id }: JobTarget,
): Promise<SearchedJob> {
  const filter = address === null ? { idPrefix: id! } : { address: formatJobAddress(address) };
  const omissions: JobSearchOmission[] = [];
  let after: string | null = null;
  do {
    const page = await searchJobs(client, group, { ...filter, after });
    const job = page.jobs.find((found) =>
      address === null
        ? found.id === id
        : found.raftGroupId === (address.raftGroupId ?? found.raftGroupId)
    );
    if (job !== undefined) return job;
    omissions.push(...page.omissions);
    after = page.next;
  } while (after !== null);
  const denial = omissions.find(({ kind }) => kind === "not_authorized");
  const detail = (denial ?? omissions[0])?.message.replace(/\.$/, "");
  const reason = detail === undefined
    ? `group ${group} has no such job`
    : `the search missed it. ${detail}`;
  const message = `Cannot find job ${filter.address ?? visible(id!)}: ${reason}`;
  throw new TrilogError(denial === undefined ? "no_such_job" : "not_authorized", message);
}
