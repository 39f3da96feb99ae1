/** These rules say which groups, messages and requests may have earmarks. */

import { readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../../protocol/batch/batch_reader.ts";
import { isForOtherGroup } from "../../../protocol/jobs/only_group.ts";
import { childHeaderIn } from "../../../protocol/jobs/parent_link.ts";
import { successionIn } from "../../../protocol/jobs/singletons.ts";
import {
  EXPIRES_HEADER,
  NOT_BEFORE_HEADER,
  type WorkRequest,
  type WorkSettings,
} from "../../../protocol/jobs/work.ts";
import { timeIn } from "../dispatch/job_headers.ts";
import { needsOwnResponse } from "../dispatch/message_cache.ts";
import { mayPrefetch } from "../limits/group_limits.ts";
import type { SharePartition } from "../table/work_group.ts";

/** The time of a larger batch goes into moving its bytes, and not into a second commit. */
const MAX_BATCH_BYTES = 64 * 1024;

/** A pause, an order or a limit needs a decision that depends on other jobs, which only a round makes. */
export function allowsEarmarks(settings: WorkSettings): boolean {
  return !settings.ordered && !settings.perKey && mayPrefetch(settings);
}

/** Subscriptions have none, because the coordinators of one topic's groups differ. */
export function isOfQueue({ group, topic }: SharePartition): boolean {
  return group === topic;
}

/** Returns the number of jobs that a request starts at once. */
export function freeSlotsOf({ maxJobs, immediate }: WorkRequest): number {
  return Math.min(maxJobs, immediate ?? maxJobs);
}

export function acceptsEarmarks(request: WorkRequest, { topic }: SharePartition): boolean {
  return request.knowsEarmarks && request.sequence > 0 && request.partitionRefs === null &&
    request.topics.includes(topic);
}

/** Returns the messages of a batch, or null unless there are at most `slots` and all may start at once. */
export function plainRecordsOf(
  batch: Uint8Array,
  owner: SharePartition,
  slots: number,
): BatchRecord[] | null {
  const { count, compression, isTransactional } = readBatchHeader(batch);
  if (count > slots || batch.length > MAX_BATCH_BYTES) return null;
  if (isTransactional || compression !== "none") return null;
  const records = [...recordsOf(batch)];
  return records.every((record) => isPlain(record, owner)) ? records : null;
}

function isPlain(record: BatchRecord, owner: SharePartition): boolean {
  const { headers } = record;
  if (needsOwnResponse(record)) return false;
  return headers.length === 0 ||
    (timeIn(record, EXPIRES_HEADER) === 0 && timeIn(record, NOT_BEFORE_HEADER) === 0 &&
      childHeaderIn(headers, owner.group) === null && successionIn(headers) === null &&
      !isForOtherGroup(record, owner));
}
