/**
 * This module produces one page of a search by merging its sources, newest job first. The library,
 * the HTTP API and the command line share it.
 */

import { type JsonText, optionalJsonText } from "../../base/encoding/json_text.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { inputOf, parsedJson } from "../jobs/job_json.ts";
import { supersededFields } from "../jobs/superseded.ts";
import { NEWEST } from "../../protocol/topics/search.ts";
import type { ValueOptions } from "../values/value_options.ts";
import { noteLaterDeaths } from "./later_deaths.ts";
import { decodeCursor, encodeCursor, type Source } from "./search_cursor.ts";
import { searchQueryOf } from "./search_options.ts";
import {
  firstSources,
  noteFailure,
  type SearchAccess,
  type SearchScope,
} from "./search_sources.ts";
import type {
  FoundJob,
  FoundJobState,
  JobSearchOmission,
  JobSearchOptions,
  JobSearchPage,
} from "./search_types.ts";
import { readSource, type SearchedJob, type SourceStep } from "./source_reads.ts";

const CONCURRENT_READS = 8;
const MIN_READ_JOBS = 4;
/** A page that has a job ends after this much work, so that a recent job is shown at once. */
const PAGE_WORK = { bytes: 4 * 1024 * 1024, ms: 1_000 };
/** A caller takes an empty page for the end more readily than a short one, so it searches longer. */
const EMPTY_PAGE_WORK = { bytes: 512 * 1024 * 1024, ms: 3_000 };
/** A page ends once its inputs have this size, so that its memory is bounded. */
const PAGE_INPUT_BYTES = 8 * 1024 * 1024;

/** A page whose results are JSON text. */
export interface SearchedJobs extends Omit<JobSearchPage, "jobs"> {
  readonly jobs: SearchedJob[];
}

/** A source with the steps that it has read and that the page has not taken yet. */
interface Reader {
  source: Source | null;
  steps: SourceStep[];
  /** The number of jobs that the next request asks for. */
  limit: number;
}

/** Searches one group, or with null all that the caller may read. */
export async function searchJobs(
  client: SearchAccess,
  group: string | null,
  options: JobSearchOptions,
  isRepeated = false,
): Promise<SearchedJobs> {
  const { filter, after, limit } = searchQueryOf(options);
  const scope: SearchScope = { client, group, filter, omissions: [] };
  const sources = after === null ? await firstSources(scope) : decodeCursor(group, filter, after);
  const merge = new SourceMerge(scope, sources, limit);
  await Promise.all([merge.run(), after === null && noteLaterDeaths(scope, sources)]);
  if (after === null && scope.mayHaveMissedCopy && !isRepeated) {
    return await searchJobs(client, group, options, true);
  }
  const { jobs, remaining } = merge;
  const omissions = [...new Map(scope.omissions.map((one) => [one.message, one])).values()];
  if (remaining.length === 0) return { jobs, omissions, searchedBackToMs: null, next: null };
  const newestMs = remaining.reduce((newest, source) => Math.max(newest, source.newestMs), 0);
  const searchedBackToMs = newestMs === NEWEST ? Math.floor(client.clock.wallMs()) : newestMs;
  return { jobs, omissions, searchedBackToMs, next: encodeCursor(group, filter, remaining) };
}

/** Yields the jobs of all pages. */
export async function* allFoundJobs(
  client: SearchAccess,
  group: string,
  options: JobSearchOptions,
  onOmission: (omission: JobSearchOmission) => void = () => {},
): AsyncGenerator<SearchedJob, void, void> {
  let after: string | null = null;
  do {
    const page: SearchedJobs = await searchJobs(client, group, { ...options, after });
    page.omissions.forEach(onOmission);
    yield* page.jobs;
    after = page.next;
  } while (after !== null);
}

function newestMsOf({ source, steps }: Reader): number {
  return steps[0]?.job?.timeMs ?? source!.newestMs;
}

class SourceMerge {
  readonly jobs: SearchedJob[] = [];
  private readers: Reader[];
  private readonly startMs: number;
  private searchedBytes = 0;
  private inputBytes = 0;

