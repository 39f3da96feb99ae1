/** This module reads the log lines of one job. The brokers search for its key, newest first. */

import { displayText, EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import {
  type LoggedJob,
  logKeyOf,
  logKeyPrefixOf,
  type LogLine,
  type LogMessage,
  logMessageOf,
  sizeOfLine,
} from "../../protocol/jobs/job_logs.ts";
import { ANY_JOB, MAX_FOUND_JOBS, NEWEST, searchMethod } from "../../protocol/topics/search.ts";
import { PartitionReads } from "../consumer/partition_reads.ts";
import type { LogAccess } from "./log_append.ts";
import type { JobLogLine } from "./log_types.ts";

/** When a job was added and when it ended, which shortens the search. Null means unknown. */
export interface JobPeriod {
  readonly enqueuedAtMs: number | null;
  readonly endedAtMs: number | null;
  /** When its group was created. A job that is older may come from a backup. */
  readonly groupCreatedAtMs: number;
}

interface LogPartition {
  readonly topic: string;
  readonly partition: number;
}

/** A job with many attempts or runs may have more lines than a response can hold. */
export const MAX_READ_BYTES = 1024 * 1024;
const OMISSION_NOTICE = "[Earlier lines are not shown, because the log exceeds 1 MiB.]";
/** Allows for clocks that differ, and for a worker that sends its lines after an outage. */
const SLACK_MS = 600_000;
const REQUEST_OPTIONS = { deadlineMs: 5_000 };

/**
 * Returns the newest mebibyte of a job's lines, oldest first, or none if the topic does not exist.
 * Rejects with `not_authorized` unless the caller may consume from `logTopic`.
 */
export async function readJobLines(
  access: LogAccess,
  logTopic: string,
  job: LoggedJob & JobPeriod,
): Promise<JobLogLine[]> {
  try {
    const messages = new Map<string, readonly LogLine[]>();
    let bytes = 0;
    // The key's partition has changed if partitions were added to the topic.
    for (const { partition } of (await access.topic(logTopic)).partitions) {
      for await (const { id, lines } of messagesOf(access, { topic: logTopic, partition }, job)) {
        if (messages.has(id)) continue;
        bytes += lines.reduce((sum, line) => sum + sizeOfLine(line), id.length);
        if (bytes > MAX_READ_BYTES) break;
        messages.set(id, lines);
      }
    }
    // The last lines of an attempt may be stored after the first lines of the next one.
    const lines = [...messages.values()].reverse().flat().sort((a, b) => a.atMs - b.atMs);
    const isShortened = bytes > MAX_READ_BYTES && lines.length > 0;
    return isShortened ? [{ ...lines[0], text: OMISSION_NOTICE }, ...lines] : lines;
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
    return [];
  }
}

async function* messagesOf(
  access: LogAccess,
  partition: LogPartition,
  job: LoggedJob & JobPeriod,
): AsyncGenerator<LogMessage> {
  const reads = new PartitionReads(access, partition, () => REQUEST_OPTIONS);
  const end = job.endedAtMs === null
    ? NEWEST
    : await reads.offset("time", job.endedAtMs + SLACK_MS);
  let isEmpty = true;
  for await (const message of messagesBetween(access, partition, job, 0, end)) {
    isEmpty = false;
    yield message;
  }
  // One message from a worker whose clock is ahead can make the end seem too early.
  if (isEmpty) yield* messagesBetween(access, partition, job, end, NEWEST);
}

async function* messagesBetween(
  access: LogAccess,
  { topic, partition }: LogPartition,
  job: LoggedJob & JobPeriod,
  from: number,
  end: number,
): AsyncGenerator<LogMessage> {
  // The producer's clock may be ahead too.
  const startMs = Math.min(job.enqueuedAtMs ?? 0, job.endedAtMs ?? access.clock.wallMs());
  const sinceMs = Math.max(0, Math.floor(startMs - SLACK_MS));
  // A search for a text is slower than one for a key, so only jobs that need it use it.
  const filter = mayBeRestored(job)
    ? { ...ANY_JOB, text: logKeyPrefixOf(job), sinceMs }
    : { ...ANY_JOB, key: utf8(logKeyOf(job)), sinceMs };
  const fields = { filter, history: null, textMatches: [], limit: MAX_FOUND_JOBS };
  for (let to = end; to > from;) {
    const request = { ...fields, ranges: [{ from, to }] };
    const found = await access.partitionRequest(
      topic,
      partition,
      searchMethod,
      request,
      REQUEST_OPTIONS,
    );
    for (const { key, value } of found.messages) {
      const message = logMessageOf(value);
      if (message !== null && isOfJob(displayText(key ?? EMPTY_BYTES), message, job)) yield message;
    }
    to = found.next ?? from;
  }
}

function mayBeRestored({ enqueuedAtMs, groupCreatedAtMs }: JobPeriod): boolean {
  return enqueuedAtMs !== null && enqueuedAtMs < groupCreatedAtMs;
}

/** Raft group ids repeat across clusters, so only the time identifies the lines of a restored job. */
function isOfJob(key: string, { lines }: LogMessage, job: LoggedJob & JobPeriod): boolean {
  if (!mayBeRestored(job)) return true;
  const toMs = key === logKeyOf(job)
    ? Infinity
    : Math.min(job.endedAtMs ?? Infinity, job.groupCreatedAtMs);
  return key.startsWith(logKeyPrefixOf(job)) &&
    lines.some(({ atMs }) => atMs >= job.enqueuedAtMs! && atMs <= toMs);
}
