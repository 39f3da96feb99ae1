/**
 * This module sends single fetch and offset requests to a partition, for `PartitionReader` and for
 * one-off reads.
 */

import { type BatchRecord, recordsOf } from "../batch/batch_reader.ts";
import {
  fetchMethod,
  type FetchResponse,
  type Isolation,
  listOffsetsMethod,
} from "../protocol/mod.ts";
import type { PartitionRequests, RequestOptions } from "./access.ts";

export class PartitionReads {
  /** `requestOptions` is called for each request and returns its options. */
  constructor(
    private readonly client: Pick<PartitionRequests, "partitionRequest">,
    private readonly partitionRef: { readonly topic: string; readonly partition: number },
    private readonly requestOptions: () => RequestOptions,
  ) {}

  /**
   * Fetches whole batches, starting with the one that contains `offset`. `maxWaitMs` is how long to
   * wait for the first batch.
   */
  async fetch(
    offset: number,
    maxBytes: number,
    { isolation = "committed" as Isolation, maxWaitMs = 0 } = {},
  ): Promise<FetchResponse> {
    const { client, partitionRef: { topic, partition }, requestOptions } = this;
    const request = { offset, maxBytes, minBytes: 1, maxWaitMs, isolation };
    return await client.partitionRequest(topic, partition, fetchMethod, request, requestOptions());
  }

  /**
   * Returns the first offset, the end offset, or the offset of the first message at or after a
   * time.
   */
  async offset(at: "earliest" | "latest" | "time", timeMs = 0): Promise<number> {
    const { client, partitionRef: { topic, partition }, requestOptions } = this;
    const request = { at, timeMs };
    const response = client.partitionRequest(
      topic,
      partition,
      listOffsetsMethod,
      request,
      requestOptions(),
    );
    return (await response).offset;
  }
}

/**
 * Returns the records of a response from an offset on. The first batch may begin before that
 * offset.
 */
export function recordsFrom({ batches }: FetchResponse, from: number): BatchRecord[] {
  return batches.flatMap((batch) => [...recordsOf(batch)]).filter(({ offset }) => offset >= from);
}
