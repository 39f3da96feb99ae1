/** These tests check the lag that brokers report where a group has not committed an offset. */

import { assertEquals } from "@std/assert";
import { lagsIn } from "../../../lib/monitor/explain/findings/lagging.ts";
import { groupProgress } from "../../../lib/client/consumer/group_offsets.ts";
import { describeGroupMethod, metricsMethod } from "../../../lib/protocol/mod.ts";
import { commitOf, joinOf, NO_MEMBER } from "../../gateways/kafka/groups/fixture.ts";
import { GroupCluster } from "./group_cluster.ts";

/** Starts a cluster whose three partitions each hold one message. */
async function filledCluster(): Promise<GroupCluster> {
  const cluster = await GroupCluster.start(3);
  for (const partition of [0, 1, 2]) await cluster.produce(partition, "old");
  return cluster;
}

async function partitionLags({ time, client }: GroupCluster) {
  const responses = await time.settle(Promise.all(
    time.deployment.brokers.map(({ address }) =>
      client.askServer(address, metricsMethod, { asker: "test" }, 10_000)
    ),
  ));
  return responses.flatMap(({ families }) => lagsIn(families));
}

async function lags(cluster: GroupCluster): Promise<string[]> {
  return (await partitionLags(cluster))
    .map(({ topic, partition, messages }) => `${topic}/${partition}: ${messages}`).sort();
}

Deno.test("a consumer that hangs on its first message has a lag in every partition", async () => {
  const cluster = await filledCluster();
  const consumer = cluster.client.consumer("g", ["t"], { autoCommit: false });
  await cluster.time.settle(consumer[Symbol.asyncIterator]().next());
  assertEquals(await lags(cluster), ["t/0: 1", "t/1: 1", "t/2: 1"]);
  await cluster.time.settle(consumer.stop());
  assertEquals(await lags(cluster), ["t/0: 1", "t/1: 1", "t/2: 1"]);
});

Deno.test("a group that starts at the end has no lag, until an added partition gets a message", async () => {
  const cluster = await filledCluster();
  const consumer = cluster.client.consumer("g", ["t"], { from: "latest" });
  const reading = consumer[Symbol.asyncIterator]().next();
  await cluster.time.run(2_000);
  await cluster.time.settle(Promise.all([consumer.stop(), reading]));
  await cluster.growTopic(4);
  await cluster.produce(3, "new");
  await cluster.time.run(2_000);
  assertEquals(await lags(cluster), ["t/0: 0", "t/1: 0", "t/2: 0", "t/3: 1"]);
});

Deno.test("a Kafka client that assigns itself one partition also lags in the others", async () => {
  const cluster = await filledCluster();
  await cluster.kafka("OffsetCommit", 8, {
    groupId: "g",
    generationId: -1,
    memberId: "",
    topics: [{
      name: "t",
      partitions: [{ partitionIndex: 1, committedOffset: 1, committedMetadata: "" }],
    }],
  });
  // Its group has the same state as one whose consumers have stopped.
  assertEquals(await lags(cluster), ["t/0: 1", "t/1: 0", "t/2: 1"]);
});

Deno.test("a consumer has a lag without commits although its group was once classic", async () => {
  const cluster = await filledCluster();
  const { memberId } = await cluster.kafka("JoinGroup", 3, joinOf("g"));
  await cluster.kafka("LeaveGroup", 1, { groupId: "g", memberId });
  const consumer = cluster.client.consumer("g", ["t"], { autoCommit: false });
  await cluster.time.settle(consumer.next());
  assertEquals(await lags(cluster), ["t/0: 1", "t/1: 1", "t/2: 1"]);
});

Deno.test("a group no longer reads a topic once all its offsets there are deleted", async () => {
  const cluster = await filledCluster();
  const { time, client } = cluster;
  await time.settle(time.createTopic("u"));
  for (const commit of [commitOf(0, 1), commitOf(1, 1), commitOf(0, 0, null, "u")]) {
    await cluster.kafka("OffsetCommit", 8, { groupId: "g", ...NO_MEMBER, ...commit });
  }
  const topicsAfterDeleting = async (name: string, partitionIndex: number) => {
    const topics = [{ name, partitions: [{ partitionIndex }] }];
    await cluster.kafka("OffsetDelete", 0, { groupId: "g", topics });
    const described = client.groups.request(describeGroupMethod, { group: "g" }, 5_000);
    return (await time.settle(described)).group.topics;
  };
  assertEquals(await topicsAfterDeleting("t", 0), ["t", "u"]);
  assertEquals(await topicsAfterDeleting("t", 1), ["u"]);
  assertEquals(await lags(cluster), ["u/0: 0"]);
  const { raftGroupId } = time.deployment.metadata!.topics.get("t")!.partitions[1];
  assertEquals(cluster.coordinator.replica.machine.finishedOffset(raftGroupId), null);
  // The permission to delete the group follows from its topics.
  assertEquals(await topicsAfterDeleting("u", 0), ["u"]);
});

