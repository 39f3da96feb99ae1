/**
 * This module runs all jobs that match a filter again, oldest first and with bounded memory.
 * DESIGN.md in this folder explains its two passes.
 */

import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/text/units.ts";
import { MAX_FOUND_JOBS } from "../../protocol/topics/search.ts";
import type { JobAddress } from "../../protocol/jobs/job_address.ts";
import { requireKnownOptions } from "../options.ts";
import { sendInChunks } from "../queues/queue_batches.ts";
import { isNewer, type JobAge } from "../search/find_job.ts";
import { allFoundJobs } from "../search/job_search.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { FILTER_NAMES, searchQueryOf } from "../search/search_options.ts";
import type { JobSearchFilter, JobSearchOmission } from "../search/search_types.ts";
import { EarlierReruns } from "./earlier_reruns.ts";
import { JobTally, MAX_LISTED } from "./job_tally.ts";
import { isOriginal, repeatsDeath } from "./originals.ts";
import { isRerunWith, rerunIdOf } from "./rerun_ids.ts";
import { withTagAdvice } from "./rerun_job.ts";
import { rerunOf, tagOf } from "./rerun_message.ts";
import {
  describeForRerun,
  type GroupTopics,
  isReportedChild,
  type Obstacle,
  obstacleOf,
  reportedReasonOf,
  type RerunAccess,
} from "./rerun_rules.ts";
import type { FullRerunReport, RerunOptions } from "./rerun_types.ts";
import { Retirements } from "./retirements.ts";

/** The size of the jobs that are held at a time, with an estimate of their objects. */
const PERIOD_BYTES = 8 * 1024 * 1024;
const JOB_OBJECT_BYTES = 512;

const CAUSES: Readonly<Record<Obstacle, string>> = {
  unfinished: "still waiting or running",
  awaited: "whose parent is waiting for a retry. Retry such jobs instead",
  cancelled_or_expired: "in the state cancelled or expired. To include such jobs, name that " +
    "state in the filter",
  restarted: "with restarts (continue-as-new), because a rerun would begin with the original " +
    "input and repeat all earlier runs",
  no_input: "without a stored input",
  shortened_input: "whose input was too large to be stored in full",
  same_id: "whose id already has a rerun",
  other_topic: "of a topic that the group no longer reads",
  changed: "that someone retried, cancelled or removed meanwhile",
};

/** Inclusive bounds on the times of jobs. */
interface Period {
  readonly since: number;
  until: number;
}

/** What the first pass keeps of a job that is to run again. */
interface ChosenJob extends JobAddress, JobAge {
  readonly timeMs: number;
  readonly bytes: number;
}

/** A search ignores an undefined condition, so an unset variable would select more jobs. */
export function requireDefinedConditions(filter: JobSearchFilter): void {
  const unset = Object.entries(filter).find(([, condition]) => condition === undefined);
  if (unset === undefined) return;
  const reason = `the condition ${unset[0]} is undefined. Give it a value, or omit it`;
  throw new TrilogError("invalid_argument", `Cannot run jobs again: ${reason}`);
}

/** Rejects with `invalid_argument` for an empty filter, or a group whose jobs cannot be run again. */
export async function rerunJobs(
  client: RerunAccess,
  group: string,
  filter: JobSearchFilter,
  options: RerunOptions = {},
  periodBytes: number = PERIOD_BYTES,
): Promise<FullRerunReport> {
  const run = await prepareRerun(client, group, filter, options, periodBytes);
  return await run();
}

/** Makes the checks of {@link rerunJobs}, and returns the function that adds the jobs. */
export async function prepareRerun(
  client: RerunAccess,
  group: string,
  filter: JobSearchFilter,
  options: RerunOptions,
  periodBytes: number = PERIOD_BYTES,
): Promise<() => Promise<FullRerunReport>> {
  const tag = tagOf(options, () => client.newRequestId());
  requireKnownOptions(filter, FILTER_NAMES);
  const { ignoreSpacing: _, ...conditions } = searchQueryOf(filter).filter;
  if (Object.values(conditions).every((condition) => condition === null)) {
    const reason = "the filter is empty. Name a job, or give a condition such as a state or a time";
    throw new TrilogError("invalid_argument", `Cannot run jobs again: ${reason}`);
  }
  // A search ignores an empty text, so an unset variable would select all jobs in a state.
  if (filter.idPrefix === "" || filter.text === "") {
    const reason = `the ${filter.text === "" ? "text" : "id prefix"} is empty`;
    throw new TrilogError(
      "invalid_argument",
      `Cannot run jobs again: ${reason}, so it would match every job. Give it a value, or omit it ` +
        "if the other conditions are enough",
    );
  }
  const { topics } = await describeForRerun(client, group);
  return () => new BulkRerun(client, group, topics, tag, options, periodBytes).run(filter);
}

