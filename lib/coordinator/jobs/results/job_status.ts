/** PURE. This module describes a job in any state, and lists the results of a group. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import type { LogMs, SettledMs } from "../../../base/time/time_kinds.ts";
import type {
  ListedResult,
  listResultsMethod,
  PinnedAddress,
  WireJobStatus,
} from "../../../protocol/jobs/job_results.ts";
import type { RequestOf, ResponseOf } from "../../../protocol/method.ts";
import type { SharePartition } from "../table/work_group.ts";
import { describeJob, type SearchContext } from "../search/job_search.ts";
import { isOlderThan } from "../retention_time.ts";
import { bytesOfResult, type GroupResults, type StoredResult } from "./group_results.ts";
import { resultLifetimeMs } from "./result_lifetime.ts";

export interface StatusContext extends SearchContext {
  /** The results of the group, or undefined if it keeps none. */
  readonly results: GroupResults | undefined;
  readonly trustedMs: SettledMs;
  readonly timeSteps: { corrected(timestampMs: LogMs): LogMs };
  /** Returns whether the caller may read the messages of a topic, to which the ids of jobs belong. */
  readonly maySeeIds: (topic: string) => boolean;
}

type Address = PinnedAddress & { readonly raftGroupId: string };
type Details = Partial<WireJobStatus> & Pick<WireJobStatus, "state">;

/** A page ends once its results have this size, so that the response fits into a frame. */
const PAGE_BYTES = 512 * 1024;

export function statusWith(address: Address, details: Details): WireJobStatus {
  const { topic, partition, offset, raftGroupId } = address;
  const { state, attempts = 0, progress = null, children = null } = details;
  const counts = children === null ? "" : ` ${children.total} ${children.done} ${children.dead}`;
  return {
    topic,
    partition,
    offset,
    raftGroupId,
    attempts,
    progress,
    id: null,
    value: null,
    error: null,
    enqueuedAtMs: null,
    runMs: null,
    successor: null,
    readyAtMs: null,
    endedAtMs: null,
    children,
    ...details,
    version: crc32c(utf8(`${state} ${attempts} ${progress}${counts}`)),
  };
}

/**
 * Returns the status of a job that exists. `known` is its result if the caller has seen it being
 * stored.
 */
export function statusOf(
  context: StatusContext,
  sharePartition: SharePartition,
  offset: number,
  known: StoredResult | null = null,
): WireJobStatus {
  const { number, topic, partition, raftGroupId, table } = sharePartition;
  const address = { topic, partition, offset, raftGroupId };
  if (offset >= table.next) return statusWith(address, { state: "unscanned" });
  const job = describeJob(context, sharePartition, offset);
  if (job !== null) {
    const { state, attempts, progress, readyAtMs, diedAtMs: endedAtMs, errors } = job;
    const { id: storedId = null, enqueuedAtMs = null } = context.results?.idOf(number, offset) ??
      {};
    const id = context.maySeeIds(topic) ? storedId : null;
    const error = errors.at(-1) ?? null;
    const details = { state, attempts, progress, readyAtMs, endedAtMs, error, id, enqueuedAtMs };
    return statusWith(address, details);
  }
  const result = known ?? context.results?.resultOf(number, offset) ?? null;
  if (result === null || (known === null && isExpired(context, result))) {
    return statusWith(address, { state: "forgotten" });
  }
  return statusWith(address, { state: result.outcome, ...fieldsOf(context, topic, result) });
}

export function isExpired(context: StatusContext, { endedAtMs }: StoredResult): boolean {
  const { group: { settings }, nowMs: logMs, trustedMs, timeSteps } = context;
  return isOlderThan(timeSteps.corrected(endedAtMs), resultLifetimeMs(settings), {
    logMs,
    trustedMs,
  });
}

/** Returns the times of a result as dates. */
export function datesOf({ time, nowMs }: StatusContext, { endedAtMs, error }: StoredResult) {
  return {
    endedAtMs: time.toDate(endedAtMs, nowMs),
    error: error && { ...error, atMs: time.toDate(error.atMs, nowMs) },
  };
}

function fieldsOf(context: StatusContext, topic: string, result: StoredResult) {
  const { attempts, value, enqueuedAtMs, runMs, successor } = result;
  const id = context.maySeeIds(topic) ? result.id : null;
  return { id, attempts, value, enqueuedAtMs, runMs, successor, ...datesOf(context, result) };
}

export function listResults(
  context: StatusContext,
  { outcome, before, limit }: Pick<
    RequestOf<typeof listResultsMethod>,
    "outcome" | "before" | "limit"
  >,
): ResponseOf<typeof listResultsMethod> {
  const owners = new Map(context.group.sharePartitions.values().map((one) => [one.number, one]));
  const results: ListedResult[] = [];
  let bytes = 0;
  for (const result of context.results?.newestFirst(before ?? Infinity) ?? []) {
    if (isExpired(context, result) || (outcome !== null && result.outcome !== outcome)) continue;
    if (results.length >= limit || bytes >= PAGE_BYTES) return { results, hasMore: true };
    const { topic, partition } = owners.get(result.sharePartition)!;
    const { offset, count, sequence } = result;
    const position = { topic, partition, offset, count, sequence };
    results.push({ ...position, outcome: result.outcome, ...fieldsOf(context, topic, result) });
    bytes += bytesOfResult(result) + topic.length;
  }
  return { results, hasMore: false };
}