  constructor(
    private readonly scope: SearchScope,
    sources: readonly Source[],
    private readonly limit: number,
  ) {
    // With many sources, most of what each could return would not fit into the page.
    const share = Math.min(limit, Math.max(MIN_READ_JOBS, Math.ceil(4 * limit / sources.length)));
    this.readers = sources.map((source) => ({ source, steps: [], limit: share }));
    this.startMs = scope.client.clock.monotonicMs();
  }

  get remaining(): Source[] {
    return this.readers.map((reader) => ({ ...reader.source!, newestMs: newestMsOf(reader) }));
  }

  async run(): Promise<void> {
    for (let isFirst = true; this.readers.length > 0; isFirst = false) {
      // The sort is stable, so jobs with equal times keep the order of their sources.
      const order = this.readers.toSorted((left, right) => newestMsOf(right) - newestMsOf(left));
      const ready = order.findIndex(({ steps }) => steps.length > 0);
      if (this.jobs.length >= this.limit || this.inputBytes >= PAGE_INPUT_BYTES) return;
      if (ready === 0) this.takeJob(order[0]);
      else if (!isFirst && this.hasWorkedEnough(newestMsOf(order[0]) === NEWEST)) return;
      else {
        const count = Math.min(CONCURRENT_READS, ready < 0 ? Infinity : ready);
        await Promise.all(order.slice(0, count).map((reader) => this.read(reader)));
      }
      this.readers = this.readers.filter(({ source }) => source !== null);
    }
  }

  /** A source that has not been read could have the newest job, so only time ends the page before. */
  private hasWorkedEnough(hasUnread: boolean): boolean {
    const { bytes, ms } = this.jobs.length === 0 ? EMPTY_PAGE_WORK : PAGE_WORK;
    return (this.searchedBytes >= bytes && !hasUnread) ||
      this.scope.client.clock.monotonicMs() - this.startMs >= ms;
  }

  private async read(reader: Reader): Promise<void> {
    const source = reader.source!;
    try {
      const limit = Math.min(reader.limit, this.limit - this.jobs.length);
      const { steps, searchedBytes } = await readSource(this.scope, source, limit);
      reader.steps = steps;
      reader.limit *= 4;
      this.searchedBytes += searchedBytes;
      this.takeUpToJob(reader);
    } catch (thrown) {
      noteFailure(this.scope, source.group, thrown);
      reader.source = null;
    }
  }

  private takeJob(reader: Reader): void {
    const { job, source } = reader.steps.shift()!;
    this.jobs.push(job!);
    this.inputBytes += job!.value?.length ?? 0;
    reader.source = source;
    this.takeUpToJob(reader);
  }

  private takeUpToJob(reader: Reader): void {
    while (reader.steps.length > 0 && reader.steps[0].job === undefined) {
      const { omissions = [], source } = reader.steps.shift()!;
      this.scope.omissions.push(...omissions);
      reader.source = source;
    }
  }
}

/** Converts the inputs and results of a page from JSON. */
export function publicPageOf<Input, Result>(
  page: SearchedJobs,
  values: ValueOptions = {},
): JobSearchPage<Input, Result> {
  return {
    ...page,
    jobs: page.jobs.map((job) => publicJobOf(job, values) as FoundJob<Input, Result>),
  };
}

export function publicJobOf(job: SearchedJob, values: ValueOptions = {}): FoundJob {
  const { queue, count, id, timeMs, attempts, input, key, value, headers, errors } = job;
  const { enqueuedAtMs, readyAtMs, endedAtMs, runMs } = job;
  return {
    queue,
    address: formatJobAddress(job),
    count,
    id,
    state: job.state as FoundJobState,
    timeMs,
    attempts,
    input,
    key,
    value,
    headers,
    data: input === "kept" ? inputOf(value, values) : undefined,
    result: readResult(job, (text) => parsedJson(text, values)),
    errors,
    enqueuedAtMs,
    readyAtMs,
    endedAtMs,
    runMs,
    ...supersededFields(job),
  };
}

/** Returns the result of a job for a response that passes it on as it was written. */
export function resultJsonOf(job: SearchedJob): JsonText | null {
  return readResult(job, optionalJsonText) ?? null;
}

/** Any producer of a history can write an entry, and one that is invalid must not fail a search. */
function readResult<T>({ result }: SearchedJob, read: (text: string | null) => T): T | undefined {
  try {
    return read(result);
  } catch {
    return undefined;
  }
}