class BulkRerun {
  private readonly leftOut = new JobTally<Obstacle>((jobs, reason) =>
    `Left out ${jobs} ${CAUSES[reason]}.`
  );
  private readonly omissions = new Map<string, JobSearchOmission>();
  /** The newest job for each new id. */
  private readonly chosen = new Map<string, ChosenJob>();
  /** The new ids that an earlier call with this tag has added. */
  private readonly existing = new Set<string>();
  private readonly retirements: Retirements;
  private earlier: EarlierReruns | null = null;
  private added = 0;
  private sentCount = 0;
  private reported = 0;

  constructor(
    private readonly client: RerunAccess,
    private readonly group: string,
    private readonly topics: GroupTopics,
    private readonly tag: string,
    private readonly options: RerunOptions,
    private readonly periodBytes: number,
  ) {
    this.retirements = new Retirements(client, group, options);
  }

  async run(filter: JobSearchFilter): Promise<FullRerunReport> {
    const jobs = await this.survey(filter);
    const { chosen, retirements } = this;
    try {
      await retirements.flush();
      for (const period of periodsOf([...chosen.values()], this.periodBytes)) {
        await this.add(jobs ?? await this.jobsOf({ ...filter, ...period }));
      }
    } catch (thrown) {
      const unsent = chosen.size - this.sentCount;
      const action = unsent === 0
        ? "cancel the dead originals of the new jobs"
        : `run the last ${unsent} of ${counted(chosen.size, "job")} again`;
      throw withTagAdvice(toTrilogError(thrown), this.tag, action);
    }
    const { tag, added, existing: { size: existing }, sentCount } = this;
    if (sentCount < chosen.size) this.leftOut.add("changed", null, chosen.size - sentCount);
    const leftOut = this.leftOut.list()
      .map(({ reason, ...jobs }) => ({
        reason: reportedReasonOf(reason),
        ...jobs,
      }));
    const omissions = [...this.omissions.values()];
    const reported = this.reported > 0 && { reported: this.reported };
    return { tag, added, existing, ...retirements.report, ...reported, leftOut, omissions };
  }

  /** Chooses the jobs to run again. Returns them, or null if they may not fit into one period. */
  private async survey(filter: JobSearchFilter): Promise<SearchedJob[] | null> {
    let jobs: SearchedJob[] | null = [];
    let totalBytes = 0;
    for await (const job of this.search(filter, this.omissions)) {
      if (isRerunWith(this.tag, job)) {
        this.existing.add(this.identityOf(job));
        continue;
      }
      const reason = this.reasonToLeaveOut(job, filter);
      if (reason !== null) this.leftOut.add(reason, job, job.count);
      if (reason !== null || await this.settleIfRepeated(job, filter)) continue;
      if (isReportedChild(job)) {
        this.reported += 1;
        if (this.options.skipReported !== false) continue;
      }
      this.choose(job);
      if ((totalBytes += sizeOf(job)) > this.periodBytes) jobs = null;
      jobs?.push(withoutDetails(job));
    }
    return jobs && jobs.filter((job) => this.isChosen(job));
  }

  /** Counts a dead or retired job that an earlier call has run again. Returns false for any other. */
  private async settleIfRepeated(job: SearchedJob, filter: JobSearchFilter): Promise<boolean> {
    if (job.state !== "dead" && job.state !== "cancelled") return false;
    this.earlier ??= await EarlierReruns.ofMatches(this.client, this.group, filter);
    const reruns = this.earlier.covering(job);
    if (reruns.length === 0) return false;
    const own = reruns.filter((rerun) =>
      rerun.original ? isOriginal(rerun.original, job) : isRerunWith(this.tag, rerun)
    );
    if (own.some((rerun) => isRerunWith(this.tag, rerun))) this.existing.add(this.identityOf(job));
    else this.leftOut.add("same_id", job);
    const isSameDeath = own.some((rerun) => repeatsDeath(rerun, job));
    if (own.length > 0) this.retirements.add(job, isSameDeath);
    return true;
  }

