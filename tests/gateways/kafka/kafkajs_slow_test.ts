/**
 * These tests run kafkajs against a whole cluster. kafkajs does not identify its group member when
 * it commits offsets in a transaction.
 */

import { assertEquals } from "@std/assert";
import { eventually } from "../../support/real_time.ts";
import { WholeCluster } from "../../protocol/access/whole_cluster.ts";
import { requirePackage } from "../../support/packages.ts";

const kafkajs = requirePackage("kafkajs");

const { Kafka, logLevel } = kafkajs;

Deno.test("kafkajs copies messages in transactions, with the offsets of its group", async () => {
  await using cluster = await WholeCluster.start();
  const sasl = { mechanism: "plain", username: "root", password: "root" } as const;
  const brokers = cluster.brokers.map(({ address }) => address);
  const kafka = new Kafka({ clientId: "test", brokers, logLevel: logLevel.NOTHING, sasl });
  const producer = kafka.producer({ transactionalId: "copier", maxInFlightRequests: 1 });
  const consumer = kafka.consumer({ groupId: "copiers" });
  const reader = kafka.consumer({ groupId: "readers" });
  const copies: string[] = [];
  let attempts = 0;
  try {
    await producer.connect();
    const messages = [1, 2, 3].map((value) => ({ value: `${value}` }));
    await producer.send({ topic: "orders", messages });
    await consumer.subscribe({ topic: "orders", fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      async eachMessage({ topic, partition, message: { value, offset } }) {
        const transaction = await producer.transaction();
        await transaction.send({ topic: "copies", messages: [{ value }] });
        const partitions = [{ partition, offset: `${Number(offset) + 1}` }];
        const topics = [{ topic, partitions }];
        await transaction.sendOffsets({ consumerGroupId: "copiers", topics });
        // The transaction of the second message is aborted once, so the message is consumed again.
        const shouldAbort = ++attempts === 2;
        await (shouldAbort ? transaction.abort() : transaction.commit());
        if (shouldAbort) consumer.seek({ topic, partition, offset });
      },
    });
    await eventually("all are copied", () => attempts >= 4);
    await reader.subscribe({ topic: "copies", fromBeginning: true });
    await reader.run({
      eachMessage: ({ message }) => Promise.resolve(void copies.push(`${message.value}`)),
    });
    await eventually("the copies are read", () => copies.length >= 3);
    assertEquals(copies.sort(), ["1", "2", "3"]);
  } finally {
    await Promise.all([producer, consumer, reader].map((client) => client.disconnect()));
  }
});
