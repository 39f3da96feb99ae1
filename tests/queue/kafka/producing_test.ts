import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { BatchBuilder } from "../../../lib/queue/batch/batch_writer.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import { compactionOf } from "../../../lib/queue/protocol/compaction.ts";
import { KafkaWorld, withClient } from "./world.ts";

withClient.test(
  "a compacted topic names the messages of a batch that have no key",
  async (client, world) => {
    const policy = { name: "cleanup.policy", value: "compact" };
    world.brokers.partition("b1")!.compaction = () => compactionOf([policy]);
    const builder = new BatchBuilder();
    for (const key of [utf8("a"), null, utf8("b"), null]) builder.add(key, utf8("v"), Date.now());
    const topicData = [{ name: "g", partitionData: [{ index: 0, records: [builder.finish()] }] }];
    const { responses } = await client.ask("Produce", 8, { acks: 1, timeoutMs: 1, topicData });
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
    const builder = new BatchBuilder();
    builder.add(null, new Uint8Array(200), Date.now());
    const topicData = [{
      name: "g",
      partitionData: [{ index: 0, records: [builder.finish()] }],
    }];
    const { responses } = await client.ask("Produce", 8, { acks: 1, timeoutMs: 1, topicData });
    const expected = managers === "answer" ? kafkaError.messageTooLarge : kafkaError.none;
    assertEquals(responses[0].partitionResponses[0].errorCode, expected);
  });
}

Deno.test("the first batches of a client that wants no answer, and leaves, obey the settings too", async () => {
  await using world = await KafkaWorld.start(1);
  world.options = [{ topic: "g", options: [{ name: "max.message.bytes", value: "100" }] }];
  {
    using client = await world.client("b1");
    for (const [count, bytes] of [[1, 200], [2, 1]]) {
      const builder = new BatchBuilder();
      for (let at = 0; at < count; at += 1) builder.add(null, new Uint8Array(bytes), Date.now());
      const partitionData = [{ index: 0, records: [builder.finish()] }];
      const topicData = [{ name: "g", partitionData }];
      await client.send("Produce", 8, { acks: 0, timeoutMs: 1, topicData });
    }
  }
  const { machine } = world.brokers.partition("b1")!;
  await world.brokers.until("the small messages", () => machine.endOffset >= 2);
  assertEquals(machine.endOffset, 2);
});

withClient.test(
  "a producer's second batch does not overtake a first one that was refused for a moment",
  async (client, world) => {
    const send = async (baseSequence: number) => {
      const builder = new BatchBuilder();
      builder.add(null, utf8("v"), Date.now());
      const batch = builder.finish({ producerId: 2 ** 51 + 7, producerEpoch: 0, baseSequence });
      const topicData = [{ name: "g", partitionData: [{ index: 0, records: [batch] }] }];
      const { responses } = await client.ask("Produce", 8, { acks: -1, timeoutMs: 1, topicData });
      return responses[0].partitionResponses[0].errorCode;
    };
    const partition = world.brokers.partition("b1")!;
    const { requireLeader } = partition;
    partition.requireLeader = () => {
      throw new TrilogError("not_leader", "Cannot produce: test");
    };
    const { none, notLeaderOrFollower, notEnoughReplicas } = kafkaError;
    assertEquals(await send(0), notLeaderOrFollower);
    partition.requireLeader = requireLeader;
    assertEquals([await send(2), await send(1)], [notEnoughReplicas, notEnoughReplicas]);
    assertEquals([await send(0), await send(1), await send(2)], [none, none, none]);
  },
);
