/**
 * This module finds the dead jobs that earlier calls have run again. Such a job still matches a filter
 * if its call was interrupted, if it had to stay dead, or if only its history has it.
 */

import { RERUN_MARK, stemOfJob } from "../../protocol/jobs/reruns.ts";
import { MAX_FOUND_JOBS } from "../../protocol/topics/search.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";
import { isNewer, type JobAge } from "../search/find_job.ts";
import { allFoundJobs } from "../search/job_search.ts";
import type { SearchAccess } from "../search/search_sources.ts";
import type { JobSearchFilter } from "../search/search_types.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { isOriginal, type Original, originalOf } from "./originals.ts";
import { sharedPrefixOf, stemsFor } from "./rerun_ids.ts";

/** A rerun is dated by the clock of the program that has added it. */
const CLOCK_SLACK_MS = 3_600_000;

export interface EarlierRerun extends JobAddress, JobAge {
  readonly id: string;
  readonly isDead: boolean;
  /** It is null if the rerun's headers are no longer stored, or if a release before 0.7.0 added it. */
  readonly original: Original | null;
}

export class EarlierReruns {
  private readonly byStem = new Map<string, EarlierRerun[]>();

  /** Reads the reruns that the jobs which match a filter may have. */
  static ofMatches(
    client: SearchAccess,
    group: string,
    { state, endedSince = 0 }: JobSearchFilter,
  ): Promise<EarlierReruns> {
    const sinceMs = state === "dead" ? Number(endedSince) : 0;
    // The key is no condition, because a rerun whose message is deleted would not meet it.
    return new EarlierReruns().read(client, group, { text: RERUN_MARK }, sinceMs);
  }

  static ofJob(client: SearchAccess, job: SearchedJob): Promise<EarlierReruns> {
    const idPrefix = sharedPrefixOf(nameOf(job));
    return new EarlierReruns().read(client, job.queue, { idPrefix }, job.enqueuedAtMs ?? 0);
  }

  /** Returns the reruns with the id of a job that were added after it, newest first. */
  after(job: SearchedJob): EarlierRerun[] {
    return this.withIdOf(job).filter((rerun) => isNewer(rerun, job))
      .sort((one, other) => isNewer(one, other) ? -1 : 1);
  }

  /** Returns the reruns that do the work of a dead or retired job, or of a newer one with its id. */
  covering(job: SearchedJob): EarlierRerun[] {
    return this.withIdOf(job).filter((rerun) => {
      const { original } = rerun;
      // A dead rerun is also replaced by a later one that names their common original.
      const isJudgedByAge = original === null || stemOfJob(job) !== null;
      if (job.state === "dead" && isJudgedByAge && isNewer(rerun, job)) return true;
      return original !== null && original.stamp !== null &&
        (isOriginal(original, job) || isNewer(original, job));
    });
  }

  private withIdOf(job: SearchedJob): EarlierRerun[] {
    return stemsFor(nameOf(job), job.queue, job.isImitation)
      .flatMap((stem) => this.byStem.get(stem) ?? [])
      .filter(({ topic }) => topic === job.topic);
  }

  private async read(
    client: SearchAccess,
    group: string,
    filter: JobSearchFilter,
    sinceMs: number,
  ): Promise<this> {
    const options = { ...filter, since: sinceMs - CLOCK_SLACK_MS, limit: MAX_FOUND_JOBS };
    for await (const job of allFoundJobs(client, group, options)) {
      const stem = stemOfJob(job);
      if (stem !== null) this.byStem.set(stem, [...this.byStem.get(stem) ?? [], summaryOf(job)]);
    }
    return this;
  }
}

function nameOf(job: SearchedJob): string {
  return job.id || formatJobAddress(job);
}

function summaryOf(job: SearchedJob): EarlierRerun {
  const { topic, partition, offset, raftGroupId, enqueuedAtMs } = job;
  const place = { topic, partition, offset, raftGroupId, enqueuedAtMs };
  return { ...place, id: job.id!, isDead: job.state === "dead", original: originalOf(job) };
}
