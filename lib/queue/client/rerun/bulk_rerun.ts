/**
 * This module runs all jobs that match a filter again, oldest first and with bounded memory.
 * DESIGN.md in this folder explains its two passes.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { counted } from "../../../base/units.ts";
import { MAX_FOUND_JOBS } from "../../protocol/search.ts";
import { formatJobAddress } from "../jobs/job_address.ts";
import { requireKnownOptions } from "../options.ts";
import { sendInChunks } from "../queues/queue_batches.ts";
import { searchJobs } from "../search/job_search.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { FILTER_NAMES, searchQueryOf } from "../search/search_options.ts";
import type { JobSearchFilter, JobSearchOmission } from "../search/search_types.ts";
import { withTagAdvice } from "./rerun_job.ts";
import { isRerunWith, rerunOf, tagOf } from "./rerun_message.ts";
import { type GroupTopics, obstacleOf, type RerunAccess, topicsToRerunIn } from "./rerun_rules.ts";
import type { LeftOutJobs, LeftOutReason, RerunOptions, RerunReport } from "./rerun_types.ts";

/** The size of the jobs that are held at a time, with an estimate of their objects. */
const PERIOD_BYTES = 8 * 1024 * 1024;
const JOB_OBJECT_BYTES = 512;
const MAX_LISTED = 100;

const CAUSES: Readonly<Record<LeftOutReason, string>> = {
  unfinished: "still waiting or running",
  cancelled_or_expired: "cancelled or expired, because the filter does not name that state",
  no_input: "without a stored input",
  shortened_input: "with a shortened input",
  same_id: "with the id of another job that was run again",
  other_topic: "of a topic that the group no longer reads",
  changed: "retried, cancelled or removed meanwhile",
};

/** Inclusive bounds on the times of jobs. */
interface Period {
  readonly since: number;
  until: number;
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
): Promise<RerunReport> {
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
): Promise<() => Promise<RerunReport>> {
  const tag = tagOf(options, () => client.newRequestId());
  requireKnownOptions(filter, FILTER_NAMES);
  if (Object.values(searchQueryOf(filter).filter).every((condition) => condition === null)) {
    const reason = "the filter is empty. Name a job, or give a condition such as a state or a time";
    throw new TrilogError("invalid_argument", `Cannot run jobs again: ${reason}`);
  }
  // A search ignores an empty text, so an unset variable would select all jobs in a state.
  if (filter.idPrefix === "" || filter.text === "") {
    const reason = `the ${filter.text === "" ? "text" : "beginning of the id"} is empty`;
    throw new TrilogError(
      "invalid_argument",
      `Cannot run jobs again: ${reason}. Omit the condition`,
    );
  }
  const topics = await topicsToRerunIn(client, group);
  return () => new BulkRerun(client, group, topics, tag, periodBytes).run(filter);
}

class BulkRerun {
  private readonly leftOut = new Map<LeftOutReason, { count: number; addresses: string[] }>();
  private readonly omissions = new Map<string, JobSearchOmission>();
  /** The offset of the first job that this call has added to each partition. */
  private readonly firstOffsets = new Map<string, number>();
  private added = 0;
  private existing = 0;

  constructor(
    private readonly client: RerunAccess,
    private readonly group: string,
    private readonly topics: GroupTopics,
    private readonly tag: string,
    private readonly periodBytes: number,
  ) {}

  async run(filter: JobSearchFilter): Promise<RerunReport> {
    const { jobs, periods, count } = await this.survey(filter);
    let sentCount = 0;
    try {
      for (const period of periods) {
        const own = jobs ?? await this.jobsOf({ ...filter, ...period });
        await this.add(own);
        sentCount += own.length;
      }
    } catch (thrown) {
      const remaining = `the last ${count - this.added - this.existing} of ${
        counted(count, "job")
      }`;
      throw withTagAdvice(toTrilogError(thrown), this.tag, remaining);
    }
    if (sentCount < count) this.leaveOut("changed", null, count - sentCount);
    const leftOut = [...this.leftOut].map(([reason, { count, addresses }]): LeftOutJobs => {
      const message = `Left out ${counted(count, "job")} ${CAUSES[reason]}.`;
      return { reason, count, addresses, message };
    });
    const { tag, added, existing } = this;
    return { tag, added, existing, leftOut, omissions: [...this.omissions.values()] };
  }