/** Starts a cluster in which the group has committed offsets in `t/0` and `u/0`. */
async function clusterWithTwoTopics() {
  const cluster = await filledCluster();
  const { time, client } = cluster;
  await time.settle(time.createTopic("u"));
  for (const commit of [commitOf(0, 1), commitOf(0, 0, null, "u")]) {
    await cluster.kafka("OffsetCommit", 8, { groupId: "g", ...NO_MEMBER, ...commit });
  }
  const topicsAfterDeletion = async () => {
    const topics = [{ name: "t", partitions: [{ partitionIndex: 0 }] }];
    await cluster.kafka("OffsetDelete", 0, { groupId: "g", topics });
    const described = client.groups.request(describeGroupMethod, { group: "g" }, 5_000);
    return (await time.settle(described)).group.topics;
  };
  return { cluster, topicsAfterDeletion };
}

Deno.test("a group keeps a topic in which it has a pending offset", async () => {
  const { cluster, topicsAfterDeletion } = await clusterWithTwoTopics();
  const id = { transactionalId: "x", transactionTimeoutMs: 60_000 };
  const { producerId, producerEpoch } = await cluster.kafka("InitProducerId", 4, id);
  const producer = { ...id, producerId, producerEpoch, groupId: "g" };
  await cluster.kafka("AddOffsetsToTxn", 3, producer);
  const request = { ...producer, ...NO_MEMBER, ...commitOf(0, 1) };
  const { topics } = await cluster.kafka("TxnOffsetCommit", 3, request);
  assertEquals(topics[0].partitions[0].errorCode, 0);
  assertEquals(await topicsAfterDeletion(), ["t", "u"]);
});

Deno.test("a classic group holds back a topic again as soon as it is assigned a partition", async () => {
  const { cluster, topicsAfterDeletion } = await clusterWithTwoTopics();
  assertEquals(await topicsAfterDeletion(), ["u"]);
  await cluster.time.run(30_000);
  const { memberId, generationId } = await cluster.kafka("JoinGroup", 3, joinOf("g"));
  const assignment = Uint8Array.of(0, 0, 0, 0, 0, 1, 0, 1, 116, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0);
  const assignments = [{ memberId, assignment }];
  await cluster.kafka("SyncGroup", 3, { groupId: "g", memberId, generationId, assignments });
  const { raftGroupId } = cluster.time.deployment.metadata!.topics.get("t")!.partitions[0];
  assertEquals(cluster.coordinator.replica.machine.finishedOffset(raftGroupId), 0);
});

Deno.test("a group without members can be described after one of its topics was deleted", async () => {
  const cluster = await filledCluster();
  const { time, client } = cluster;
  await time.settle(time.createTopic("u"));
  for (const commit of [commitOf(0, 1), commitOf(0, 0, null, "u")]) {
    await cluster.kafka("OffsetCommit", 8, { groupId: "g", ...NO_MEMBER, ...commit });
  }
  await cluster.deleteTopic();
  const description = await time.settle(
    client.groups.request(describeGroupMethod, { group: "g" }, 5_000),
  );
  const progress = await time.settle(groupProgress(client, description));
  assertEquals(progress.map(({ topic }) => topic), ["u"]);
});

Deno.test("a lag says whether the topic keeps its messages for the group", async () => {
  const cluster = await filledCluster();
  const { time, client } = cluster;
  const consumer = client.consumer("g", ["t"], { autoCommit: false });
  await time.settle(consumer.next().then(() => consumer.stop()));
  for (const untilDone of [false, true]) {
    await time.settle(client.alterTopic("t", { untilDone }));
    await time.run(2_000);
    const retained = (await partitionLags(cluster)).filter(({ isRetained }) => isRetained);
    assertEquals(retained.length, untilDone ? 3 : 0);
  }
});
