/**
 * These tests check the state machine commands that change the members and the assignments of
 * consumer groups.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { Packable } from "../../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  type AnyCommand,
  decodeCommandResult,
  encodeCommand,
} from "../../../lib/manager/metadata/command.ts";
import {
  joinMembers,
  leaveMembers,
  releaseMany,
} from "../../../lib/manager/metadata/groups/group_batches.ts";
import {
  type ConsumerGroup,
  groupCodec,
} from "../../../lib/manager/metadata/groups/group_records.ts";
import {
  expelMembers,
  joinGroup,
  leaveGroup,
  releasePartitions,
} from "../../../lib/manager/metadata/migrations/single_member_commands.ts";
import {
  isBalanced,
  rebalanceGroups,
  reserveGeneration,
} from "../../../lib/manager/metadata/groups/groups.ts";
import { deleteGroup } from "../../../lib/manager/metadata/groups/group_removal.ts";
import { alterTopic, deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { type Cluster, clusterOf, joining } from "../../manager/metadata/fixture.ts";
import { processorMs } from "../../support/processor_time.ts";
import { throwsWith } from "../../support/refusals.ts";

/**
 * Returns a cluster with a topic `t` and a group `g`, which the given members have joined in order.
 */
function clusterWith(partitions: number, ...members: string[]): Cluster {
  const cluster = clusterOf(3, 1).withTopic("t", partitions);
  for (const member of members) cluster.run(joinGroup, joining(member));
  return cluster;
}

function group(cluster: Cluster, name = "g"): ConsumerGroup {
  return cluster.machine.state.groups.get(name)!;
}

/** Formats the grants as `partition:owner@generation>target`, for example `0:a@1 1:a@1>b`. */
function ownersOf(cluster: Cluster): string {
  return group(cluster).partitions.map(({ raftGroupId, owner, generation, target }) => {
    const moving = target === owner ? "" : `>${target ?? "none"}`;
    return `${raftGroupId.split("/")[2]}:${owner}@${generation}${moving}`;
  }).join(" ");
}

function release(cluster: Cluster, member: string, partition: number, generation: number): void {
  const partitions = [{ raftGroupId: `p/1/${partition}`, generation }];
  cluster.run(releasePartitions, { group: "g", member, partitions });
}

Deno.test("a partition moves only after its owner has released it, and gets its own generation", () => {
  const cluster = clusterWith(4, "a");
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:a@1 3:a@1");
  cluster.run(joinGroup, joining("b"));
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:a@1>b 3:a@1>b");
  release(cluster, "a", 2, 1);
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:b@3 3:a@1>b");
  release(cluster, "a", 3, 1);
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:b@3 3:b@4");
});

Deno.test("a release applies only to its member and generation, and only once", () => {
  const cluster = clusterWith(2, "a", "b");
  const before = ownersOf(cluster);
  release(cluster, "b", 1, 1);
  release(cluster, "a", 1, 7);
  assertEquals(ownersOf(cluster), before);
  release(cluster, "a", 1, 1);
  const after = ownersOf(cluster);
  assertEquals(after, "0:a@1 1:b@3");
  release(cluster, "a", 1, 1);
  assertEquals([ownersOf(cluster), group(cluster).generation], [after, 3]);
});

Deno.test("a partition that is released needlessly is granted again under a higher generation", () => {
  const cluster = clusterWith(1, "a");
  release(cluster, "a", 0, 1);
  assertEquals(ownersOf(cluster), "0:a@2");
});