  /** Finds all jobs, and divides their times into periods. `jobs` is null if there are several. */
  private async survey(filter: JobSearchFilter) {
    const bytesByTime = new Map<number, number>();
    let jobs: SearchedJob[] | null = [];
    let [count, totalBytes] = [0, 0];
    for await (const job of this.search(filter, this.omissions)) {
      const reason = this.reasonToLeaveOut(job, filter);
      if (reason !== null) {
        this.leaveOut(reason, job, job.count);
        continue;
      }
      const bytes = sizeOf(job);
      bytesByTime.set(job.timeMs, (bytesByTime.get(job.timeMs) ?? 0) + bytes);
      count += 1;
      if ((totalBytes += bytes) > this.periodBytes) jobs = null;
      jobs?.push(withoutDetails(job));
    }
    const periods: Period[] = [];
    let roomBytes = 0;
    for (const [timeMs, bytes] of [...bytesByTime].sort(([one], [other]) => one - other)) {
      if (bytes > roomBytes) {
        periods.push({ since: timeMs, until: timeMs });
        roomBytes = this.periodBytes;
      }
      periods.at(-1)!.until = timeMs;
      roomBytes -= bytes;
    }
    return { jobs, periods, count };
  }

  private async jobsOf(filter: JobSearchFilter): Promise<SearchedJob[]> {
    const jobs = [];
    for await (const job of this.search(filter, new Map())) {
      if (this.reasonToLeaveOut(job, filter) === null) jobs.push(withoutDetails(job));
    }
    return jobs;
  }

  /** A job that was cancelled or has expired was meant not to run, so a wide filter spares it. */
  private reasonToLeaveOut(job: SearchedJob, filter: JobSearchFilter): LeftOutReason | null {
    const isSelected = filter.state !== undefined || filter.address !== undefined;
    const isUnwanted = job.state === "cancelled" || job.state === "expired";
    if (isUnwanted && !isSelected) return "cancelled_or_expired";
    return obstacleOf(job, this.topics)?.reason ?? null;
  }

  private async *search(filter: JobSearchFilter, omissions: Map<string, JobSearchOmission>) {
    let after: string | null = null;
    do {
      const options = { ...filter, after, limit: MAX_FOUND_JOBS };
      const page = await searchJobs(this.client, this.group, options);
      for (const one of page.omissions) {
        if (omissions.size < MAX_LISTED) omissions.set(one.message, one);
      }
      yield* page.jobs.filter((job) => !isRerunWith(this.tag, job));
      after = page.next as string | null;
    } while (after !== null);
  }

  private async add(jobs: SearchedJob[]): Promise<void> {
    jobs.sort((one, other) => one.partition - other.partition || one.offset - other.offset);
    for (const topic of this.topics) {
      const own = jobs.filter((job) => job.topic === topic);
      const reruns = own.map((job) => rerunOf(job, this.tag, this.client.clock.wallMs()));
      const { deliveries, error } = await sendInChunks(this.client, topic, reruns);
      for (const [at, delivery] of deliveries.entries()) {
        if (delivery === null) continue;
        const partition = `${topic}/${delivery.partition}`;
        const firstOffset = this.firstOffsets.get(partition) ?? Infinity;
        if (!delivery.duplicate) {
          this.firstOffsets.set(partition, Math.min(firstOffset, delivery.offset));
          this.added += 1;
        } else if (delivery.offset < firstOffset) this.existing += 1;
        else this.leaveOut("same_id", own[at], 1);
      }
      if (error !== null) throw error;
    }
  }

  private leaveOut(reason: LeftOutReason, job: SearchedJob | null, count: number): void {
    const left = this.leftOut.get(reason) ?? { count: 0, addresses: [] };
    this.leftOut.set(reason, left);
    left.count += count;
    if (job !== null && left.addresses.length < MAX_LISTED) {
      left.addresses.push(formatJobAddress(job));
    }
  }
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
