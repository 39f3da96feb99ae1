/** These tests check the generations of consumers that commit without joining their group. */

import { assertEquals } from "@std/assert";
import { setCommittedOffsets } from "../../../../lib/client/consumer/group_offsets.ts";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import { describeGroupMethod } from "../../../../lib/protocol/mod.ts";
import { GroupCluster } from "../../../coordinator/consumer_groups/group_cluster.ts";
import { commitOf, joinOf, NO_MEMBER } from "./fixture.ts";

async function commit(cluster: GroupCluster, offset: number, broker = 0): Promise<number> {
  const request = { groupId: "g", ...NO_MEMBER, ...commitOf(0, offset) };
  return (await cluster.kafka("OffsetCommit", 8, request, broker)).topics[0].partitions[0]
    .errorCode;
}

async function committed(cluster: GroupCluster): Promise<number> {
  const request = { groupId: "g", topics: [{ name: "t", partitionIndexes: [0] }] };
  return (await cluster.kafka("OffsetFetch", 7, request)).topics[0].partitions[0].committedOffset;
}

Deno.test("commits without a member do not use up Kafka's 31-bit generations", async () => {
  const cluster = await GroupCluster.start(1);
  const { client, time } = cluster;
  const generation = async () =>
    (await time.settle(client.managers.request(describeGroupMethod, { group: "g" }, 20_000)))
      .group.generation;
  assertEquals(await commit(cluster, 1), kafkaError.none);
  const first = await generation();
  for (const offset of [5, 9, 3]) assertEquals(await commit(cluster, offset, offset % 2), 0);
  assertEquals([await generation(), await committed(cluster)], [first, 3]);
});

Deno.test("a commit without a member follows a reset, a deletion and a member", async () => {
  const cluster = await GroupCluster.start(1);
  const stores = async (offset: number) =>
    assertEquals([await commit(cluster, offset), await committed(cluster)], [0, offset]);
  await stores(1);
  const targets = [{ partition: 0, offset: 0 }];
  await cluster.time.settle(setCommittedOffsets(cluster.client, "g", "t", targets));
  assertEquals(await committed(cluster), 0);
  await stores(2);
  await cluster.kafka("DeleteGroups", 2, { groupsNames: ["g"] });
  await stores(3);
  const { memberId } = await cluster.kafka("JoinGroup", 3, joinOf("g"));
  assertEquals(await commit(cluster, 9), kafkaError.unknownMemberId);
  await cluster.kafka("LeaveGroup", 2, { groupId: "g", memberId });
  await stores(4);
  await cluster.failOver();
  await stores(5);
});

Deno.test("version 1 of OffsetCommit, which Sarama 1.38 sends, commits the offset", async () => {
  const cluster = await GroupCluster.start(1);
  const partitions = [
    { partitionIndex: 0, committedOffset: 7, commitTimestamp: 1, committedMetadata: "" },
  ];
  const request = { groupId: "g", ...NO_MEMBER, topics: [{ name: "t", partitions }] };
  const { topics } = await cluster.kafka("OffsetCommit", 1, request);
  assertEquals([topics[0].partitions[0].errorCode, await committed(cluster)], [0, 7]);
});
