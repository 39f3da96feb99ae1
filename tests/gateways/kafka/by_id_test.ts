/** These tests check requests that identify topics by id, as Kafka 4 clients do. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { batchOf, batchOfBytes } from "../../partition/support.ts";
import type { RawKafkaClient } from "./client.ts";
import { KafkaWorld, withClient } from "./world.ts";

const UNKNOWN = "f".repeat(32);

/**
 * Declares a test that gets the id of a topic `t`, whose only partition is led by the only broker.
 */
function test(
  name: string,
  run: (client: RawKafkaClient, topicId: string, world: KafkaWorld) => Promise<void>,
): void {
  withClient.test(name, async (client, world) => {
    await world.found("p/7/0", "t");
    const { topics } = await client.ask("Metadata", 13, { topics: [{ name: "t" }] });
    await run(client, topics[0].topicId, world);
  });
}

async function produce(client: RawKafkaClient, topicIds: string[], batches: Uint8Array[]) {
  const partitionData = batches.map((batch) => ({ index: 0, records: [batch] }));
  const topicData = topicIds.map((topicId) => ({ topicId, partitionData }));
  const { responses } = await client.ask("Produce", 13, { acks: -1, timeoutMs: 1_000, topicData });
  return responses.map(({ topicId, partitionResponses }) => [
    topicId,
    ...partitionResponses.map(({ errorCode, baseOffset }) => errorCode || baseOffset),
  ]);
}

test("messages are written and read by the id of their topic", async (client, topicId) => {
  const { unknownTopicId } = kafkaError;
  assertEquals(await produce(client, [topicId, UNKNOWN], [batchOf(2)]), [
    [topicId, 0],
    [UNKNOWN, unknownTopicId],
  ]);
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1_000 }];
  const { responses } = await client.ask("Fetch", 18, {
    ...{ maxWaitMs: 0, minBytes: 1, maxBytes: 1_000, isolationLevel: 0 },
    topics: [{ topicId, partitions }, { topicId: UNKNOWN, partitions }],
  });
  const found = responses.map(({ topicId, partitions: [one] }) => {
    return [topicId, one.errorCode, one.highWatermark];
  });
  assertEquals(found, [[topicId, 0, 2], [UNKNOWN, unknownTopicId, -1]]);
});

test(
  "a large Produce request is also streamed partition by partition in the new format",
  async (client, topicId) => {
    const batches = Array.from({ length: 5 }, () => batchOfBytes(1_000_000));
    assertEquals(await produce(client, [topicId], batches), [[topicId, 0, 1, 2, 3, 4]]);
    assertEquals(await produce(client, [topicId], [batchOf(1)]), [[topicId, 5]]);
  },
);

test(
  "a recreated topic has a new id, and the old id is unknown",
  async (client, topicId, world) => {
    const { managers } = world.brokers;
    managers.assigned.delete("p/7/0");
    managers.addTombstone("p/7/0", world.brokers.id("b1"));
    await world.found("p/8/0", "t");
    const named = (name: string | null, topicId: string) => ({ topics: [{ name, topicId }] });
    const [again] = (await client.ask("Metadata", 12, named("t", topicId))).topics;
    assertNotEquals(again.topicId, topicId);
    const codes = async (topicId: string) => {
      const { topics } = await client.ask("Metadata", 12, named(null, topicId));
      return topics.map(({ errorCode, name }) => [errorCode, name]);
    };
    assertEquals(await codes(topicId), [[kafkaError.unknownTopicId, null]]);
    assertEquals(await codes(again.topicId), [[kafkaError.none, "t"]]);
    const asJava = await client.ask("Metadata", 12, named("", again.topicId));
    assertEquals(asJava.topics.map(({ name }) => name), ["t"]);
    assertEquals(await produce(client, [topicId, again.topicId], [batchOf(1)]), [
      [topicId, kafkaError.unknownTopicId],
      [again.topicId, 0],
    ]);
  },
);

test(
  "all messages are reported as local, and none as in tiered storage",
  async (client, topicId) => {
    assertEquals(await produce(client, [topicId], [batchOf(10)]), [[topicId, 0]]);
    const look = async (timestamp: number) => {
      const topics = [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }];
      const found = await client.ask("ListOffsets", 11, { topics });
      return found.topics[0].partitions[0].offset;
    };
    const [earliest, local, tiered, pending] = [-2, -4, -5, -6];
    assertEquals([await look(earliest), await look(local)], [0, 0]);
    assertEquals([await look(tiered), await look(pending)], [-1, -1]);
  },
);
