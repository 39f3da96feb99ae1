/**
 * These tests check the heartbeats of KIP-848 and KIP-932 when responses are lost, requests are
 * delayed, or instance ids collide.
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import type { KafkaRequestInput } from "../../../../lib/gateways/kafka/messages/mod.ts";
import { reserveGenerationMethod } from "../../../../lib/protocol/mod.ts";
import { GroupCluster } from "../../../coordinator/consumer_groups/group_cluster.ts";
import { commitOf, joinOf, NO_MEMBER } from "./fixture.ts";

type Heartbeat = KafkaRequestInput<"ConsumerGroupHeartbeat">;
type Assignment = {
  readonly topicPartitions: readonly { readonly partitions: readonly number[] }[];
};

function partitionsIn(assignment: Assignment | null): number[] | null {
  return assignment && assignment.topicPartitions.flatMap(({ partitions }) => [...partitions]);
}

/** A consumer whose heartbeats carry only the fields that a test specifies. */
class Member {
  epoch = 0;
  broker = 0;
  private topicId = "0".repeat(32);

  constructor(
    private readonly cluster: GroupCluster,
    private readonly memberId: string,
    private readonly instanceId: string | null = null,
  ) {}

  /**
   * Sends a heartbeat. Returns the error code, or else the assigned partitions, or null if the
   * response has no assignment.
   */
  async heartbeat(fields: Partial<Heartbeat> = {}): Promise<number | number[] | null> {
    const { memberId, instanceId, epoch: memberEpoch } = this;
    const request = {
      ...{ groupId: "g", memberId, memberEpoch, instanceId, rackId: null, rebalanceTimeoutMs: -1 },
      ...{ subscribedTopicNames: null, serverAssignor: null, topicPartitions: null, ...fields },
    };
    const response = await this.cluster.kafka("ConsumerGroupHeartbeat", 1, request, this.broker);
    if (response.errorCode !== kafkaError.none) return response.errorCode;
    this.epoch = response.memberEpoch;
    this.topicId = response.assignment?.topicPartitions[0]?.topicId ?? this.topicId;
    return partitionsIn(response.assignment);
  }

  /**
   * Returns the fields of a full request, which a client sends when it joins and after an error.
   */
  full(partitions: number[]): Partial<Heartbeat> {
    const topicPartitions = partitions.length === 0 ? [] : [{ topicId: this.topicId, partitions }];
    return { rebalanceTimeoutMs: 30_000, subscribedTopicNames: ["t"], topicPartitions };
  }

  join() {
    return this.heartbeat({ ...this.full([]), memberEpoch: 0 });
  }

  /** Sends a heartbeat whose response never arrives. */
  async loseResponse(): Promise<void> {
    const { epoch } = this;
    await this.heartbeat();
    this.epoch = epoch;
  }
}

/**
 * Sets up a group in which member `a` owns partition 0, and member `b` has just left and freed
 * partition 1.
 */
async function afterLeave() {
  const cluster = await GroupCluster.start(2);
  const [a, b] = [new Member(cluster, "a"), new Member(cluster, "b")];
  assertEquals([await a.join(), await b.join(), await a.heartbeat()], [[0, 1], [], [0]]);
  await a.heartbeat(a.full([0]));
  assertEquals([await a.heartbeat(), await b.heartbeat()], [null, [1]]);
  await b.heartbeat({ memberEpoch: -1 });
  return { cluster, a };
}

Deno.test("a join that waits for a coordinator is dropped if its client disconnects", async () => {
  const cluster = await GroupCluster.start(2);
  const { time, coordinator: { machine } } = cluster;
  const member = new Member(cluster, "b");
  member.broker = time.deployment.brokers.findIndex((broker) => broker !== machine);
  const connection = await cluster.connect(member.broker);
  time.deployment.crash(machine, "kill", 1_000);
  const abandoned = connection.call("ConsumerGroupHeartbeat", 1, {
    ...{ groupId: "g", memberId: "a", memberEpoch: 0, instanceId: null, rackId: null },
    ...{ serverAssignor: null, ...member.full([]) },
  } as Heartbeat).catch(() => null);
  await time.run(10);
  connection.close();
  assertEquals(await time.settle(abandoned), null);
  await time.run(5_000);
  assertEquals(await member.join(), [0, 1]);
});

Deno.test("an assignment is sent again until the member has its epoch, and for each full request", async () => {
  const { a } = await afterLeave();
  const previous = a.epoch;
  for (const _ of [1, 2]) await a.loseResponse();
  assertEquals([await a.heartbeat(), await a.heartbeat()], [[0, 1], null]);
  assertEquals(await a.heartbeat(a.full([0])), [0, 1]);
  for (const memberEpoch of [previous, a.epoch + 1]) {
    assertEquals(await a.heartbeat({ memberEpoch }), kafkaError.fencedMemberEpoch);
  }
  assertEquals(await a.join(), [0, 1]);
});

