/**
 * PURE. This module defines the headers with which a message keeps its identity, its send time and
 * its receive count when it moves to an SQS dead-letter queue.
 */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import type { DeliveredMessage } from "./sqs.ts";

type RecordHeader = DeliveredMessage["headers"][number];

/** Its value is `PARTITION_ID OFFSET SENT_AT_MS RECEIVES`. */
export const ORIGIN_HEADER = "trilog-dead-origin";
const ORIGIN_PATTERN = /^(\S{1,249}) (\d{1,15}) (-?\d{1,16}) (\d{1,15})$/;
/** The cluster of that partition. After a restore, the same id may belong to another partition. */
export const CLUSTER_HEADER = "trilog-dead-cluster";
const CLUSTER_PATTERN = /^\S{1,249}$/;

/** Where and when a message was first sent. */
export interface MessageOrigin {
  /** It is null for a message that has not moved, and for a letter from an earlier release. */
  readonly clusterId: string | null;
  readonly partitionId: string;
  readonly offset: number;
  readonly sentAtMs: number;
  /** The number of times that the message was received from earlier queues. */
  readonly receives: number;
}

interface StoredMessage {
  readonly timestampMs: number;
  readonly headers: readonly RecordHeader[];
}

/** Returns the origin of a message. A message that has not moved is its own origin. */
export function originOf(
  partitionId: string,
  offset: number,
  { timestampMs, headers }: StoredMessage,
): MessageOrigin {
  const text = lastHeaderText(headers, ORIGIN_HEADER);
  const match = text === null ? null : ORIGIN_PATTERN.exec(text);
  if (match === null) {
    return { clusterId: null, partitionId, offset, sentAtMs: timestampMs, receives: 0 };
  }
  const clusterId = lastHeaderText(headers, CLUSTER_HEADER)?.match(CLUSTER_PATTERN)?.[0] ?? null;
  const [firstOffset, sentAtMs, receives] = match.slice(2).map(Number);
  return { clusterId, partitionId: match[1], offset: firstOffset, sentAtMs, receives };
}

export function originHeadersOf(origin: MessageOrigin): RecordHeader[] {
  const { clusterId, partitionId, offset, sentAtMs, receives } = origin;
  return [
    { key: ORIGIN_HEADER, value: utf8(`${partitionId} ${offset} ${sentAtMs} ${receives}`) },
    ...clusterId === null ? [] : [{ key: CLUSTER_HEADER, value: utf8(clusterId) }],
  ];
}

/** Returns the topic from which a dead letter was last moved, or null for any other message. */
export function deadLetterSourceOf(headers: readonly RecordHeader[]): string | null {
  return lastHeaderText(headers, "trilog-dead-topic");
}

function lastHeaderText(headers: readonly RecordHeader[], name: string): string | null {
  const value = headers.findLast(({ key }) => key === name)?.value ?? null;
  return value === null ? null : displayText(value);
}