Deno.test("the partitions of a member that leaves or is expelled pass to the others immediately", () => {
  const cluster = clusterWith(3, "a", "b", "c");
  release(cluster, "a", 1, 1);
  release(cluster, "a", 2, 1);
  assertEquals(ownersOf(cluster), "0:a@1 1:b@4 2:c@5");
  cluster.run(leaveGroup, { group: "g", member: "b" });
  assertEquals(ownersOf(cluster), "0:a@1 1:a@6 2:c@5");
  cluster.run(expelMembers, { term: 1, members: [{ group: "g", member: "a" }] });
  assertEquals(ownersOf(cluster), "0:c@7 1:c@7 2:c@5");
  cluster.run(leaveGroup, { group: "g", member: "a" });
  assertEquals(group(cluster).generation, 7, "to leave twice does no harm");
});

Deno.test("a decision of an earlier term expels no member", () => {
  const cluster = clusterWith(1, "a");
  cluster.run(expelMembers, { term: 9, members: [{ group: "g", member: "a" }] });
  assertEquals(group(cluster).members.length, 1);
});

Deno.test("a pending move is cancelled when it is no longer needed", () => {
  const cluster = clusterWith(2, "a", "b");
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1>b");
  cluster.run(leaveGroup, { group: "g", member: "b" });
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1");
});

Deno.test("joining again changes nothing, unless the subscription has changed", () => {
  const cluster = clusterWith(1);
  cluster.createTopic("u", 1);
  cluster.run(joinGroup, joining("a"));
  cluster.run(joinGroup, joining("a"));
  assertEquals(group(cluster).generation, 1);
  cluster.run(joinGroup, joining("a", { topics: ["u"] }));
  assertEquals(
    group(cluster).partitions.map(({ raftGroupId, target }) => [raftGroupId, target]),
    [["p/1/0", null], ["p/2/0", "a"]],
  );
  release(cluster, "a", 0, 1);
  assertEquals(group(cluster).partitions.map(({ raftGroupId }) => raftGroupId), ["p/2/0"]);
});

Deno.test("the leader's command rebalances a group whose topics have changed", () => {
  const cluster = clusterWith(1, "a");
  const settled = () => isBalanced(cluster.machine.state, group(cluster));
  assert(settled());
  cluster.run(alterTopic, { name: "t", partitions: 2, retentionBytes: null, retentionMs: null });
  assert(!settled());
  cluster.run(rebalanceGroups, { groups: ["g", "none"] });
  assertEquals([settled(), ownersOf(cluster)], [true, "0:a@1 1:a@2"]);
  cluster.run(rebalanceGroups, { groups: ["g"] });
  assertEquals(group(cluster).generation, 2, "what is settled stays");
  cluster.run(deleteTopic, { name: "t" });
  assert(!settled());
  cluster.run(rebalanceGroups, { groups: ["g"] });
  assertEquals([settled(), ownersOf(cluster)], [true, ""]);
});

Deno.test("a reset gets a generation above all earlier ones, and only while the group is empty", () => {
  const cluster = clusterWith(1);
  const reserve = () => cluster.run(reserveGeneration, { group: "g", topic: "t" });
  assertEquals(reserve(), { generation: 1, born: 1 });
  assertEquals(group(cluster).topics, ["t"]);
  cluster.run(joinGroup, joining("a"));
  assertEquals(ownersOf(cluster), "0:a@2");
  throwsWith("group_not_empty", reserve);
  cluster.run(leaveGroup, { group: "g", member: "a" });
  assertEquals(reserve(), { generation: 4, born: 1 });
});

Deno.test("invalid requests are refused with specific error codes", () => {
  const cluster = clusterWith(1);
  const code = (more: Partial<ReturnType<typeof joining>>) =>
    assertThrows(() => cluster.run(joinGroup, joining("x", more)), TrilogError).code;
  assertEquals(code({ topics: ["none"] }), "no_such_topic");
  assertEquals(code({ topics: [] }), "invalid_argument");
  assertEquals(code({ sessionTimeoutMs: 999 }), "invalid_argument");
  assertEquals(code({ sessionTimeoutMs: limits.longestSessionMs + 1 }), "invalid_argument");
  assertEquals(code({ topics: Array(limits.memberTopics + 1).fill("t") }), "invalid_argument");
  cluster.run(joinGroup, joining("a"));
  assertEquals(code({ strategy: "round_robin" }), "invalid_argument");
  cluster.run(leaveGroup, { group: "g", member: "a" });
  cluster.run(joinGroup, joining("b", { strategy: "round_robin" }));
  const none = () => cluster.run(leaveGroup, { group: "none", member: "a" });
  throwsWith("no_such_group", none);
});

