/** This module reads the log lines of one job. */

import { equalBytes, utf8 } from "../../../base/bytes.ts";
import { toTrilogError } from "../../../base/errors.ts";
import {
  type LoggedJob,
  logKeyOf,
  type LogLine,
  type LogMessage,
  logMessageOf,
  sizeOfLine,
} from "../../protocol/job_logs.ts";
import { PartitionReads, recordsFrom } from "../consumer/partition_reads.ts";
import type { LogAccess } from "./log_append.ts";
import type { JobLogLine } from "./log_types.ts";

/** When a job was added and when it ended, which limits the search. Null means no limit. */
export interface JobPeriod {
  readonly enqueuedAtMs: number | null;
  readonly endedAtMs: number | null;
}

/** A job with many attempts or runs may have more lines than a response can hold. */
export const MAX_READ_BYTES = 1024 * 1024;
const OMISSION_NOTICE = "[Earlier lines are not shown, because the log exceeds 1 MiB.]";
/** Allows for clocks that differ, and for a worker that sends its lines after an outage. */
const SLACK_MS = 120_000;
const FETCH_BYTES = 1024 * 1024;
const REQUEST_TIMEOUT_MS = 5_000;

/**
 * Returns the newest mebibyte of a job's lines, oldest first, or none if the topic does not exist.
 * Rejects with `not_authorized` unless the caller may consume from `logTopic`.
 */
export async function readJobLines(
  access: LogAccess,
  logTopic: string,
  job: LoggedJob & JobPeriod,
): Promise<JobLogLine[]> {
  const partitions = await access.topic(logTopic).then(({ partitions }) => partitions, (thrown) => {
    if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
    return [];
  });
  const messages = new Map<string, readonly LogLine[]>();
  const sizeOf = (lines: readonly LogLine[]) =>
    lines.reduce((sum, one) => sum + sizeOfLine(one), 0);
  let [bytes, isShortened] = [0, false];
  // The key's partition has changed if partitions were added to the topic.
  for (const { partition } of partitions) {
    for await (const { id, lines } of messagesOf(access, { topic: logTopic, partition }, job)) {
      if (messages.has(id)) continue;
      messages.set(id, lines);
      bytes += sizeOf(lines);
      for (const [oldest, own] of messages) {
        if (bytes <= MAX_READ_BYTES) break;
        messages.delete(oldest);
        bytes -= sizeOf(own);
        isShortened = true;
      }
    }
  }
  // The last lines of an attempt may be stored after the first lines of the next one.
  const lines = [...messages.values()].flat().sort((one, other) => one.atMs - other.atMs);
  if (isShortened && lines.length > 0) lines.unshift({ ...lines[0], text: OMISSION_NOTICE });
  return lines;
}

async function* messagesOf(
  access: LogAccess,
  partition: { readonly topic: string; readonly partition: number },
  job: LoggedJob & JobPeriod,
): AsyncGenerator<LogMessage> {
  const reads = new PartitionReads(access, partition, () => ({ deadlineMs: REQUEST_TIMEOUT_MS }));
  const key = utf8(logKeyOf(job));
  let offset = await reads.offset("time", Math.max(0, (job.enqueuedAtMs ?? 0) - SLACK_MS));
  const end = job.endedAtMs === null
    ? await reads.offset("latest")
    : await reads.offset("time", job.endedAtMs + SLACK_MS);
  while (offset < end) {
    const records = recordsFrom(await reads.fetch(offset, FETCH_BYTES), offset);
    if (records.length === 0) return;
    for (const record of records) {
      const message = record.key !== null && equalBytes(record.key, key) &&
        logMessageOf(record.value);
      if (message) yield message;
    }
    offset = records.at(-1)!.offset + 1;
  }
}