Deno.test("a partition that is revoked before its owner has received the grant is reassigned", async () => {
  const { cluster, a } = await afterLeave();
  const c = new Member(cluster, "c");
  assertEquals(await c.join(), []);
  await a.heartbeat();
  assertEquals(await c.heartbeat(), [1]);
});

Deno.test("a heartbeat that another broker has delayed releases nothing that the member owns", async () => {
  const { cluster, a } = await afterLeave();
  const late = { ...a.full([0]), memberEpoch: a.epoch };
  a.broker = 1;
  assertEquals(await a.heartbeat(late), [0, 1]);
  await a.heartbeat(a.full([0, 1]));
  const c = new Member(cluster, "c");
  await c.join();
  await new Member(cluster, "a").heartbeat(late);
  assertEquals(await c.heartbeat(), null);
  // A member that joins again owns nothing, whatever epoch it had.
  await a.join();
  assertEquals(await c.heartbeat(), [1]);
});

Deno.test("a heartbeat with an epoch that was never issued does not block later releases", async () => {
  const cluster = await GroupCluster.start(2);
  const [a, b] = [new Member(cluster, "a"), new Member(cluster, "b")];
  await a.join();
  assertEquals(await a.heartbeat({ memberEpoch: 1_000_000 }), kafkaError.fencedMemberEpoch);
  assertEquals([await b.join(), await a.heartbeat()], [[], [0]]);
  await a.heartbeat(a.full([0]));
  assertEquals(await b.heartbeat(), [1]);
});

Deno.test("a member that keeps a revoked partition beyond its rebalance timeout is removed", async () => {
  const cluster = await GroupCluster.start(2);
  const [a, b] = [new Member(cluster, "a"), new Member(cluster, "b")];
  assertEquals([await a.join(), await b.join(), await a.heartbeat()], [[0, 1], [], [0]]);
  await cluster.time.run(25_000);
  assertEquals([await a.heartbeat(), await b.heartbeat()], [null, null]);
  await cluster.time.run(6_000);
  assertEquals([await a.heartbeat(), await b.heartbeat()], [kafkaError.unknownMemberId, [0, 1]]);
});

Deno.test("a member may subscribe to thousands of topics, and a tool may remove it", async () => {
  const cluster = await GroupCluster.start(1);
  const a = new Member(cluster, "a", "i");
  const subscribedTopicNames = ["t", ...Array.from({ length: 1_500 }, (_, at) => `t${at}`)];
  assertEquals(await a.heartbeat({ ...a.full([]), subscribedTopicNames }), [0]);
  const share = { groupId: "g", memberId: "s", memberEpoch: 0, rackId: null };
  const refused = await cluster.kafka("ShareGroupHeartbeat", 1, { ...share, subscribedTopicNames });
  assertEquals(refused.errorCode, kafkaError.groupIdNotFound);
  const members = [{ memberId: "", groupInstanceId: "i" }];
  const left = await cluster.kafka("LeaveGroup", 3, { groupId: "g", members });
  assertEquals([left.members[0].errorCode, await a.heartbeat()], [0, kafkaError.unknownMemberId]);
});

Deno.test("a member may commit for a topic that it does not read, and tools find that offset", async () => {
  const cluster = await GroupCluster.start(1);
  const a = new Member(cluster, "a");
  await a.heartbeat({ ...a.full([]), subscribedTopicNames: ["other"] });
  const member = { groupId: "g", memberId: "a", generationId: a.epoch };
  const committed = await cluster.kafka("OffsetCommit", 9, { ...member, ...commitOf(0, 7) });
  assertEquals(committed.topics[0].partitions[0].errorCode, kafkaError.none);
  await cluster.failOver();
  const { topics } = await cluster.kafka("OffsetFetch", 7, { groupId: "g", topics: null });
  assertEquals(topics.map(({ name, partitions }) => [name, partitions[0].committedOffset]), [[
    "t",
    7,
  ]]);
});