Deno.test("groups and members beyond the limits are refused", () => {
  const cluster = clusterWith(1);
  const reserve = (name: string) =>
    cluster.run(reserveGeneration, { group: name, topic: "t" }).generation;
  for (let at = 0; at < limits.groups; at += 1) reserve(`g${at}`);
  const oneMore = () => cluster.run(joinGroup, joining("a", { group: "one-more" }));
  throwsWith("too_many_groups", oneMore);
  cluster.run(joinGroup, joining("a", { group: "g0" }));
  cluster.run(deleteGroup, { group: "g1" });
  oneMore();
  cluster.run(deleteGroup, { group: "g2" });
  for (let at = 0; at < limits.groupMembers; at += 1) cluster.run(joinGroup, joining(`m${at}`));
  const crowded = () => cluster.run(joinGroup, joining("too-many"));
  throwsWith("invalid_argument", crowded);
});

/** Creates groups `first`, `g1`, ... of 1,024 partitions each, leaving capacity for `capacity` more. */
function nearlyFull(capacity: number) {
  const cluster = clusterWith(1_024);
  cluster.run(joinGroup, joining("a", { group: "first" }));
  const groups = cluster.machine.state.groups as Map<string, ConsumerGroup>;
  for (let at = 1; at < limits.groupsPartitions / 1_024 - capacity; at += 1) {
    groups.set(`g${at}`, { ...group(cluster, "first"), name: `g${at}` });
  }
  return { cluster, groups };
}

Deno.test("attack: a client creates many groups that each consume all partitions", () => {
  const { cluster } = nearlyFull(0);
  const oneMore = () => cluster.run(joinGroup, joining("a", { group: "one-more" }));
  throwsWith("too_many_groups", oneMore);
  cluster.run(joinGroup, joining("b", { group: "first" }));
  cluster.run(leaveGroup, { group: "g1", member: "a" });
  oneMore();
});

Deno.test("a static member inherits the partitions of its predecessor and fences it", () => {
  const cluster = clusterWith(4);
  cluster.run(joinGroup, joining("a", { instance: "one" }));
  cluster.run(joinGroup, joining("b"));
  for (const partition of [2, 3]) release(cluster, "a", partition, 1);
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:b@3 3:b@4");
  cluster.run(joinGroup, joining("c", { instance: "one" }));
  assertEquals(ownersOf(cluster), "0:c@5 1:c@5 2:b@3 3:b@4");
  assertEquals(group(cluster).members.map(({ id }) => id), ["b", "c"]);
  cluster.run(joinGroup, joining("c", { instance: "one" }));
  assertEquals(ownersOf(cluster), "0:c@5 1:c@5 2:b@3 3:b@4", "to join again changes nothing");
  cluster.run(joinGroup, joining("d", { instance: "two" }));
  assertEquals(group(cluster).members.length, 3, "another name is another place");
});

Deno.test("pending moves continue when a static member is replaced", () => {
  const cluster = clusterWith(4);
  cluster.run(joinGroup, joining("a", { instance: "one" }));
  cluster.run(joinGroup, joining("b", { instance: "two" }));
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:a@1>b 3:a@1>b");
  cluster.run(joinGroup, joining("c", { instance: "one" }));
  cluster.run(joinGroup, joining("d", { instance: "two" }));
  assertEquals(ownersOf(cluster), "0:c@3 1:c@3 2:c@3>d 3:c@3>d");
});

