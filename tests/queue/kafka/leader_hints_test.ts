/** These tests check the leader hints (KIP-951) in Produce and Fetch responses. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { BatchBuilder } from "../../../lib/queue/batch/batch_writer.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import { produceRequest, type RawKafkaClient } from "./client.ts";
import { KafkaWorld } from "./world.ts";

async function produce(client: RawKafkaClient, version: number) {
  const builder = new BatchBuilder();
  builder.add(null, utf8("value"), 1_000);
  const response = await client.ask("Produce", version, produceRequest(builder.finish({})));
  const [{ errorCode, currentLeader }] = response.responses[0].partitionResponses;
  return { errorCode, currentLeader, nodeEndpoints: response.nodeEndpoints };
}

Deno.test("a follower names the leader and its address, unless it cannot reach it", async () => {
  await using world = await KafkaWorld.start(3);
  const client = await world.client("b2");
  const request = { topics: [{ name: "g" }], allowAutoTopicCreation: false };
  const { brokers, topics: [{ partitions: [partition] }] } = await client.ask(
    "Metadata",
    9,
    request,
  );
  const errorCode = kafkaError.notLeaderOrFollower;
  assertEquals(await produce(client, 10), {
    errorCode,
    currentLeader: { leaderId: partition.leaderId, leaderEpoch: partition.leaderEpoch },
    nodeEndpoints: brokers.filter(({ nodeId }) => nodeId === partition.leaderId),
  });
  const withoutHint = { errorCode, currentLeader: undefined, nodeEndpoints: undefined };
  assertEquals(await produce(client, 9), withoutHint);
  world.disconnected = [world.brokers.id("b1")];
  assertEquals(await produce(client, 10), withoutHint);
});
