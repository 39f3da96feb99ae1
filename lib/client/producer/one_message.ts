/**
 * This module sends a single message idempotently, for senders that do not keep sequence numbers.
 */

import { assert } from "../../base/assert.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../protocol/batch/batch_header.ts";
import { BatchBuilder, headersSize, type RecordHeader } from "../../protocol/batch/batch_writer.ts";
import type { Compression } from "../../protocol/batch/compression.ts";
import type { PartitionPin, PartitionRequests } from "../connection/access.ts";
import type { Delivered } from "./producer_options.ts";
import { produceMethod } from "../../protocol/mod.ts";
import type { ReceivedRequest } from "../../base/requests/received_request.ts";

/** Room for the header of a batch and the lengths in its record. */
export const FRAMING_BYTES = 96;

export interface OneMessage {
  readonly key?: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers?: readonly RecordHeader[];
  /**
   * The codec of the batch from which the message is copied. A large message may fit into a topic
   * only when it is compressed, so its copy is compressed too.
   */
  readonly compression?: Compression;
}

/** Returns the batch of a request that consists of one message. See {@link sendOneMessage}. */
export function singleMessageBatch(
  { key = null, value, headers = [], compression = "none" }: OneMessage,
  timestampMs: number,
  identity: number,
  buffer?: Uint8Array,
): Uint8Array {
  assert(identity >= 0 && identity < FIRST_SINGLE_BATCH_PRODUCER_ID, "an identity has 52 bits");
  const bytes = () => (key?.length ?? 0) + (value?.length ?? 0) + headersSize(headers);
  const builder = new BatchBuilder(buffer ?? bytes() + FRAMING_BYTES);
  builder.add(key, value, timestampMs, headers);
  return builder.finish({
    producerId: FIRST_SINGLE_BATCH_PRODUCER_ID + identity,
    producerEpoch: 0,
    baseSequence: 0,
    // Servers send such copies, and gzip would block them for longer than an election timeout.
    compression: builder.isLarge && compression !== "none" ? "zstd" : "none",
  });
}

/**
 * Sends one message and resolves when it is durable on a quorum. `identity` is a deduplication id:
 * an integer below 2^52 that is unique to this message and the same in each retry. A retry within
 * `limits.minRequestMemoryMs` returns the original offset.
 *
 * Rejects with `overloaded` if the partition's deduplication table is full, or with
 * `message_too_large`, `no_such_topic`, `no_such_partition`, `unavailable` or `outcome_unknown`.
 * With `pin`, which binds the request to one Raft group, it can also reject with `topic_replaced`.
 */
export async function sendOneMessage(
  client: Pick<PartitionRequests, "clock" | "partitionRequest">,
  topic: string,
  partition: number,
  message: OneMessage,
  identity: number,
  deadlineMs: number,
  pin?: PartitionPin,
  origin?: ReceivedRequest,
): Promise<Delivered> {
  const batch = singleMessageBatch(message, client.clock.wallMs(), identity);
  const request = { batch, acks: "quorum" as const };
  const requestOptions = { deadlineMs, pin, origin, append: { entries: 1, bytes: batch.length } };
  const response = await client.partitionRequest(
    topic,
    partition,
    produceMethod,
    request,
    requestOptions,
  );
  assert(response.baseOffset !== null, "a quorum's acknowledgement has an offset");
  return { partition, offset: response.baseOffset };
}