Deno.test("a static member that returns with another subscription triggers a rebalance", () => {
  const cluster = clusterWith(2);
  cluster.createTopic("u", 2);
  cluster.run(joinGroup, joining("a", { instance: "one" }));
  cluster.run(joinGroup, joining("b", { instance: "one", topics: ["u"] }));
  assertEquals(group(cluster).partitions.filter(({ target }) => target === "b").length, 2);
});

Deno.test("groups and commands that predate instance ids are read as having none", () => {
  const join = joinGroup.fields.encode(joining("a")) as Packable[];
  assertEquals(joinGroup.fields.decode(join.slice(0, -1), "join"), joining("a"));
  const cluster = clusterWith(1, "a");
  const packed = groupCodec.encode(group(cluster)) as Packable[];
  const at = packed.findIndex((field) => Array.isArray(field) && Array.isArray(field[0]));
  const members = packed[at] as Packable[][];
  packed[at] = members.map((member) => member.slice(0, -1));
  assertEquals(groupCodec.decode(packed, "group"), group(cluster));
});

Deno.test("a batch of joins causes one rebalance, and each join is accepted or refused individually", () => {
  const cluster = clusterWith(8, "a");
  const before = group(cluster).generation;
  const joins = [
    { fields: joining("b"), returning: false, exclusive: false },
    { fields: joining("c", { topics: ["gone"] }), returning: false, exclusive: false },
    { fields: joining("d", { topics: ["gone", "t"] }), returning: true, exclusive: false },
    { fields: joining("e", { strategy: "round_robin" }), returning: false, exclusive: false },
  ];
  const { refusals } = cluster.run(joinMembers, { joins });
  const codes = refusals.map((refusal) => refusal?.code ?? null);
  assertEquals(codes, [null, "no_such_topic", null, "invalid_argument"]);
  assertEquals(group(cluster).members.map(({ id }) => id), ["a", "b", "d"]);
  assertEquals(group(cluster).generation, before + 1);
});

Deno.test("an instance id that is taken over several times in one command goes to the last member", () => {
  const cluster = clusterWith(4);
  for (const [member, instance] of [["a", "one"], ["b", "two"]]) {
    cluster.run(joinGroup, joining(member, { instance }));
  }
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1 2:a@1>b 3:a@1>b");
  const joins = [["c", "one"], ["d", "two"], ["e", "one"], ["a", "two"]]
    .map(([member, instance]) => ({
      fields: joining(member, { instance }),
      returning: false,
      exclusive: false,
    }));
  assertEquals(cluster.run(joinMembers, { joins }).refusals, [null, null, null, null]);
  assertEquals(ownersOf(cluster), "0:e@5 1:e@5 2:e@5>a 3:e@5>a");
  assertEquals(group(cluster).members.map(({ id }) => id), ["a", "e"]);
  assertEquals(group(cluster).generation, 6);
});

Deno.test("a batch of leaves causes one rebalance, and leaving twice is harmless", () => {
  const cluster = clusterWith(4, "a", "b", "c", "d");
  const before = group(cluster).generation;
  const members = ["b", "c", "nobody"].map((member) => ({ group: "g", member }));
  cluster.run(leaveMembers, { members: [...members, { group: "gone", member: "x" }] });
  assertEquals(group(cluster).members.map(({ id }) => id), ["a", "d"]);
  assertEquals(group(cluster).generation, before + 1);
  cluster.run(leaveMembers, { members });
  assertEquals(group(cluster).generation, before + 1);
});

Deno.test("a member that rejoins after one of its topics was deleted consumes the others, and that topic once it is recreated", () => {
  const cluster = clusterWith(2);
  const returns = {
    fields: joining("a", { topics: ["t", "u"] }),
    returning: true,
    exclusive: false,
  };
  assertEquals(cluster.run(joinMembers, { joins: [returns] }).refusals, [null]);
  assertEquals(ownersOf(cluster), "0:a@1 1:a@1");
  cluster.createTopic("u", 1);
  cluster.run(rebalanceGroups, { groups: ["g"] });
  assertEquals(group(cluster).partitions.length, 3);
});

