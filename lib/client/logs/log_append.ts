/** This module appends log lines to their topic, for workers and for the HTTP API. */

import { batched } from "../../base/collections/batched.ts";
import { utf8 } from "../../base/encoding/bytes.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import { encodeLogMessage, type LogMessage } from "../../protocol/jobs/job_logs.ts";
import { produceMethod } from "../../protocol/mod.ts";
import type { PartitionAccess, PartitionRequests } from "../connection/access.ts";

export type LogAccess =
  & Pick<PartitionRequests, "clock" | "partitionRequest">
  & Pick<PartitionAccess, "topic">;

export interface KeyedLogMessage extends LogMessage {
  readonly key: string;
}

const BATCH_BYTES = 256 * 1024;
const RECORD_OVERHEAD_BYTES = 32;

/** The batches have no producer id, because readers drop the copies that a retry has appended. */
export async function appendLogMessages(
  access: LogAccess,
  topic: string,
  messages: readonly KeyedLogMessage[],
  deadlineMs: number,
): Promise<void> {
  const { partitions } = await access.topic(topic);
  const records = messages.map((one) => ({ key: utf8(one.key), value: encodeLogMessage(one) }));
  const byPartition = Map.groupBy(records, ({ key }) => partitionOfKey(key, partitions.length));
  const sizeOf = ({ key, value }: typeof records[number]) =>
    key.length + value.length + RECORD_OVERHEAD_BYTES;
  await Promise.all([...byPartition].map(async ([partition, own]) => {
    for (const part of batched(own, sizeOf, BATCH_BYTES)) {
      const builder = new BatchBuilder();
      const nowMs = access.clock.wallMs();
      for (const { key, value } of part) builder.add(key, value, nowMs, []);
      const request = { batch: builder.finish(), acks: "quorum" } as const;
      await access.partitionRequest(topic, partition, produceMethod, request, { deadlineMs });
    }
  }));
}
