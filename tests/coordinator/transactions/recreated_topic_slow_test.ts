/** These tests check transactions whose topic has been recreated, or whose producer is fenced. */

import { assertEquals } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { transactionalIdsMethod } from "../../../lib/protocol/mod.ts";
import { type Connection, KafkaCluster, succeed, TOPIC } from "./kafka_cluster.ts";

async function recreateTopic(connection: Connection): Promise<void> {
  await connection.ask("DeleteTopics", 4, { topicNames: [TOPIC], timeoutMs: 5_000 });
  const topic = {
    name: TOPIC,
    numPartitions: 2,
    replicationFactor: -1,
    assignments: [],
    configs: [],
  };
  await connection.ask("CreateTopics", 4, {
    topics: [topic],
    timeoutMs: 5_000,
    validateOnly: false,
  });
}

Deno.test("a transaction writes to the successor of a topic that it has added", async () => {
  const cluster = await KafkaCluster.start();
  const { time } = cluster;
  const coordinator = await cluster.connect();
  const producer = await coordinator.init();
  // The coordinator has the deleted topic's partition, as it would with outdated metadata.
  assertEquals(await coordinator.addPartition(producer), kafkaError.none);
  await recreateTopic(coordinator);
  await time.run(2_000);
  const leader = await cluster.connect();
  assertEquals(await leader.produce(producer, 0, "kept"), kafkaError.none);
  assertEquals(await coordinator.end(producer, "commit"), kafkaError.none);
  assertEquals(await cluster.committed(), ["kept"]);
});

Deno.test("a transaction commits offsets of a topic that has just been recreated", async () => {
  const cluster = await KafkaCluster.start();
  const connection = await cluster.connect();
  const producer = await connection.init();
  const commit = (offset: number) =>
    succeed(
      () => connection.addOffsets(producer),
      () => connection.sendOffset(producer, offset),
      () => connection.end(producer, "commit"),
    );
  await commit(5);
  await recreateTopic(connection);
  await commit(1);
  assertEquals(await connection.committedOffset(), 1);
});

Deno.test("a replaced producer learns that it is fenced from a partition that it has never used", async () => {
  const cluster = await KafkaCluster.start();
  const connection = await cluster.connect();
  const replaced = await connection.init();
  const current = await connection.init();
  const { invalidProducerEpoch, invalidTransactionState } = kafkaError;
  assertEquals(await connection.produce(replaced, 0, "late"), invalidProducerEpoch);
  assertEquals(await connection.sendOffset(replaced, 1), invalidProducerEpoch);
  assertEquals(await connection.produce(current, 0, "early"), invalidTransactionState);
});

Deno.test("a replaced producer must retry if its coordinator cannot say that it is fenced", async () => {
  const cluster = await KafkaCluster.start();
  const { brokers, streams } = cluster.time.deployment;
  const leader = cluster.leaderOf(TOPIC, 0);
  const others = brokers.filter((broker) => broker !== leader);
  const connection = await cluster.connect();
  let replaced = await connection.init();
  for (let number = 0; cluster.coordinatorOf(replaced) === leader; number += 1) {
    replaced = await connection.init(`copier-${number}`);
  }
  await connection.init(replaced.transactionalId);
  streams.onWritten = (_, bytes) => {
    if (!displayText(bytes).includes(transactionalIdsMethod.name)) return;
    for (const broker of others) broker.process.pause();
  };
  assertEquals(await connection.produce(replaced, 0, "late"), kafkaError.notEnoughReplicas);
});
