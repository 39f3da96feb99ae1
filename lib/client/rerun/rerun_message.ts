/** This module derives the message of a rerun from the job that it repeats. */

import { EMPTY_BYTES, hexOf } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import {
  COPY_GROUP_HEADER,
  ONLY_GROUP_HEADER,
  onlyGroupHeader,
} from "../../protocol/jobs/only_group.ts";
import { PARENT_HEADER } from "../../protocol/jobs/parent_link.ts";
import { RERUN_OF_HEADER, RERUN_TAG } from "../../protocol/jobs/reruns.ts";
import { QUEUE_DELAY_HEADER } from "../../protocol/sqs/sqs.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "../../protocol/jobs/work.ts";
import { type EncodedJob, encodeJob } from "../jobs/enqueue.ts";
import { idHashOf } from "../jobs/job_ids.ts";
import { flagOption, requireKnownOptions } from "../options.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { originalHeaderOf } from "./originals.ts";
import { rerunIdOf } from "./rerun_ids.ts";
import type { RerunOptions } from "./rerun_types.ts";

const MAX_CLOCK_LAG_MS = 60_000;

/** A rerun begins its own trace, because that of its original may be a week old. */
const DROPPED_HEADERS = [
  NOT_BEFORE_HEADER,
  EXPIRES_HEADER,
  QUEUE_DELAY_HEADER,
  PARENT_HEADER,
  ONLY_GROUP_HEADER,
  COPY_GROUP_HEADER,
  RERUN_OF_HEADER,
  "traceparent",
  "tracestate",
];

export const RERUN_OPTIONS = ["tag", "cancelOriginals", "skipReported"];

/** Validates the options, and returns the given tag or a new one. Throws `invalid_argument`. */
export function tagOf(options: RerunOptions, newRequestId: () => string): string {
  requireKnownOptions(options, RERUN_OPTIONS);
  flagOption("cancelOriginals", options.cancelOriginals ?? false);
  flagOption("skipReported", options.skipReported ?? true);
  const { tag = hexOf(idHashOf(newRequestId())).slice(0, 12) } = options;
  if (typeof tag === "string" && RERUN_TAG.test(tag)) return tag;
  const reason = "a tag has 1 to 40 letters, digits, dashes or underscores";
  throw new TrilogError("invalid_argument", `Cannot use tag ${visible(String(tag))}: ${reason}`);
}

export function rerunOf(job: SearchedJob, tag: string, nowMs: number): EncodedJob {
  const headers = job.headers.filter(({ key }) => !DROPPED_HEADERS.includes(key));
  headers.push(onlyGroupHeader({ topic: job.topic, group: job.queue }), originalHeaderOf(job));
  const options = { id: rerunIdOf(job, tag), key: job.key, headers };
  // Only timestamps show that a rerun in another partition is newer than its original.
  const earliestMs = Math.min((job.enqueuedAtMs ?? 0) + 1, nowMs + MAX_CLOCK_LAG_MS);
  const encoded = encodeJob(job.value ?? EMPTY_BYTES, options, Math.max(nowMs, earliestMs));
  // A Kafka producer may hash keys differently, and a key in two partitions would lose its order.
  const rerun = job.key === null ? encoded : { ...encoded, partition: job.partition };
  // A Kafka producer can send a null value, which often means a deletion.
  return job.value === null ? { ...rerun, message: { ...rerun.message, value: null } } : rerun;
}
