/** By default only the groups of Kafka's clients expire, and a full table drops the longest idle. */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import { GroupExpiry } from "../../../lib/coordinator/consumer_groups/group_expiry.ts";
import {
  COORDINATOR_SHARE,
  MembershipState,
} from "../../../lib/coordinator/consumer_groups/membership_state.ts";
import { groupRetentionOf } from "../../../lib/manager/group_retention.ts";
import { decodeCommandResult, encodeCommand } from "../../../lib/manager/metadata/command.ts";
import { reserveGeneration } from "../../../lib/manager/metadata/groups/groups.ts";
import { GroupCluster } from "./group_cluster.ts";

const DAY_MS = 86_400_000;

function coordinatorWith(givenMs: number | null) {
  const world = { state: new MembershipState(), nowMs: 0, warnings: [] as string[] };
  const now = () => world.nowMs;
  const run = (command, fields) =>
    Promise.try(() => {
      const context = { timeMs: now(), level: HIGHEST_LEVEL };
      return decodeCommandResult(command, world.state.run(encodeCommand(command, fields), context));
    });
  const context = {
    machine: world,
    clock: { monotonicMs: now, wallMs: now },
    logger: { info() {}, warn: (_, { groups }) => world.warnings.push(groups) },
    leadership: { onChange() {}, run, logTimeMs: now, corrected: (timeMs) => timeMs },
  };
  const expiry = new GroupExpiry(context, () => groupRetentionOf(givenMs), { reuseMsOf: () => 0 });
  const create = (group: string, isKafkaCommit = false) =>
    expiry.withRoomFor(group, () => run(reserveGeneration, { group, topic: "t", isKafkaCommit }));
  return { world, expiry, create };
}

Deno.test("the default retention applies only to Kafka's groups, and a given one to all", async () => {
  for (
    const [givenMs, days, expected] of [
      [null, 6, ["kafka", "own"]],
      [null, 400, ["own"]],
      [7 * DAY_MS, 8, []],
      [0, 400, ["kafka", "own"]],
    ] as const
  ) {
    const { world, expiry, create } = coordinatorWith(givenMs);
    await Promise.all([create("kafka", true), create("own")]);
    world.state = MembershipState.restore(world.state.store());
    world.nowMs = days * DAY_MS;
    await expiry.dueDeletion()?.();
    assertEquals([...world.state.groups.keys()], expected, `${givenMs} after ${days} days`);
  }
});

Deno.test("a full table gives each new group the place of one that is idle for a week", async () => {
  for (const givenMs of [null, 0]) {
    const { world, create } = coordinatorWith(givenMs);
    for (const group of ["first", "second", "third"]) {
      await create(group);
      world.nowMs += 1;
    }
    world.nowMs = 2 * DAY_MS;
    while (world.state.groups.size < limits.groups * COORDINATOR_SHARE) {
      await create(`recent-${world.state.groups.size}`);
    }
    world.nowMs = 8 * DAY_MS;
    const outcomes = (...groups: string[]) =>
      Promise.all(groups.map((group) => create(group).then(() => "ok", ({ code }) => code)));
    if (givenMs === 0) {
      assertEquals(await outcomes("a"), ["too_many_groups"]);
      continue;
    }
    assertEquals(await outcomes("a", "a", "b"), ["ok", "ok", "ok"]);
    assertEquals(world.warnings.join(), "first,second");
    assertEquals([await outcomes("c"), await outcomes("d")], [["ok"], ["too_many_groups"]]);
  }
});

for (const level of [SERVED_LEVEL, HIGHEST_LEVEL]) {
  Deno.test(`at level ${level}, every join and a first commit record their protocol, but no reset does`, async () => {
    const cluster = await GroupCluster.start(1, level);
    await cluster.produce(0, "a");
    const groupId = "g";
    const leave = (memberId: string) => cluster.kafka("LeaveGroup", 1, { groupId, memberId });
    const heartbeat = (memberEpoch: number) =>
      cluster.kafka("ConsumerGroupHeartbeat", 1, {
        groupId,
        memberId: "member",
        memberEpoch,
        instanceId: null,
        rackId: null,
        serverAssignor: null,
        subscribedTopicRegex: null,
        rebalanceTimeoutMs: 5_000,
        subscribedTopicNames: ["t"],
        topicPartitions: [],
      });
    const uses = {
      commit: () =>
        cluster.kafka("OffsetCommit", 2, {
          groupId,
          generationId: -1,
          memberId: "",
          topics: [{
            name: "t",
            partitions: [{ partitionIndex: 0, committedOffset: 0, committedMetadata: "" }],
          }],
        }),
      classic: async () => {
        const protocols = [{ name: "range", metadata: new Uint8Array() }];
        const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };
        const join = { groupId, memberId: "", protocolType: "consumer", protocols, ...timeouts };
        await leave((await cluster.kafka("JoinGroup", 2, join)).memberId);
      },
      modern: () => heartbeat(0).then(() => heartbeat(-1)),
    };
    const isKafka = () => cluster.coordinator.replica.machine.members.groups.get("g").isKafka;
    for (const [name, use] of Object.entries(uses)) {
      await use();
      assertEquals(isKafka(), level === HIGHEST_LEVEL, name);
      const consumer = cluster.client.consumer("g", ["t"]);
      await cluster.time.settle(consumer.next().then(() => consumer.stop({ failed: true })));
      assertEquals(isKafka(), false, `after ${name}`);
      await uses.commit();
      assertEquals(isKafka(), false, `after ${name} and a reset by a Kafka tool`);
    }
  });
}
