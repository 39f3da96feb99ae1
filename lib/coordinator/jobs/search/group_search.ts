/** This module holds what the search of a group's unfinished jobs and that of its results share. */

import { resultLifetimeMs } from "../results/result_lifetime.ts";
import { displayText } from "../../../base/encoding/bytes.ts";
import { ID_HEADER } from "../../../protocol/jobs/job_ids.ts";
import { hasEnded } from "../../../protocol/jobs/job_results.ts";
import type { FailedAttempt } from "../../../protocol/jobs/jobs.ts";
import type {
  FoundJobs,
  FoundMessage,
  SearchRequest,
  SearchResponse,
  WireFoundJob,
} from "../../../protocol/topics/search.ts";
import type { JobMatcher } from "../../../protocol/topics/search_matching.ts";
import type { SharePartition } from "../table/work_group.ts";
import { MAX_ATTEMPTS_PER_JOB } from "../failures/failure_log.ts";
import type { DetailsBuffer } from "../history/details_buffer.ts";
import { describeJob } from "./job_search.ts";
import type { StoredResult } from "../results/group_results.ts";
import { datesOf, type StatusContext } from "../results/job_status.ts";
import { isReportedChild } from "../../workflows/children.ts";
import type { RecordTable } from "../../workflows/record_table.ts";

/** The size of the errors and results that one step of a search examines. */
export const STEP_TEXT_BYTES = 512 * 1024;
/** A response that exceeds this by one job still fits into a frame. */
const RESPONSE_BYTES = 512 * 1024;
/** A job counts as this many bytes, plus its message and its texts. */
export const JOB_BYTES = 100;

export interface SearchedContext extends StatusContext {
  readonly details: DetailsBuffer;
  readonly records: RecordTable;
}

export interface GroupSearch {
  readonly matcher: JobMatcher;
  readonly limit: number;
  /** Returns the group as it is now. Throws unless the caller may read its messages. */
  current(): SearchedContext;
  /** Runs a step when it is this search's turn, with the group as it is then. */
  step<T>(run: (context: SearchedContext) => T): Promise<T>;
  searchMessages(
    partition: SharePartition,
    request: Omit<SearchRequest, "history">,
  ): Promise<SearchResponse>;
}

/** What a coordinator knows about a job. */
export type JobFacts = Omit<WireFoundJob, "position" | "timeMs" | "message">;

export function factsOfResult(
  context: SearchedContext,
  { topic, partition, raftGroupId }: SharePartition,
  stored: StoredResult,
): JobFacts {
  const { offset, count, id, outcome: state, attempts, value, enqueuedAtMs, runMs } = stored;
  const { successor } = stored;
  const { endedAtMs, error } = datesOf(context, stored);
  const { group, details, time, nowMs } = context;
  const kept = details.of(group.name, stored.sequence)?.errors ?? [];
  const errors = kept.map((one) => ({ ...one, atMs: time.toDate(one.atMs, nowMs) }));
  if (errors.length === 0 && error !== null) errors.push(error);
  const job = { topic, partition, offset, count, raftGroupId, id, state, attempts, errors };
  return {
    ...job,
    result: value,
    enqueuedAtMs,
    readyAtMs: null,
    endedAtMs,
    runMs,
    successor,
    deathStamp: null,
    isImitation: stored.isImitation,
    isReported: false,
    restarts: stored.restarts,
    obstacle: null,
  };
}