Deno.test("joins to many groups in one command count towards the same limits, which are computed once", () => {
  const { cluster, groups } = nearlyFull(2);
  let looks = 0;
  groups.values = () => {
    looks += 1;
    return Map.prototype.values.call(groups);
  };
  const joins = ["x", "y", "z"]
    .map((name) => ({ fields: joining("a", { group: name }), returning: false, exclusive: false }));
  const { refusals } = cluster.run(joinMembers, { joins });
  const codes = refusals.map((refusal) => refusal?.code ?? null);
  assertEquals(codes, [null, null, "too_many_groups"]);
  assertEquals(looks, 1);
});

Deno.test("attack: thousands of members take over one instance id of a large group in sequence", () => {
  const cluster = clusterOf(3, 1);
  const topics = ["t", "u", "v", "w"];
  for (const topic of topics) cluster.createTopic(topic, limits.topicPartitions);
  cluster.run(joinGroup, joining("a", { topics, instance: "one" }));
  const joins = Array.from({ length: 8_000 }, (_, at) => ({
    fields: joining(`m${at}`, { topics, instance: "one" }),
    returning: false,
    exclusive: false,
  }));
  const startMs = processorMs();
  cluster.run(joinMembers, { joins });
  const tookMs = Math.round(processorMs() - startMs);
  assertEquals(cluster.machine.state.groups.get("g")?.members.map(({ id }) => id), ["m7999"]);
  // Every manager is blocked during this time.
  assert(tookMs < 1_500, `${tookMs} ms`);
});

const memberNames = ["a", "b", "c", "d"];

function randomCommand(random: Prng, cluster: Cluster): [AnyCommand, unknown] {
  const name = random.pick(["g", "h"]);
  const member = random.pick(memberNames);
  const present = cluster.machine.state.groups.get(name)?.partitions ?? [];
  switch (random.below(10)) {
    case 0:
    case 1: {
      const topics = ["t", "u", "v"].filter(() => random.chance(0.6));
      const instance = random.pick([null, "one", "two"]);
      return [joinGroup, joining(member, { group: name, topics, instance })];
    }
    case 2:
      return [leaveGroup, { group: name, member }];
    case 3:
      return [expelMembers, { term: 1, members: [{ group: name, member }] }];
    case 4:
      return [alterTopic, {
        name: random.pick(["t", "u"]),
        partitions: random.below(7),
        retentionBytes: null,
        retentionMs: null,
      }];
    case 5:
      return [rebalanceGroups, { groups: ["g", "h"] }];
    case 8: {
      const joins = memberNames.filter(() => random.chance(0.5)).map((member) => ({
        fields: joining(member, {
          group: name,
          topics: random.pick([["t"], ["u"], ["t", "gone"]]),
        }),
        returning: random.chance(0.5),
        exclusive: false,
      }));
      return [joinMembers, { joins }];
    }
    case 9: {
      const releases = present.filter(({ owner, target }) => owner !== target)
        .map(({ raftGroupId, owner, generation }) => ({
          group: name,
          member: owner,
          partitions: [{ raftGroupId, generation }],
        }));
      return [releaseMany, { releases }];
    }
    case 6:
      return random.chance(0.5)
        ? [reserveGeneration, { group: name, topic: "t" }]
        : [deleteGroup, { group: name }];
    default: {
      const revoked = present.filter(({ owner, target }) => owner !== target || random.chance(0.1));
      const owner = revoked.length === 0 ? member : random.pick(revoked).owner;
      const partitions = revoked.filter((partition) => partition.owner === owner)
        .map(({ raftGroupId, generation }) => ({ raftGroupId, generation }));
      return [releasePartitions, { group: name, member: owner, partitions }];
    }
  }
}

/**
 * Checks the invariants of the state. `grants` records the owner of each generation of a partition.
 */
