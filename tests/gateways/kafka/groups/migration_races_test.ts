/**
 * These tests send single requests to a group that changes between Kafka's two group protocols, in
 * the orders that endanger its members.
 */

import { assertEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import { encodeAssignment } from "../../../../lib/protocol/groups/kafka_assignment.ts";
import { GroupCluster } from "../../../coordinator/consumer_groups/group_cluster.ts";
import { assignmentOf } from "../../../manager/kafka_group_fixture.ts";
import { commitOf, joinOf } from "./fixture.ts";

function subscriptionTo(topics: readonly string[]): Uint8Array {
  const count = Uint8Array.of(0, 0, 0, 0, topics.length >> 8, topics.length);
  const names = topics.map((name) => Uint8Array.of(0, name.length, ...utf8(name)));
  return concatBytes([count, ...names, Uint8Array.of(255, 255, 255, 255)]);
}

class ClassicMember {
  readonly identity;
  private readonly protocols;

  constructor(
    private readonly cluster: GroupCluster,
    { instance = null as string | null, assignor = "range", topics = ["t"] } = {},
  ) {
    this.identity = { groupId: "g", memberId: "", generationId: -1, groupInstanceId: instance };
    this.protocols = [{ name: assignor, metadata: subscriptionTo(topics) }];
  }

  async join() {
    const { identity, protocols } = this;
    const request = { ...joinOf("g"), ...identity, sessionTimeoutMs: 20_000, protocols };
    const version = identity.groupInstanceId === null ? 3 : 5;
    const joined = await this.cluster.kafka("JoinGroup", version, request);
    assertEquals(joined.errorCode, kafkaError.none);
    Object.assign(identity, { memberId: joined.memberId, generationId: joined.generationId });
    return this;
  }

  async sync(assignment = assignmentOf(0, 1, 2)) {
    const assignments = [{ memberId: this.identity.memberId, assignment }];
    await this.cluster.kafka("SyncGroup", 3, { ...this.identity, assignments });
    return this;
  }

  async start(assignment?: Uint8Array) {
    await this.join();
    return await this.sync(assignment);
  }

  async heartbeat() {
    return (await this.cluster.kafka("Heartbeat", 3, this.identity)).errorCode;
  }
}

/** Sends a ConsumerGroupHeartbeat, which by default joins the group. */
function consumerHeartbeat(cluster: GroupCluster, fields = {}) {
  return cluster.kafka("ConsumerGroupHeartbeat", 1, {
    groupId: "g",
    memberId: "consumer",
    memberEpoch: 0,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: 30_000,
    subscribedTopicNames: ["t"],
    serverAssignor: null,
    topicPartitions: [],
    ...fields,
  });
}

async function describe(cluster: GroupCluster) {
  const request = { groupIds: ["g"], includeAuthorizedOperations: false };
  return (await cluster.kafka("ConsumerGroupDescribe", 1, request)).groups[0];
}

async function memberIds(cluster: GroupCluster) {
  const { groups: [{ members }] } = await cluster.kafka("DescribeGroups", 5, { groups: ["g"] });
  return members.map(({ memberId }) => memberId);
}

/** Returns classic members whose group is downgraded by the next heartbeat. */
async function beforeDowngrade(cluster: GroupCluster, count: number) {
  await consumerHeartbeat(cluster);
  const members = Array.from({ length: count }, () => new ClassicMember(cluster));
  for (const member of members) await member.start();
  await consumerHeartbeat(cluster, { memberEpoch: -1 });
  for (const member of [...members, ...members]) await member.start();
  return members;
}

Deno.test("the commit of a replaced classic member tells it that it is fenced", async () => {
  const cluster = await GroupCluster.start(3);
  const { identity } = await new ClassicMember(cluster, { instance: "host 1" }).start();
  await consumerHeartbeat(cluster, { instanceId: "host 1" });
  const { topics } = await cluster.kafka("OffsetCommit", 9, { ...identity, ...commitOf(0, 0) });
  assertEquals(topics[0].partitions[0].errorCode, kafkaError.fencedInstanceId);
});

Deno.test("the commit of an unknown member with a consumer's instance id is refused as in Kafka", async () => {
  const cluster = await GroupCluster.start(3);
  const { memberEpoch: generationId } = await consumerHeartbeat(cluster, { instanceId: "host 1" });
  const identity = { groupId: "g", generationId, memberId: "former", groupInstanceId: "host 1" };
  const { topics } = await cluster.kafka("OffsetCommit", 9, { ...identity, ...commitOf(0, 0) });
  assertEquals(topics[0].partitions[0].errorCode, kafkaError.unknownMemberId);
});

Deno.test("a replaced consumer is fenced before and after a downgrade, even if it omits its instance id", async () => {
  const cluster = await GroupCluster.start(3);
  const { memberEpoch } = await consumerHeartbeat(cluster, { instanceId: "host 1" });
  const successor = await new ClassicMember(cluster, { instance: "host 1" }).start();
  const codes = async () => [
    (await consumerHeartbeat(cluster, { memberEpoch })).errorCode,
    (await consumerHeartbeat(cluster, { memberEpoch, instanceId: "host 1" })).errorCode,
  ];
  const fenced = [kafkaError.fencedInstanceId, kafkaError.fencedInstanceId];
  assertEquals(await codes(), fenced);
  assertEquals(await successor.heartbeat(), kafkaError.rebalanceInProgress);
  assertEquals(await codes(), fenced);
});

Deno.test("an upgrade by a static member uses that member's assignor", async () => {
  const cluster = await GroupCluster.start(3);
  const { time, client } = cluster;
  await time.settle(time.createTopic("u", 3, client.newRequestId()));
  const topics = ["t", "u"];
  const [first, second] = ["a", "b"].map((instance) =>
    new ClassicMember(cluster, { instance, topics })
  );
  await Promise.all([first.join(), second.join()]);
  const assignments = [[0, 1], [2]].map((partitions, index) => ({
    memberId: [first, second][index].identity.memberId,
    assignment: encodeAssignment(
      topics.flatMap((topic) => partitions.map((partition) => ({ topic, partition }))),
    ),
  }));
  await Promise.all(
    [first, second].map(({ identity }) =>
      cluster.kafka("SyncGroup", 3, { ...identity, assignments })
    ),
  );
  const fields = { instanceId: "a", subscribedTopicNames: topics, serverAssignor: "range" };
  const { assignment } = await consumerHeartbeat(cluster, fields);
  assertEquals(assignment!.topicPartitions.map(({ partitions }) => partitions), [[0, 1], [0, 1]]);
  assertEquals(await second.heartbeat(), kafkaError.none);
});

Deno.test("a consumer among only classic members chooses the assignor, and the group applies it", async () => {
  const cluster = await GroupCluster.start(3);
  const { time, client } = cluster;
  await time.settle(time.createTopic("u", 3, client.newRequestId()));
  const topics = ["t", "u"];
  const fields = { instanceId: "a", subscribedTopicNames: topics };
  await consumerHeartbeat(cluster, fields);
  await new ClassicMember(cluster, { topics }).start();
  await consumerHeartbeat(cluster, { ...fields, memberEpoch: -2 });
  await consumerHeartbeat(cluster, { ...fields, memberId: "next", serverAssignor: "range" });
  const { assignorName, members } = await describe(cluster);
  const counts = members.map(({ targetAssignment }) =>
    targetAssignment.topicPartitions.map(({ partitions }) => partitions.length)
  );
  assertEquals([assignorName, counts], ["range", [[2, 2], [1, 1]]]);
});

Deno.test("a member leaves although a downgrade overtakes its request", async () => {
  const cluster = await GroupCluster.start(3);
  const [staying, leaving] = await beforeDowngrade(cluster, 2);
  const [{ errorCode }] = await Promise.all([
    cluster.kafka("LeaveGroup", 1, leaving.identity),
    staying.heartbeat(),
  ]);
  assertEquals([errorCode, await memberIds(cluster)], [0, [staying.identity.memberId]]);
});

Deno.test("a member that stops right after a downgrade is removed when its session expires", async () => {
  const cluster = await GroupCluster.start(3);
  const [member] = await beforeDowngrade(cluster, 1);
  assertEquals(await member.heartbeat(), kafkaError.rebalanceInProgress);
  await cluster.time.run(21_000);
  assertEquals(await memberIds(cluster), []);
});

Deno.test("an assignor with user data only in its assignments keeps its group to itself", async () => {
  const cluster = await GroupCluster.start(3);
  const partitions = encodeAssignment([{ topic: "t", partition: 0 }]).subarray(0, -4);
  const assignment = Uint8Array.of(...partitions, 0, 0, 0, 4, ...utf8("task"));
  const member = await new ClassicMember(cluster, { assignor: "tasks" }).start(assignment);
  assertEquals((await consumerHeartbeat(cluster)).errorCode, kafkaError.groupIdNotFound);
  assertEquals(await member.heartbeat(), kafkaError.none);
});

Deno.test("a group is not upgraded if one of its members could then not join again", async () => {
  const cluster = await GroupCluster.start(3);
  const topics = ["t", ...Array.from({ length: 2_200 }, (_, index) => `${index}`.padEnd(249, "x"))];
  const member = await new ClassicMember(cluster, { topics }).start();
  assertEquals((await consumerHeartbeat(cluster)).errorCode, kafkaError.coordinatorLoadInProgress);
  await member.join();
});

Deno.test("only a consumer that has nothing to commit gets the short heartbeat interval", async () => {
  const cluster = await GroupCluster.start(3);
  const owner = await consumerHeartbeat(cluster);
  const waiting = await consumerHeartbeat(cluster, { memberId: "waiting" });
  assertEquals([owner.heartbeatIntervalMs, waiting.heartbeatIntervalMs], [5_000, 2_000]);
});

Deno.test("a tool can remove a static consumer by the instance id that DescribeGroups reports", async () => {
  const cluster = await GroupCluster.start(3);
  await consumerHeartbeat(cluster, { instanceId: "host:1" });
  const { groups: [{ members }] } = await cluster.kafka("DescribeGroups", 5, { groups: ["g"] });
  const leaving = members.map(({ groupInstanceId }) => ({ memberId: "", groupInstanceId }));
  await cluster.kafka("LeaveGroup", 3, { groupId: "g", memberId: "", members: leaving });
  assertEquals([leaving[0].groupInstanceId, await memberIds(cluster)], ["host:1", []]);
});