Deno.test("consumers cannot take the name of a share group, but a restore can", async () => {
  const cluster = await GroupCluster.start(1);
  const topics = [{ topicName: "t", partitions: [{ partitionIndex: 0, startOffset: 0 }] }];
  await cluster.kafka("AlterShareGroupOffsets", 0, { groupId: "g", topics });
  assertEquals(await new Member(cluster, "a").join(), kafkaError.groupIdNotFound);
  const joined = await cluster.kafka("JoinGroup", 3, joinOf("g"));
  assertEquals(joined.errorCode, kafkaError.inconsistentGroupProtocol);
  const commit = async () => {
    const request = { groupId: "g", ...NO_MEMBER, ...commitOf(0, 1) };
    return (await cluster.kafka("OffsetCommit", 9, request)).topics[0].partitions[0].errorCode;
  };
  assertEquals(await commit(), kafkaError.groupIdNotFound);
  // A backup of an earlier release may have both kinds of group under one name.
  const { client, time } = cluster;
  const reservation = { requestId: client.newRequestId(), group: "g", topic: "t" };
  await time.settle(client.managers.request(reserveGenerationMethod, reservation, 20_000));
  assertEquals(await commit(), kafkaError.none);
});

Deno.test("an instance id has one owner, and is released by epoch -2 across brokers and a failover", async () => {
  const cluster = await GroupCluster.start(2);
  const [first, second, third] = ["a", "b", "c"].map((id) => new Member(cluster, id, "i"));
  second.broker = 1;
  assertEquals(await first.join(), [0, 1]);
  assertEquals(await first.join(), [0, 1], "the response to its join was lost");
  assertEquals(await second.join(), kafkaError.unreleasedInstanceId);
  const { epoch: memberEpoch } = first;
  assertEquals([await first.heartbeat({ memberEpoch: -2 }), first.epoch], [null, -2]);
  assertEquals(await first.heartbeat({ memberEpoch }), kafkaError.unknownMemberId);
  await cluster.failOver();
  assertEquals(await second.join(), [0, 1]);
  for (const stale of [memberEpoch, -2, -1]) {
    assertEquals(await first.heartbeat({ memberEpoch: stale }), kafkaError.fencedInstanceId);
  }
  await cluster.failOver();
  assertEquals(await third.join(), kafkaError.unreleasedInstanceId);
});

Deno.test("a static member that stops releases its revoked partitions, and may come back under its id", async () => {
  const cluster = await GroupCluster.start(2);
  const [a, b] = [new Member(cluster, "a", "i"), new Member(cluster, "b")];
  assertEquals([await a.join(), await b.join()], [[0, 1], []]);
  await a.heartbeat({ memberEpoch: -2 });
  assertEquals([await b.heartbeat(), await a.join()], [[1], [0]]);
  assertEquals(await new Member(cluster, "c", "i").join(), kafkaError.unreleasedInstanceId);
  assertEquals(await b.heartbeat({ memberEpoch: -2 }), kafkaError.invalidRequest);
});

Deno.test("a share consumer that misses the response with an added partition gets it again", async () => {
  const cluster = await GroupCluster.start(1);
  const heartbeat = async (memberEpoch: number, subscribedTopicNames: string[] | null = null) => {
    const request = {
      groupId: "g",
      memberId: "a",
      memberEpoch,
      rackId: null,
      subscribedTopicNames,
    };
    const response = await cluster.kafka("ShareGroupHeartbeat", 1, request);
    return response.errorCode || [response.memberEpoch, partitionsIn(response.assignment)];
  };
  assertEquals([await heartbeat(0, ["t"]), await heartbeat(1)], [[1, [0]], [1, null]]);
  await cluster.growTopic(2);
  await cluster.time.run(5_000);
  // The first heartbeat makes the broker refresh its metadata.
  await heartbeat(1);
  await cluster.time.run(1_000);
  for (const _ of [1, 2]) assertEquals(await heartbeat(1), [2, [0, 1]]);
  assertEquals([await heartbeat(2), await heartbeat(2, ["t"])], [[2, null], [2, [0, 1]]]);
  for (const epoch of [1, 3]) assertEquals(await heartbeat(epoch), kafkaError.fencedMemberEpoch);
});

Deno.test("a broker does not rely on the subscription that a member had before it used another broker", async () => {
  const cluster = await GroupCluster.start(2);
  const member = new Member(cluster, "a");
  await member.join();
  member.broker = 1;
  assertEquals(await member.heartbeat({ ...member.full([]), subscribedTopicNames: ["u"] }), []);
  member.broker = 0;
  assertEquals(await member.heartbeat(member.full([])), [0, 1]);
});

Deno.test("range gives a member the same partitions of a topic that is created later", async () => {
  const cluster = await GroupCluster.start(2);
  const fields = { subscribedTopicNames: ["t", "u"], serverAssignor: "range", memberEpoch: 0 };
  const [first, second] = ["b", "a"].map((id) => new Member(cluster, id));
  for (const member of [first, second]) await member.heartbeat({ ...member.full([]), ...fields });
  await first.heartbeat({ topicPartitions: first.full([0]).topicPartitions });
  await cluster.time.settle(cluster.time.createTopic("u", 2));
  await cluster.time.run(2_000);
  assertEquals(await second.heartbeat(), [1, 1]);
});
