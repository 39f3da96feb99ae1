/**
 * This module sends single fetch and offset requests to a partition, for `PartitionReader` and for
 * one-off reads.
 */

import { toTrilogError } from "../../base/errors.ts";
import { readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { type BatchRecord, recordsOf } from "../../protocol/batch/batch_reader.ts";
import {
  fetchMethod,
  type FetchResponse,
  type Gaps,
  type Isolation,
  listOffsetsMethod,
  lostOffsetsMethod,
  rangeOf,
} from "../../protocol/mod.ts";
import type { PartitionRequests, RequestOptions } from "../connection/access.ts";

/** Returns whether a response leads from `offset` into another range of offsets. */
export function mayHaveJumped({ batches, endOffset }: FetchResponse, offset: number): boolean {
  if (rangeOf(endOffset) <= rangeOf(offset)) return false;
  const last = batches.at(-1);
  return last === undefined || rangeOf(readBatchHeader(last).baseOffset) > rangeOf(offset);
}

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

  /** Returns the offsets that recoveries and restores have skipped, or none if the caller may not ask. */
  async gaps(): Promise<Gaps> {
    const { client, partitionRef: { topic, partition }, requestOptions } = this;
    try {
      const options = requestOptions();
      return await client.partitionRequest(topic, partition, lostOffsetsMethod, {}, options);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "not_authorized") throw thrown;
      return { ranges: [], restoredTo: 0 };
    }
  }
}

/**
 * Returns the records of a response from an offset on. The first batch may begin before that
 * offset.
 */
export function recordsFrom(
  { batches }: Pick<FetchResponse, "batches">,
  from: number,
): BatchRecord[] {
  const records: BatchRecord[] = [];
  for (const batch of batches) {
    for (const record of recordsOf(batch)) if (record.offset >= from) records.push(record);
  }
  return records;
}

export type { BatchRecord };

/** Yields the range of offsets and the records of each batch, which it decodes only on demand. */
export function* batchesOf(
  { batches }: Pick<FetchResponse, "batches">,
): Generator<{ baseOffset: number; offsets: number; records: Iterable<BatchRecord> }> {
  for (const batch of batches) {
    const { baseOffset, offsets } = readBatchHeader(batch);
    yield { baseOffset, offsets, records: recordsOf(batch) };
  }
}
