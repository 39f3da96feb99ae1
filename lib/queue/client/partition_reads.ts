/** Single reads of a partition: for its reader, and for those who take one look at it. */

import { type BatchRecord, recordsOf } from "../batch/batch_reader.ts";
import {
  type FetchAnswer,
  fetchMethod,
  type Isolation,
  listOffsetsMethod,
} from "../protocol/mod.ts";
import type { PartitionRequests, RequestBounds } from "./access.ts";

export class PartitionReads {
  /** `bounds`: of each request, asked for when it is made. */
  constructor(
    private readonly client: Pick<PartitionRequests, "partitionRequest">,
    private readonly place: { readonly topic: string; readonly partition: number },
    private readonly bounds: () => RequestBounds,
  ) {}

  /** Whole batches from the one that holds `offset` on; `maxWaitMs`: time to wait for the first. */
  async fetch(
    offset: number,
    maxBytes: number,
    { isolation = "committed" as Isolation, maxWaitMs = 0 } = {},
  ): Promise<FetchAnswer> {
    const { client, place: { topic, partition }, bounds } = this;
    const request = { offset, maxBytes, minBytes: 1, maxWaitMs, isolation };
    return await client.partitionRequest(topic, partition, fetchMethod, request, bounds());
  }

  /** The first offset, the end, or the first message at or after a time. */
  async offset(at: "earliest" | "latest" | "time", timeMs = 0): Promise<number> {
    const { client, place: { topic, partition }, bounds } = this;
    const request = { at, timeMs };
    const found = client.partitionRequest(topic, partition, listOffsetsMethod, request, bounds());
    return (await found).offset;
  }
}

/** The messages of an answer from an offset on: its first batch may begin before that. */
export function recordsFrom({ batches }: FetchAnswer, from: number): BatchRecord[] {
  return batches.flatMap((batch) => [...recordsOf(batch)]).filter(({ offset }) => offset >= from);
}