/** Returns one job in any state, or null if it is finished and has no result. */
export function factsAt(
  context: SearchedContext,
  sharePartition: SharePartition,
  offset: number,
): JobFacts | null {
  const { number, topic, partition, raftGroupId, table } = sharePartition;
  const job = describeJob(context, sharePartition, offset);
  if (job === null && offset < table.next) {
    const result = context.results?.resultOf(number, offset) ?? null;
    return result && { ...factsOfResult(context, sharePartition, result), offset, count: 1 };
  }
  const { id = null, enqueuedAtMs = null, isImitation = false } =
    context.results?.idOf(number, offset) ?? {};
  return {
    topic,
    partition,
    offset,
    count: 1,
    raftGroupId,
    id,
    state: job?.state ?? "unscanned",
    attempts: job?.attempts ?? 0,
    result: null,
    errors: job?.errors ?? [],
    enqueuedAtMs,
    readyAtMs: job?.readyAtMs ?? null,
    endedAtMs: job?.diedAtMs ?? null,
    runMs: null,
    successor: null,
    deathStamp: job?.state === "dead" ? job.stamp : null,
    isImitation,
    isReported: job?.state === "dead" &&
      isReportedChild(context.records.get(number, offset)),
    restarts: context.records.get(number, offset)?.lifetime?.restarts ?? 0,
    obstacle: job?.obstacle ?? null,
  };
}

export function withMessage(facts: JobFacts, message: FoundMessage | null) {
  const idBytes = message?.headers.find(({ key }) => key === ID_HEADER)?.value ?? null;
  const id = facts.id ?? (idBytes === null ? null : displayText(idBytes));
  return { ...facts, id, enqueuedAtMs: message?.timestampMs ?? facts.enqueuedAtMs, message };
}

/** Returns whether a job without a message matches, or null if only its message could tell. */
export function matchesWithoutMessage(matcher: JobMatcher, facts: JobFacts): boolean | null {
  if (!matcher.hasId(facts.id)) return false;
  const hasText = matcher.hasText(facts.id) || matcher.hasTextInDetails(facts.result, facts.errors);
  return hasText && matcher.filter.key === null ? true : null;
}

/** Returns whether a job has finished, and has had errors that the coordinator no longer knows. */
export function lacksErrors({ state, attempts, errors }: JobFacts): boolean {
  return hasEnded(state) && errors.length < Math.min(attempts - 1, MAX_ATTEMPTS_PER_JOB);
}

export function textBytesOf(result: string | null, errors: readonly FailedAttempt[]): number {
  return errors.reduce(
    (sum, { worker, message, stack }) =>
      sum + worker.length + message.length + (stack?.length ?? 0),
    JOB_BYTES + (result?.length ?? 0),
  );
}

/** Collects the jobs of one response. */
export class FoundJobList {
  readonly jobs: WireFoundJob[] = [];
  isIncomplete = false;
  private bytes = 0;

  constructor(private readonly limit: number) {}

  get isFull(): boolean {
    return this.jobs.length >= this.limit || this.bytes >= RESPONSE_BYTES;
  }

  add(job: WireFoundJob): void {
    const { key, value, headers = [] } = job.message ?? {};
    this.jobs.push(job);
    // A UTF-16 code unit takes at most three bytes.
    this.bytes += 3 * (textBytesOf(job.result, job.errors) + (job.id?.length ?? 0)) +
      (key?.length ?? 0) + (value?.length ?? 0);
    for (const { key, value } of headers) this.bytes += 3 * key.length + (value?.length ?? 0);
  }

  response(
    context: SearchedContext,
    progress: Pick<FoundJobs, "next" | "reachedMs" | "searchedBytes">,
  ): FoundJobs {
    const { jobs, isIncomplete } = this;
    return { jobs, isIncomplete, resultsSinceMs: resultsSinceMs(context), ...progress };
  }
}

function resultsSinceMs({ group, results, time, nowMs }: SearchedContext): number | null {
  if (results === undefined) return null;
  const oldestMs = results.oldest?.endedAtMs ?? nowMs;
  const evictedToMs = results.lastEvictionMs && oldestMs;
  const keptMs = Math.max(0, nowMs - resultLifetimeMs(group.settings), evictedToMs);
  if (keptMs > group.createdAtMs || evictedToMs > 0) return Math.ceil(time.toDate(keptMs, nowMs));
  // So young a group lacks results only if it has kept none at first, or for a shorter time.
  const endedJobs = group.sharePartitions.values().reduce(
    (sum, { table }) => sum + table.count("finished") - table.count("copied") + table.lost,
    0,
  );
  return endedJobs <= results.jobCount ? 0 : Math.ceil(time.toDate(oldestMs, nowMs));
}
