/**
 * This module finds the dead jobs that earlier calls have run again. Such a job still matches a filter
 * if its call was interrupted, if it had to stay dead, or if only its history has it.
 */

import { RERUN_MARK, stemOfRerun } from "../../protocol/reruns.ts";
import { MAX_FOUND_JOBS } from "../../protocol/search.ts";
import { formatJobAddress } from "../jobs/job_address.ts";
import { isNewer } from "../search/find_job.ts";
import { allFoundJobs } from "../search/job_search.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import type { JobSearchFilter } from "../search/search_types.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { isOriginal, type Original, originalOf } from "./originals.ts";
import { stemsFor } from "./rerun_ids.ts";

/** A rerun is dated by the clock of the program that has added it. */
const CLOCK_SLACK_MS = 3_600_000;

export interface EarlierRerun {
  readonly id: string;
  readonly original: Original;
}

export class EarlierReruns {
  private readonly byStem = new Map<string, EarlierRerun[]>();

  /** Reads the reruns that the jobs which match a filter may have. */
  static async read(
    client: SearchAccess,
    group: string,
    filter: JobSearchFilter,
  ): Promise<EarlierReruns> {
    const found = new EarlierReruns();
    const diedSince = filter.state === "dead" ? filter.endedSince ?? 0 : 0;
    const since = Number(diedSince) - CLOCK_SLACK_MS;
    const options = { text: RERUN_MARK, key: filter.key, since, limit: MAX_FOUND_JOBS };
    for await (const job of allFoundJobs(client, group, options)) {
      const [stem, original] = [stemOfRerun(job.id), originalOf(job)];
      if (stem === null || original === null || original.stamp === null) continue;
      found.byStem.set(stem, [...found.byStem.get(stem) ?? [], { id: job.id!, original }]);
    }
    return found;
  }

  /** Returns the reruns of a job, and those of newer jobs with its id. */
  covering(job: SearchedJob): EarlierRerun[] {
    return stemsFor(job.id || formatJobAddress(job), job.queue)
      .flatMap((stem) => this.byStem.get(stem) ?? [])
      .filter(({ original }) =>
        original.topic === job.topic && (isOriginal(original, job) || isNewer(original, job))
      );
  }
}
