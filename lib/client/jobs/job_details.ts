/**
 * This module adds the message of each job to a list of jobs. A coordinator stores only the state
 * of a job, so the message is read from its partition.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import { toTrilogError } from "../../base/errors.ts";
import { optionalJsonText } from "../../base/encoding/json_text.ts";
import { type BatchRecord, endOffsetOf, recordsOf } from "../../protocol/batch/batch_reader.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import type { ListedJob } from "../../protocol/jobs/jobs.ts";
import type { PartitionRequests } from "../connection/access.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { JsonReader } from "./job_json.ts";
import type { JobDetails } from "./job_types.ts";
import { PartitionReads } from "../consumer/partition_reads.ts";

type PartitionClient = Pick<PartitionRequests, "partitionRequest">;

const REQUEST_TIMEOUT_MS = 5_000;
const CONCURRENT_READS = 8;
/**
 * If the next job in the list is at most this many offsets after the current one, a read fetches
 * `READ_BYTES` instead of a single record batch.
 */
const NEARBY_OFFSETS = 64;
const MIN_RUN_JOBS = 8;
const READ_BYTES = 256 * 1024;
/** A page ends early once its messages have this size, so that its memory is bounded. */
const PAGE_BYTES = 8 * 1024 * 1024;
/** The errors which mean that a message no longer exists. */
const DELETED = ["offset_out_of_range", "no_such_topic", "no_such_partition", "topic_replaced"];

/**
 * Returns the details of `jobs`, which must be ordered by address. If their messages exceed the
 * size of a page, the result covers only the start of the list, but always at least one job.
 */
export async function readDetails(
  client: PartitionClient,
  jobs: readonly ListedJob[],
  readProgress: JsonReader = optionalJsonText,
): Promise<JobDetails[]> {
  const details = new Map<ListedJob, JobDetails>();
  const runs = runsOf(jobs).values();
  let bytes = 0;
  const readRuns = async () => {
    for (const run of runs) {
      for (let at = 0; at < run.length;) {
        if (bytes >= PAGE_BYTES && run[at] !== jobs[0]) return;
        const records = await readMessages(client, run.slice(at));
        if (records === null) {
          for (const job of run.slice(at)) {
            details.set(job, { ...detailsOf(job, null, readProgress), isMessageHidden: true });
          }
          break;
        }
        for (const record of records) {
          bytes += record === null ? 0 : sizeOf(record);
          details.set(run[at], detailsOf(run[at], record, readProgress));
          at += 1;
        }
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_READS }, readRuns));
  const firstUnread = jobs.findIndex((job) => !details.has(job));
  return jobs.slice(0, firstUnread < 0 ? jobs.length : firstUnread).map((job) => details.get(job)!);
}

/**
 * Divides the list into runs, each of which holds consecutive jobs of one partition. Different runs
 * are read concurrently. The jobs of one run are read in order, so that jobs in the same record
 * batch share one read.
 */
function runsOf(jobs: readonly ListedJob[]): ListedJob[][] {
  const length = Math.max(MIN_RUN_JOBS, Math.ceil(jobs.length / CONCURRENT_READS));
  const runs = new Map<string, ListedJob[]>();
  for (const [at, job] of jobs.entries()) {
    const key = `${job.raftGroupId} ${Math.floor(at / length)}`;
    if (!runs.has(key)) runs.set(key, []);
    runs.get(key)!.push(job);
  }
  return [...runs.values()];
}

/**
 * Reads once, starting at the first of `jobs`. Returns the message of each job that the read has
 * reached, or null for a job whose message was deleted. Returns null if the caller may not read
 * the messages.
 */
async function readMessages(
  client: PartitionClient,
  jobs: readonly ListedJob[],
): Promise<(BatchRecord | null)[] | null> {
  const [{ offset, raftGroupId }] = jobs;
  const options = () => ({ deadlineMs: REQUEST_TIMEOUT_MS, pin: { raftGroupId } });
  try {
    const reads = new PartitionReads(client, jobs[0], options);
    const isNextNearby = jobs.length > 1 && jobs[1].offset - offset <= NEARBY_OFFSETS;
    const { batches } = await reads.fetch(offset, isNextNearby ? READ_BYTES : 1);
    const end = batches.length === 0 ? 0 : endOffsetOf(batches.at(-1)!);
    const offsets = jobs.map((job) => job.offset).filter((at) => at === offset || at < end);
    const records = new Map<number, BatchRecord | null>(offsets.map((at) => [at, null]));
    for (const record of recordsOfAll(batches)) {
      if (record.offset > offsets.at(-1)!) break;
      if (records.has(record.offset)) records.set(record.offset, record);
    }
    return [...records.values()];
  } catch (thrown) {
    const { code } = toTrilogError(thrown);
    if (code === "not_authorized") return null;
    if (DELETED.includes(code)) return [null];
    throw thrown;
  }
}

function sizeOf({ key, value, headers }: BatchRecord): number {
  const headerBytes = headers.reduce((sum, header) => sum + (header.value?.length ?? 0), 0);
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}

function detailsOf(
  job: ListedJob,
  record: BatchRecord | null,
  readProgress: JsonReader,
): JobDetails {
  const { state, priority, attempts, readyAtMs, diedAtMs, isDeadLettered, errors } = job;
  const headers = record?.headers ?? [];
  const id = headers.find(({ key }) => key === ID_HEADER)?.value ?? null;
  return {
    address: formatJobAddress(job),
    id: id === null ? null : displayText(id),
    state,
    priority,
    attempts,
    readyAtMs,
    ...job.startedAtMs !== null && { startedAtMs: job.startedAtMs },
    diedAtMs,
    isDeadLettered,
    timestampMs: record?.timestampMs ?? null,
    // The bytes are copied, because a view would keep the whole batch in memory.
    key: record?.key?.slice() ?? null,
    value: record?.value?.slice() ?? null,
    headers: headers.map(({ key, value }) => ({ key, value: value?.slice() ?? null })),
    progress: readProgress(job.progress) ?? null,
    errors,
    ...job.obstacle && { obstacle: job.obstacle },
  };
}

/** Yields the records of the batches, and decodes each batch only when it is reached. */
function* recordsOfAll(batches: readonly Uint8Array[]): Generator<BatchRecord, void, undefined> {
  for (const batch of batches) yield* recordsOf(batch);
}
