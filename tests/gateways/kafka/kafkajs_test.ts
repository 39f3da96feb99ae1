/** These tests run kafkajs against in-process brokers. */

import { assertEquals } from "@std/assert";
import { lineOf } from "../../protocol/batch/large_batch.ts";
import { REAL } from "../../broker/cluster.ts";
import { KafkaWorld } from "./world.ts";
import { requirePackage } from "../../support/packages.ts";

const kafkajs = requirePackage("kafkajs");

const { CompressionTypes, Kafka, logLevel } = kafkajs;

Deno.test("kafkajs sends 3 MB of lines at once, compressed", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  const brokers = [world.brokers.get("b1").broker.address];
  const once = { retry: { retries: 0 }, connectionTimeout: 30_000 };
  const kafka = new Kafka({ clientId: "test", brokers, logLevel: logLevel.NOTHING, ...once });
  const producer = kafka.producer();
  await producer.connect();
  try {
    const lines = Array.from({ length: 4_000 }, (_, at) => lineOf(at));
    const messages = lines.map((value) => ({ value }));
    await producer.send({ topic: "g", compression: CompressionTypes.GZIP, messages });
    const stored = await world.brokers.messages("b1");
    assertEquals(stored, lines.map((line, at) => `${at}:${line}`));
  } finally {
    await producer.disconnect();
  }
});
