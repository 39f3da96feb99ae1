/** This test checks transactions on a topic that has just been deleted and created again. */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import { KafkaCluster, TOPIC } from "./kafka_cluster.ts";

Deno.test("a transaction writes to the successor of a topic that it has added", async () => {
  const cluster = await KafkaCluster.start();
  const { time } = cluster;
  const coordinator = await cluster.connect();
  const producer = await coordinator.init();
  // The coordinator has the deleted topic's partition, as it would with outdated metadata.
  assertEquals(await coordinator.addPartition(producer), kafkaError.none);
  await coordinator.ask("DeleteTopics", 4, { topicNames: [TOPIC], timeoutMs: 5_000 });
  const topic = {
    name: TOPIC,
    numPartitions: 2,
    replicationFactor: -1,
    assignments: [],
    configs: [],
  };
  await coordinator.ask("CreateTopics", 4, {
    topics: [topic],
    timeoutMs: 5_000,
    validateOnly: false,
  });
  await time.run(2_000);
  const leader = await cluster.connect();
  assertEquals(await leader.produce(producer, 0, "kept"), kafkaError.none);
  assertEquals(await coordinator.end(producer, "commit"), kafkaError.none);
  assertEquals(await cluster.committed(), ["kept"]);
});
