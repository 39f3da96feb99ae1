/** A coordinator reaches its value partition through these requests, with the authority of a server. */

import { toTrilogError } from "../../../base/errors.ts";
import { type Client, REQUEST_TIMEOUT_MS } from "../../../client/client.ts";
import { recordsFrom } from "../../../client/consumer/partition_reads.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import {
  appendChunksMethod,
  COORDINATOR_TOPIC,
  createValuePartitionsMethod,
  fetchChunksMethod,
  valuePartitionOf,
} from "../../../protocol/mod.ts";
import type { CoordinatorPartition } from "../../coordinator_partition.ts";
import type { Chunk } from "./chunks.ts";

export interface ValueTransport {
  newId(): string;
  /** Appends chunks at consecutive offsets, and returns the first. The caller must have a hold. */
  append(chunks: readonly Chunk[]): Promise<number>;
  /** Reads sorted ranges. It may stop early, but it omits their first chunk only if that is gone. */
  read(ranges: readonly OffsetRange[]): Promise<readonly BatchRecord[]>;
}

export function valueTransport(client: Client, coordinator: CoordinatorPartition): ValueTransport {
  const partition = valuePartitionOf(coordinator.partition);
  const bounds = { deadlineMs: REQUEST_TIMEOUT_MS };
  /** The value partitions are created by the first request for one of them. */
  const createdOnDemand = async <Result>(request: () => Promise<Result>): Promise<Result> => {
    try {
      return await request();
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "no_such_partition") throw thrown;
      await client.managers.request(createValuePartitionsMethod, {}, REQUEST_TIMEOUT_MS);
      await client.latestMetadata();
      return await request();
    }
  };
  return {
    newId: () => client.newRequestId(),
    async append(chunks) {
      const builder = new BatchBuilder();
      const timestampMs = Math.floor(coordinator.replica.time.nowMs());
      for (const { key, value } of chunks) builder.add(key, value, timestampMs, []);
      const request = { batch: builder.finish({}) };
      const { baseOffset } = await createdOnDemand(() =>
        client.partitionRequest(COORDINATOR_TOPIC, partition, appendChunksMethod, request, bounds)
      );
      coordinator.valueHolds.recordEnd(baseOffset + chunks.length);
      return baseOffset;
    },
    async read(ranges) {
      const request = { ranges, maxBytes: Number.MAX_SAFE_INTEGER };
      const fetched = await createdOnDemand(() =>
        client.partitionRequest(COORDINATOR_TOPIC, partition, fetchChunksMethod, request, bounds)
      );
      return recordsFrom(fetched, 0);
    },
  };
}
