/**
 * This module writes and reads the header in which a rerun names its original. It holds the address,
 * the time at which the original was added, and the stamp of its death if it was dead. The time tells
 * the job from one with the same address in a later topic of that name.
 */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import { RERUN_OF_HEADER } from "../../protocol/jobs/reruns.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";
import type { SearchedJob } from "../search/source_reads.ts";

const FORMAT = /^([^/ ]+)\/(\d+)\/(\d+) (\d+)(?: (\d{1,15}))?$/;

export interface Original extends JobAddress {
  readonly enqueuedAtMs: number;
  /** It is null if the job was not dead. */
  readonly stamp: number | null;
}

export function originalHeaderOf(job: SearchedJob): RecordHeader {
  const death = job.state === "dead" ? ` ${job.deathStamp ?? 0}` : "";
  const text = `${formatJobAddress(job)} ${job.enqueuedAtMs ?? 0}${death}`;
  return { key: RERUN_OF_HEADER, value: utf8(text) };
}

export function originalOf({ headers }: SearchedJob): Original | null {
  const value = headers.findLast(({ key }) => key === RERUN_OF_HEADER)?.value;
  const match = value && FORMAT.exec(displayText(value));
  if (!match) return null;
  const [partition, offset, enqueuedAtMs, stamp] = match.slice(2).map(Number);
  return { topic: match[1], partition, offset, enqueuedAtMs, stamp: match[5] ? stamp : null };
}

export function isOriginal(original: Original, job: SearchedJob): boolean {
  return formatJobAddress(original) === formatJobAddress(job) &&
    original.enqueuedAtMs === (job.enqueuedAtMs ?? 0);
}

/** Returns whether a rerun with the id of a dead job's rerun was added for its present death. */
export function repeatsDeath(
  { original, enqueuedAtMs }: { original: Original | null; enqueuedAtMs: number | null },
  job: SearchedJob,
): boolean {
  if (original !== null) return isOriginal(original, job) && original.stamp === job.deathStamp;
  // Without a history, the header is gone soon after the rerun has finished.
  return (enqueuedAtMs ?? 0) >= (job.endedAtMs ?? Infinity);
}
