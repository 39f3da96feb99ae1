/**
 * These tests check how Produce applies topic settings and preserves the order of a producer's
 * batches.
 */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { compactionOf } from "../../../lib/protocol/topics/compaction.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { batchOf, batchOfBytes } from "../../partition/support.ts";
import { produceRequest } from "./client.ts";
import { KafkaWorld, withClient } from "./world.ts";

withClient.test(
  "a compacted topic reports which messages of a batch have no key",
  async (client, world) => {
    const policy = { name: "cleanup.policy", value: "compact" };
    world.brokers.partition("b1")!.compaction = () => compactionOf([policy]);
    const batch = batchWith(
      [utf8("a"), null, utf8("b"), null].map((key) => ({ key, value: utf8("v") })),
    );
    const { responses } = await client.ask("Produce", 8, produceRequest(batch, 1));
    const [{ errorCode, recordErrors }] = responses[0].partitionResponses;
    assertEquals(errorCode, kafkaError.invalidRecord);
    assertEquals(recordErrors.map(({ batchIndex }) => batchIndex), [1, 3]);
  },
);

for (const managers of ["answer", "hang"] as const) {
  const name = managers === "answer" ? "obeys its settings" : "is stored though no manager answers";
  Deno.test(`the first batch of a topic ${name}`, async () => {
    await using world = await KafkaWorld.start(1);
    using client = await world.client("b1");
    world.options = [{ topic: "g", options: [{ name: "max.message.bytes", value: "100" }] }];
    world.managers = managers;
    const [errorCode] = await client.produce(batchOfBytes(200), 1, 8);
    assertEquals(errorCode, managers === "answer" ? kafkaError.messageTooLarge : kafkaError.none);
  });
}

Deno.test("topic settings also apply to the first batches of a client that uses acks=0 and disconnects", async () => {
  await using world = await KafkaWorld.start(1);
  world.options = [{ topic: "g", options: [{ name: "max.message.bytes", value: "100" }] }];
  {
    using client = await world.client("b1");
    for (const batch of [batchOfBytes(200), batchOf(2)]) {
      await client.send("Produce", 8, produceRequest(batch, 0));
    }
  }
  const { machine } = world.brokers.partition("b1")!;
  await world.brokers.until("the small messages", () => machine.endOffset >= 2);
  assertEquals(machine.endOffset, 2);
});

Deno.test("a follower closes the connection of a producer that uses acks=0", async () => {
  await using world = await KafkaWorld.start(3);
  using atLeader = await world.client("b1");
  await atLeader.send("Produce", 8, produceRequest(batchOf(1), 0));
  assertEquals(await atLeader.produce(batchOf(1)), [kafkaError.none, 1]);
  using atFollower = await world.client("b2");
  await atFollower.send("Produce", 8, produceRequest(batchOf(1), 0));
  await atFollower.send("ApiVersions", 0, {});
  assertEquals(await atFollower.read(), null);
});

withClient.test(
  "a topic is reported as unknown only if the managers say so",
  async (client, world) => {
    const produce = async () => {
      const { responses } = await client.ask(
        "Produce",
        8,
        produceRequest(batchOf(1), 1, "missing"),
      );
      return responses[0].partitionResponses[0].errorCode;
    };
    assertEquals(await produce(), kafkaError.unknownTopicOrPartition);
    for (const managers of ["hang", "refuse"] as const) {
      world.managers = managers;
      assertEquals(await produce(), kafkaError.notLeaderOrFollower);
    }
  },
);
