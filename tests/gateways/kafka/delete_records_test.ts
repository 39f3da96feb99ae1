/**
 * These tests check DeleteRecords on a whole cluster, whose partitions follow its feature level.
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { KafkaCluster, TOPIC } from "../../coordinator/transactions/kafka_cluster.ts";

Deno.test("a new cluster deletes records up to an offset inside a batch at the first request", async () => {
  const cluster = await KafkaCluster.start();
  const producer = cluster.time.program.client.producer();
  const sent = Array.from({ length: 10 }, (_, at) => {
    return producer.send(TOPIC, { value: String(at), partition: 0 });
  });
  await cluster.time.settle(Promise.all(sent));
  const connection = await cluster.connect();
  const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, offset: 7 }] }];
  const response = await connection.ask("DeleteRecords", 1, { topics, timeoutMs: 1_000 });
  const [{ errorCode, lowWatermark }] = response.topics[0].partitions;
  assertEquals({ errorCode, lowWatermark }, { errorCode: 0, lowWatermark: 7 });
  assertEquals(await cluster.committed(), ["7", "8", "9"]);
});

Deno.test("a negative offset other than -1 is out of range, and deletes nothing", async () => {
  const cluster = await KafkaCluster.start();
  const producer = cluster.time.program.client.producer();
  await cluster.time.settle(producer.send(TOPIC, { value: "kept", partition: 0 }));
  const connection = await cluster.connect();
  // librdkafka sends -1001 for a partition whose offset was not set.
  for (const offset of [-2, -1001]) {
    const topics = [{ name: TOPIC, partitions: [{ partitionIndex: 0, offset }] }];
    const response = await connection.ask("DeleteRecords", 1, { topics, timeoutMs: 1_000 });
    const [{ errorCode, lowWatermark }] = response.topics[0].partitions;
    assertEquals([errorCode, lowWatermark], [kafkaError.offsetOutOfRange, -1]);
  }
  assertEquals(await cluster.committed(), ["kept"]);
});
