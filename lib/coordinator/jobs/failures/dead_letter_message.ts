/**
 * PURE. This module builds a letter, which is the copy of a dead job that is sent to the
 * dead-letter topic.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { limits } from "../../../base/limits.ts";
import { mixOf } from "../../../base/encoding/mix.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { RecordHeader } from "../../../protocol/batch/batch_writer.ts";
import { LARGEST_LIMITS, sizeLimitsOf } from "../../../protocol/batch/size_limits.ts";
import {
  DEAD_ERRORS_HEADER,
  DEAD_GROUP_HEADER,
  type FailedAttempt,
} from "../../../protocol/jobs/jobs.ts";
import { PARENT_HEADER } from "../../../protocol/jobs/parent_link.ts";
import { SQS_GROUP_PREFIX } from "../../../protocol/sqs/sqs.ts";
import {
  CLUSTER_HEADER,
  ORIGIN_HEADER,
  originHeadersOf,
  originOf,
} from "../../../protocol/sqs/sqs_origin.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";

/** What a letter says about the death of its job. */
export interface Death {
  readonly attempts: number;
  readonly diedAtMs: number;
  readonly errors: readonly FailedAttempt[];
}

/**
 * These headers describe the original job. They are not copied, because an expiry time or a delay
 * would keep the letter from the workers of the dead-letter topic, and a letter is not a child.
 */
const DROPPED_HEADERS = [
  EXPIRES_HEADER,
  NOT_BEFORE_HEADER,
  DEAD_ERRORS_HEADER,
  ORIGIN_HEADER,
  CLUSTER_HEADER,
  PARENT_HEADER,
];
/** An upper bound for the encoded lengths of a header's name and value. */
const HEADER_OVERHEAD_BYTES = 10;

/** Returns a letter, and the identity by which its partition detects a second copy of it. */
export function deadLetterOf(
  { group, topic, partition, raftGroupId }: Omit<SharePartition, "table" | "number">,
  record: BatchRecord,
  { attempts, diedAtMs, errors }: Death,
  clusterId: string | null,
) {
  const { key, value, offset, headers: original } = record;
  const source = {
    "trilog-dead-topic": topic,
    "trilog-dead-partition": String(partition),
    "trilog-dead-offset": String(offset),
    [DEAD_GROUP_HEADER]: group,
    "trilog-dead-tries": String(attempts),
  };
  const kept = original.filter((header) => !DROPPED_HEADERS.includes(header.key));
  const headers: RecordHeader[] = [
    ...kept,
    ...Object.entries(source).map(([key, value]) => ({ key, value: utf8(value) })),
  ];
  if (group === SQS_GROUP_PREFIX + topic) {
    const origin = originOf(raftGroupId, offset, record);
    headers.push(...originHeadersOf({
      ...origin,
      clusterId: origin.clusterId ?? clusterId,
      receives: origin.receives + attempts,
    }));
  }
  const usedBytes = [...headers, { key: DEAD_ERRORS_HEADER, value: null }].reduce(
    (sum, { key, value }) => sum + utf8(key).length + (value?.length ?? 0) + HEADER_OVERHEAD_BYTES,
    (key?.length ?? 0) + (value?.length ?? 0),
  );
  const fitting = encodedErrors(errors, maxLetterBytes(value?.length ?? 0) - usedBytes);
  if (fitting !== null) headers.push({ key: DEAD_ERRORS_HEADER, value: fitting });
  // No partition can store a record above the largest limit, whatever its topic allows.
  const hasRoom = usedBytes <= LARGEST_LIMITS.recordBytes;
  const message = {
    key,
    value,
    headers: hasRoom ? headers : kept,
    compression: record.compression,
  };
  return { message, identity: letterIdentity({ group, raftGroupId }, offset, diedAtMs) };
}

/**
 * Returns the identity of a letter. The brokers of all releases must compute the same one, because
 * any of them may send a letter again. With the time of death, a job that is retried and dies again
 * gets a second letter.
 */
export function letterIdentity(
  { group, raftGroupId }: Pick<SharePartition, "group" | "raftGroupId">,
  offset: number,
  diedAtMs: number | null,
): number {
  const names = [raftGroupId, group].flatMap((name) => [...utf8(name)]);
  const hash = mixOf(...names, offset, ...diedAtMs === null ? [] : [diedAtMs]);
  return hash * 2 ** 20 + offset % 2 ** 20;
}

/** Returns the size up to which errors may fill a letter, so that the job's topic would accept it. */
function maxLetterBytes(valueBytes: number): number {
  // Kafka's producers can store a value above `messageBytes` without a raised limit.
  return valueBytes <= limits.batchBytes
    ? limits.recordBytes
    : sizeLimitsOf(valueBytes).recordBytes;
}

/** Returns the most recent errors that fit into `maxBytes` as JSON, or null if none does. */
function encodedErrors(errors: readonly FailedAttempt[], maxBytes: number): Uint8Array | null {
  const objects = errors.map(({ attempt, atMs, worker, message, stack }) => {
    return { attempt, atMs, worker, message, stack };
  });
  for (let first = 0; first < objects.length; first += 1) {
    const encoded = utf8(JSON.stringify(objects.slice(first)));
    if (encoded.length <= maxBytes) return encoded;
  }
  return null;
}