  private choose(job: SearchedJob): void {
    const { topic, partition, offset, raftGroupId, enqueuedAtMs, timeMs } = job;
    const identity = this.identityOf(job);
    const rival = this.chosen.get(identity);
    if (!isNewer(job, rival)) return this.leftOut.add("same_id", job);
    if (rival !== undefined) this.leftOut.add("same_id", rival);
    const bytes = sizeOf(job);
    this.chosen.set(identity, {
      topic,
      partition,
      offset,
      raftGroupId,
      enqueuedAtMs,
      timeMs,
      bytes,
    });
  }

  private isChosen(job: SearchedJob): boolean {
    const chosen = this.chosen.get(this.identityOf(job));
    return chosen?.raftGroupId === job.raftGroupId && chosen.offset === job.offset;
  }

  private identityOf(job: SearchedJob): string {
    return `${job.topic}/${rerunIdOf(job, this.tag)}`;
  }

  private async jobsOf(filter: JobSearchFilter): Promise<SearchedJob[]> {
    const jobs = [];
    for await (const job of this.search(filter, new Map())) {
      if (this.isChosen(job) && this.reasonToLeaveOut(job, filter) === null) {
        jobs.push(withoutDetails(job));
      }
    }
    return jobs;
  }

  /** A job that was cancelled or has expired was meant not to run, so a wide filter spares it. */
  private reasonToLeaveOut(job: SearchedJob, filter: JobSearchFilter): Obstacle | null {
    const isSelected = filter.state !== undefined || filter.address !== undefined;
    const isUnwanted = job.state === "cancelled" || job.state === "expired";
    if (isUnwanted && !isSelected) return "cancelled_or_expired";
    return obstacleOf(job, this.topics)?.reason ?? null;
  }

  private search(filter: JobSearchFilter, omissions: Map<string, JobSearchOmission>) {
    const options = { ...filter, limit: MAX_FOUND_JOBS };
    return allFoundJobs(this.client, this.group, options, (one) => {
      if (omissions.size < MAX_LISTED) omissions.set(one.message, one);
    });
  }

  private async add(jobs: SearchedJob[]): Promise<void> {
    jobs.sort((one, other) => one.partition - other.partition || one.offset - other.offset);
    for (const topic of this.topics) {
      const own = jobs.filter((job) => job.topic === topic);
      const reruns = own.map((job) => rerunOf(job, this.tag, this.client.clock.wallMs()));
      const { deliveries, error } = await sendInChunks(this.client, topic, reruns);
      for (const [at, delivery] of deliveries.entries()) {
        if (delivery === null) continue;
        this.sentCount += 1;
        const identity = this.identityOf(own[at]);
        if (delivery.duplicate) this.existing.add(identity);
        else {
          // A tag adds its jobs again once the topic has forgotten their ids.
          this.existing.delete(identity);
          this.added += 1;
        }
        await this.retirements.addDelivered(own[at], delivery);
      }
      await this.retirements.flush().catch((thrown) => Promise.reject(error ?? thrown));
      if (error !== null) throw error;
    }
  }
}

/** Divides the times of jobs into periods of about `periodBytes`, oldest first. */
function periodsOf(jobs: ChosenJob[], periodBytes: number): Period[] {
  const periods: Period[] = [];
  let roomBytes = 0;
  for (const { timeMs, bytes } of jobs.sort((one, other) => one.timeMs - other.timeMs)) {
    if (bytes > roomBytes && timeMs !== periods.at(-1)?.until) {
      periods.push({ since: timeMs, until: timeMs });
      roomBytes = periodBytes;
    }
    periods.at(-1)!.until = timeMs;
    roomBytes -= bytes;
  }
  return periods;
}

function sizeOf({ key, value, headers }: SearchedJob): number {
  const headerBytes = headers.reduce(
    (sum, one) => sum + one.key.length + (one.value?.length ?? 0),
    0,
  );
  return JOB_OBJECT_BYTES + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}

/** The bytes are copied, because a view would keep its whole response in memory. */
function withoutDetails(job: SearchedJob): SearchedJob {
  return {
    ...job,
    key: job.key?.slice() ?? null,
    value: job.value?.slice() ?? null,
    headers: job.headers.map(({ key, value }) => ({ key, value: value?.slice() ?? null })),
    result: null,
    errors: [],
    entry: null,
  };
}
