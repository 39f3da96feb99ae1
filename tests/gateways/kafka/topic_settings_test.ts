/** These tests check that a topic's settings apply to every batch of a Kafka client. */

import { assertEquals } from "@std/assert";
import { equalBytes } from "../../../lib/base/encoding/bytes.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { batchesIn, recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import type { Compression } from "../../../lib/protocol/batch/compression.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { messageLimitChanges } from "../../../lib/protocol/topics/message_limit.ts";
import { configureTopicMethod } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { batchOfBytes } from "../../partition/support.ts";
import { produceRequest, RawKafkaClient } from "./client.ts";

type Options = readonly { readonly name: string; readonly value: string | null }[];

const VALUE = new Uint8Array(400_000).fill(7);
const RAISED_LIMIT = messageLimitChanges(3_000_000);

/** Starts one broker with the topic `g`. */
async function start(options: Options) {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { deployment, program } = cluster;
  const configure = async (requestId: string, options: Options) => {
    const request = { requestId, name: "g", retentionBytes: null, retentionMs: null, options };
    await cluster.settle(program.client.managers.request(configureTopicMethod, request, 5_000));
    await cluster.run(1_000);
  };
  await cluster.settle(cluster.createTopic("g"));
  await configure("first", options);
  const { address } = deployment.brokers[0];
  const client = await cluster.settle(RawKafkaClient.connect(address, program.sockets));
  const produce = async (batch: Uint8Array) => {
    const { responses } = await cluster.settle(client.ask("Produce", 8, produceRequest(batch)));
    return responses[0].partitionResponses[0];
  };
  return { cluster, client, configure, produce };
}

function largeBatchAt(timesMs: readonly number[], compression: Compression): Uint8Array {
  return batchWith(timesMs.map((timestampMs) => ({ value: VALUE, timestampMs })), { compression });
}

Deno.test("a topic's limit applies although the managers do not answer the first batch's query", async () => {
  const { cluster, produce } = await start([{ name: "max.message.bytes", value: "150" }]);
  for (const manager of cluster.deployment.managers) manager.stop("kill");
  assertEquals((await produce(batchOfBytes(200))).errorCode, kafkaError.messageTooLarge);
  assertEquals((await produce(batchOfBytes(50))).errorCode, kafkaError.none);
});

Deno.test("a changed limit replaces the cached one although the managers are down", async () => {
  const { cluster, configure, produce } = await start([]);
  assertEquals((await produce(batchOfBytes(200))).errorCode, kafkaError.none);
  await configure("second", [{ name: "max.message.bytes", value: "150" }]);
  for (const manager of cluster.deployment.managers) manager.stop("kill");
  assertEquals((await produce(batchOfBytes(200))).errorCode, kafkaError.messageTooLarge);
});

Deno.test("every message of a large batch gets the broker's time", async () => {
  const stamped = { name: "message.timestamp.type", value: "LogAppendTime" };
  const { cluster, client, produce } = await start([...RAISED_LIMIT, stamped]);
  for (const timesMs of [[1_000, 2 ** 42, 5], [9, 9, 9]]) {
    for (const compression of ["none", "lz4"] as const) {
      const { baseOffset, logAppendTimeMs } = await produce(largeBatchAt(timesMs, compression));
      const [{ records }] = await cluster.settle(client.fetch(baseOffset));
      const [batch] = batchesIn(records!);
      const header = readBatchHeader(batch);
      assertEquals([header.maxTimestampMs, header.compression], [logAppendTimeMs, compression]);
      assertEquals(
        [...recordsOf(batch)].map(({ timestampMs, value }) => [
          timestampMs,
          equalBytes(value!, VALUE),
        ]),
        timesMs.map(() => [logAppendTimeMs, true]),
      );
    }
  }
});

Deno.test("the timestamp limits check every message of a large batch", async () => {
  const limit = { name: "message.timestamp.before.max.ms", value: "3600000" };
  const { cluster, produce } = await start([...RAISED_LIMIT, limit]);
  const nowMs = Math.floor(cluster.program.clock.wallMs());
  const { errorCode, recordErrors } = await produce(largeBatchAt([nowMs, 1_000, nowMs], "lz4"));
  assertEquals(errorCode, kafkaError.invalidTimestamp);
  assertEquals(recordErrors.map(({ batchIndex }) => batchIndex), [1]);
  assertEquals((await produce(largeBatchAt([nowMs, -1, nowMs], "none"))).baseOffset, 0);
});