function checkInvariants(cluster: Cluster, grants: Map<string, string>): void {
  const { state } = cluster.machine;
  for (const { name, members, partitions, generation } of state.groups.values()) {
    const ids = new Set(members.map(({ id }) => id));
    assertEquals(ids.size, members.length);
    assertEquals(new Set(partitions.map(({ raftGroupId }) => raftGroupId)).size, partitions.length);
    assert(generation < (state.counters.get("generation") ?? 1));
    for (const { raftGroupId, owner, target, generation: granted } of partitions) {
      assert(ids.has(owner), "an owner is a member");
      assert(target === null || ids.has(target), "a partition goes to a member, or to none");
      assert(granted <= generation);
      const key = `${raftGroupId} ${granted}`;
      const value = `${name}/${owner}`;
      assertEquals(grants.get(key) ?? value, value, "a generation of a partition has one owner");
      grants.set(key, value);
    }
  }
}

/** Makes all members release their revoked partitions until none is left. */
function finishRebalance(cluster: Cluster): void {
  cluster.run(rebalanceGroups, { groups: ["g", "h"] });
  for (const { name, members } of [...cluster.machine.state.groups.values()]) {
    for (const { id: member } of members) {
      const partitions = group(cluster, name).partitions
        .filter(({ owner, target }) => owner === member && target !== member)
        .map(({ raftGroupId, generation }) => ({ raftGroupId, generation }));
      cluster.run(releasePartitions, { group: name, member, partitions });
    }
  }
}

Deno.test("random groups: after a rebalance every partition has exactly one owner, and replicas stay equal", () => {
  let moved = 0;
  for (let seed = 0; seed < 60; seed += 1) {
    const random = new Prng(seed);
    const cluster = clusterWith(3);
    cluster.createTopic("u", 2);
    cluster.createTopic("v", 4);
    let twin = cluster.restored();
    const grants = new Map<string, string>();
    for (let step = 0; step < 80; step += 1) {
      const [command, fields] = randomCommand(random, cluster);
      const bytes = encodeCommand(command, fields);
      const snapshot = cluster.machine.snapshot();
      const response = cluster.apply(bytes);
      const context = { index: cluster.index, term: 1, timeMs: 1_700_000_000_000 + cluster.index };
      assertEquals(twin.apply(bytes, context), response, `seed ${seed} step ${step}`);
      try {
        decodeCommandResult(command, response);
      } catch (thrown) {
        assert(thrown instanceof TrilogError);
        assertEquals(cluster.machine.snapshot(), snapshot, "a refusal changes nothing");
      }
      checkInvariants(cluster, grants);
      assertEquals(twin.snapshot(), cluster.machine.snapshot(), `seed ${seed} step ${step}`);
      assertEquals(twin.checksum(), cluster.machine.checksum());
      if (random.chance(0.1)) twin = cluster.restored();
    }
    const { state } = cluster.machine;
    moved += [...state.groups.values()].flatMap(({ partitions }) => partitions)
      .filter(({ owner, target }) => owner !== target).length;
    finishRebalance(cluster);
    for (const { name, members, partitions } of state.groups.values()) {
      const topics = new Set(members.flatMap(({ topics }) => topics));
      const wanted = [...topics].flatMap((topic) => state.topics.get(topic)?.partitions ?? [])
        .map(({ raftGroupId }) => raftGroupId).sort();
      assertEquals(
        partitions.map(({ raftGroupId }) => raftGroupId),
        wanted,
        `seed ${seed} group ${name}`,
      );
      for (const { raftGroupId, owner, target } of partitions) {
        assertEquals(owner, target);
        const { topic } = state.partitionOf(raftGroupId)!;
        assert(members.find(({ id }) => id === owner)!.topics.includes(topic.name));
      }
    }
  }
  assert(moved > 20, `${moved} partitions were on their way in the end`);
});
