/** These tests change a group between Kafka's two group protocols while it has members. */

import { assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../../lib/gateways/kafka/wire/error_codes.ts";
import { encodeAssignment } from "../../../../lib/protocol/groups/kafka_assignment.ts";
import { assignmentOf } from "../../../manager/kafka_group_fixture.ts";
import {
  GROUP,
  KafkaCluster,
  succeed,
  TOPIC,
} from "../../../coordinator/transactions/kafka_cluster.ts";
import { commitOf, joinOf, subscription } from "./fixture.ts";
import {
  type Kind,
  PARTITIONS,
  partitionsIn,
  SimulatedGroup,
  subscriptionOwning,
} from "./simulated_members.ts";

for (const [classic, isStatic] of [["range", true], ["cooperative-sticky", false]] as const) {
  const description = `${isStatic ? "static" : "dynamic"} members with the assignor ${classic}`;
  Deno.test(`${description} change their protocol and back, across failovers`, async () => {
    const group = await SimulatedGroup.start();
    const add = (kind: Kind, index: number) => group.add(kind, isStatic ? `host ${index}` : null);
    const members = [0, 1, 2].map((index) => add(classic, index));
    await group.untilBalanced();
    for (const [kind, type] of [["consumer", "consumer"], [classic, "classic"]] as const) {
      for (const index of members.keys()) {
        await group.stop(members[index]);
        members[index] = add(kind, index);
        if (index === 1) await group.cluster.failOver();
        await group.untilBalanced();
        assertEquals(group.faults, []);
      }
      await group.cluster.time.run(6_000);
      await group.untilBalanced();
      assertEquals([await group.listed(), group.faults], [`${type} Stable`, []]);
    }
  });
}

Deno.test("trilog's own consumer shares a group with members of both protocols", async () => {
  const group = await SimulatedGroup.start();
  const { cluster } = group;
  group.offsetStep = 0;
  const classic = group.add("cooperative-sticky");
  await group.untilBalanced();
  const own = cluster.client.consumer("g", ["t"], { autoCommit: false });
  const read: number[] = [];
  const reading = (async () => {
    for await (const { value } of own) read.push(Number(textOf(value!)));
  })();
  await cluster.time.until("the classic member has released", () => classic.owned.length === 3);
  const consumer = group.add("consumer");
  await cluster.time.until("all have a share", () => consumer.owned.length === 2);
  await cluster.time.run(2_000);

  const request = { groupIds: ["g"], includeAuthorizedOperations: false };
  const { groups: [{ members }] } = await cluster.kafka("ConsumerGroupDescribe", 1, request);
  const classicIds = members.filter(({ memberType }) => memberType === 0).map((one) =>
    one.memberId
  );
  assertEquals([members.length, classicIds], [3, [classic.memberId]]);
  const { groups: [described] } = await cluster.kafka("DescribeGroups", 5, { groups: ["g"] });
  const found = described.members.find(({ memberId }) => memberId === classic.memberId)!;
  assertEquals(partitionsIn(found.memberAssignment), classic.owned);

  const rest = PARTITIONS.filter((one) => ![...classic.owned, ...consumer.owned].includes(one));
  assertEquals(
    described.members.map(({ memberAssignment }) => partitionsIn(memberAssignment).join()).sort(),
    [classic.owned.join(), consumer.owned.join(), rest.join()].sort(),
  );
  const others = described.members.filter((member) => member !== found);
  assertEquals(
    others.map(({ memberMetadata }) => memberMetadata),
    others.map(() => subscription("t")),
  );
  for (const partition of PARTITIONS) await cluster.produce(partition, `${partition}`);
  await cluster.time.run(1_000);
  await cluster.time.settle(Promise.all([own.stop(), reading]));
  assertEquals(read.sort(), rest);
  await group.stop(consumer);
  await group.untilBalanced();
  await cluster.time.run(4_000);
  assertEquals([await group.listed(), group.faults], ["classic Stable", []]);
});

/** Returns a classic group whose only member owns all partitions and sends single requests. */
async function withClassicMember(protocols = joinOf("g").protocols) {
  const group = await SimulatedGroup.start();
  const { cluster } = group;
  const { memberId, generationId } = await cluster.kafka("JoinGroup", 3, {
    ...joinOf("g"),
    protocols,
  });
  const member = { groupId: "g", memberId, generationId: generationId! };
  const sync = async (...assigned: number[]) => {
    const assignments = [{ memberId, assignment: assignmentOf(...assigned) }];
    const { assignment } = await cluster.kafka("SyncGroup", 3, { ...member, assignments });
    return partitionsIn(assignment);
  };
  const rejoin = async (owned: readonly number[]) => {
    const protocols = [{ name: "range", metadata: subscriptionOwning(owned) }];
    const joined = await cluster.kafka("JoinGroup", 3, { ...joinOf("g"), memberId, protocols });
    member.generationId = joined.generationId!;
  };
  const heartbeat = async () => (await cluster.kafka("Heartbeat", 3, member)).errorCode;
  await sync(...PARTITIONS);
  return { group, cluster, member, sync, rejoin, heartbeat };
}

Deno.test("a partition that a cooperative member is still revoking stays with it in an upgrade", async () => {
  const { group, cluster, member, sync, rejoin, heartbeat } = await withClassicMember();
  await rejoin(PARTITIONS);
  await sync();
  const consumer = group.add("consumer");
  await cluster.time.run(3_000);
  assertEquals([consumer.owned, await heartbeat()], [[], kafkaError.rebalanceInProgress]);
  const former = { ...member };
  await rejoin([]);
  assertEquals((await sync()).length, 3);
  await cluster.time.until("the partitions have moved", () => consumer.owned.length === 3);
  const late = { ...former, ...commitOf(consumer.owned[0], 99) };
  const { topics } = await cluster.kafka("OffsetCommit", 8, late);
  assertEquals(topics[0].partitions[0].errorCode, kafkaError.illegalGeneration);
});

for (const omitted of ["JoinGroup", "SyncGroup"]) {
  Deno.test(`a classic member that sends heartbeats but no ${omitted} loses its partitions`, async () => {
    const { group, cluster, rejoin, heartbeat } = await withClassicMember();
    const consumer = group.add("consumer");
    await cluster.time.run(1_000);
    if (omitted === "SyncGroup") await rejoin([]);
    const codes: number[] = [];
    for (let beats = 0; beats < 5; beats += 1) {
      codes.push(await heartbeat());
      await cluster.time.run(3_000);
    }
    assertEquals([codes.indexOf(kafkaError.unknownMemberId), consumer.owned], [4, PARTITIONS]);
  });
}

Deno.test("a cooperative member that joins again but keeps its revoked partitions is removed", async () => {
  const { group, cluster, member, sync, heartbeat } = await withClassicMember();
  const consumer = group.add("consumer");
  await cluster.time.run(1_000);
  const protocols = [{ name: "range", metadata: subscriptionOwning(PARTITIONS) }];
  const codes: number[] = [];
  for (let joins = 0; joins < 5; joins += 1) {
    const joined = await cluster.kafka("JoinGroup", 3, { ...joinOf("g"), ...member, protocols });
    codes.push(joined.errorCode);
    member.generationId = joined.generationId!;
    await sync();
    await heartbeat();
    await cluster.time.run(3_000);
  }
  assertEquals([codes.indexOf(kafkaError.unknownMemberId), consumer.owned], [4, PARTITIONS]);
});

Deno.test("a classic member that only commits loses its partitions after its rebalance timeout", async () => {
  const { group, cluster, member } = await withClassicMember();
  const consumer = group.add("consumer");
  await cluster.time.run(1_000);
  const codes: number[] = [];
  for (let commits = 0; commits < 5; commits += 1) {
    const { topics } = await cluster.kafka("OffsetCommit", 8, { ...member, ...commitOf(0, 0) });
    codes.push(topics[0].partitions[0].errorCode);
    await cluster.time.run(3_000);
  }
  assertEquals([codes.indexOf(kafkaError.unknownMemberId), consumer.owned], [4, PARTITIONS]);
});

Deno.test("a commit that an upgrade overtakes is accepted or retried", async () => {
  const { group, cluster, member } = await withClassicMember();
  const connections = [];
  for (const broker of [0, 1, 2, 0, 1, 2]) connections.push(await cluster.connect(broker));
  const codes = new Set<number>();
  const committing = Promise.all(connections.map(async (connection, partition) => {
    for (let offset = 0; offset < 30; offset += 1) {
      const { topics } = await connection.call("OffsetCommit", 8, {
        ...member,
        ...commitOf(partition, offset),
      });
      codes.add(topics[0].partitions[0].errorCode);
    }
  }));
  group.add("consumer");
  await cluster.time.settle(committing);
  assertEquals([...codes].sort(), [kafkaError.none, kafkaError.coordinatorLoadInProgress]);
});

Deno.test("an assignor that depends on its user data keeps its group to itself", async () => {
  const metadata = Uint8Array.of(...subscription("t").subarray(0, -4), 0, 0, 0, 4, ...utf8("task"));
  const protocols = [{ name: "stream", metadata }];
  const { group, cluster, member, heartbeat } = await withClassicMember(protocols);
  group.add("consumer");
  await cluster.time.until("the join is refused", () => group.faults.length > 0);
  assertEquals(group.faults, [`consumer: Error: error ${kafkaError.groupIdNotFound}`]);
  assertEquals(await heartbeat(), kafkaError.none);
  await cluster.kafka("LeaveGroup", 1, member);
  const consumer = group.add("consumer");
  await cluster.time.until("it has joined", () => consumer.owned.length > 0);
  const { errorCode } = await cluster.kafka("JoinGroup", 3, { ...joinOf("g"), protocols });
  assertEquals(errorCode, kafkaError.inconsistentGroupProtocol);
});

Deno.test("members of both protocols commit offsets in transactions, and an old generation cannot", async () => {
  const connection = await (await KafkaCluster.start()).connect();
  const producer = await connection.init();
  const join = async (memberId: string) => {
    const request = { ...joinOf(GROUP, subscription(TOPIC)), memberId };
    const joined = await connection.ask("JoinGroup", 3, request);
    const member = { memberId: joined.memberId, generationId: joined.generationId! };
    const both = encodeAssignment([0, 1].map((partition) => ({ topic: TOPIC, partition })));
    const assignments = [{ memberId: member.memberId, assignment: both }];
    const synced = await connection.ask("SyncGroup", 3, { groupId: GROUP, ...member, assignments });
    return { member, owned: partitionsIn(synced.assignment) };
  };
  const heartbeat = (memberEpoch: number) =>
    connection.ask("ConsumerGroupHeartbeat", 1, {
      groupId: GROUP,
      memberId: "new",
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 30_000,
      subscribedTopicNames: [TOPIC],
      serverAssignor: null,
      topicPartitions: [],
    });
  const { member: before } = await join("");
  const { memberEpoch } = await heartbeat(0);
  await succeed(
    () => connection.addOffsets(producer),
    () => connection.sendOffset(producer, 5, { member: before, partition: 0 }),
    () => connection.sendOffset(producer, 5, { member: before, partition: 1 }),
  );
  const { member: after, owned: [kept] } = await join(before.memberId);
  const consumer = { memberId: "new", generationId: (await heartbeat(memberEpoch)).memberEpoch };
  const moved = 1 - kept;
  await succeed(
    () => connection.sendOffset(producer, 6, { member: after, partition: kept }),
    () => connection.sendOffset(producer, 7, { member: consumer, partition: moved }),
  );
  const late = await connection.sendOffset(producer, 1, { member: before, partition: moved });
  assertEquals(late, kafkaError.illegalGeneration);
  await succeed(() => connection.end(producer, "commit"));
  assertEquals([await connection.committedOffset(kept), await connection.committedOffset(moved)], [
    6,
    7,
  ]);
});
