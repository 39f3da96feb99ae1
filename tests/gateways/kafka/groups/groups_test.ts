/**
 * These tests check classic consumer groups: membership, committed offsets, administration and
 * permissions.
 */

import { assert, assertEquals } from "@std/assert";
import { concatBytes } from "../../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../../lib/base/limits.ts";
import { KafkaMembers } from "../../../manager/kafka_group_fixture.ts";
import { commitOf, GroupsWorld, joinOf, NO_MEMBER, subscription, TOPIC_ID } from "./fixture.ts";

const SIMPLE = { groupId: "simple", ...NO_MEMBER };

async function committed(world: GroupsWorld, groupId: string, index: number) {
  const topics = [{ name: "t", partitionIndexes: [index] }];
  const { topics: [{ partitions: [one] }] } = await world.ask("OffsetFetch", { groupId, topics });
  return [one.committedOffset, one.metadata, one.errorCode];
}

/** Returns the groups that each of the two brokers lists. */
async function listed(world: GroupsWorld): Promise<string[][]> {
  const lists = [
    await world.ask("ListGroups", {}),
    await world.ask("ListGroups", {}, { broker: 2 }),
  ];
  return lists.map(({ groups }) => groups.map(({ groupId }) => groupId));
}

Deno.test("every broker is the coordinator of every group", async () => {
  using world = await GroupsWorld.start();
  const find = async (key: string) => {
    const asked = { key, keyType: 0 };
    const first = await world.ask("FindCoordinator", asked);
    const second = await world.ask("FindCoordinator", asked, { broker: 2 });
    return [first.nodeId, second.nodeId];
  };
  world.isSplit = true;
  assertEquals(await find("g"), [1, 2], "another one may be dead");
  world.isSplit = false;
  const member = await world.join("g");
  assertEquals((await world.ask("Heartbeat", member, { broker: 2 })).errorCode, 0);
  const [found, again] = await find("g");
  assertEquals(found, again);
  const { groups } = await world.ask("ListGroups", {}, { broker: found as 1 | 2 });
  assertEquals(groups.map(({ groupId }) => groupId), ["g"], "clients are sent to who lists it");
});

Deno.test("a member that lost its generation keeps its identity", async () => {
  using world = await GroupsWorld.start();
  const member = await world.join("g");
  const late = { ...member, generationId: -1 };
  const codesOf = async (one: typeof member) => {
    const commit = await world.commit(one, 0, 1);
    const beat = await world.ask("Heartbeat", one);
    const sync = await world.ask("SyncGroup", { ...one, assignments: [] });
    return [beat.errorCode, sync.errorCode, commit];
  };
  assertEquals(await codesOf(late), [22, 22, 22]);
  assertEquals(await codesOf({ ...late, memberId: "nobody" }), [25, 25, 25]);
});

Deno.test("a group leader that sends heartbeats but never assigns the partitions is removed", async () => {
  using world = await GroupsWorld.start();
  const { memberId, generationId } = await world.ask("JoinGroup", joinOf("g"), { version: 3 });
  const member = { groupId: "g", memberId, generationId: generationId! };
  const codes = [];
  for (let round = 0; round < 3; round += 1) {
    await world.advance(4_000);
    codes.push((await world.ask("Heartbeat", member)).errorCode);
  }
  assertEquals(codes, [0, 0, 25]);
});

Deno.test("later versions request several groups at once, and identify topics by id", async () => {
  using world = await GroupsWorld.start();
  const newest = { version: 10 };
  const member = await world.join("g");
  const [{ partitions }] = commitOf(0, 7).topics;
  const unknown = "f".repeat(32);
  const { topics: committed } = await world.ask("OffsetCommit", {
    ...member,
    topics: [TOPIC_ID, unknown].map((topicId) => ({ name: "", topicId, partitions })),
  }, newest);
  assertEquals(committed.map(({ topicId, partitions }) => [topicId, partitions[0].errorCode]), [
    [TOPIC_ID, 0],
    [unknown, 100],
  ]);
  const asked = [TOPIC_ID, unknown].map((topicId) => {
    return { name: "", topicId, partitionIndexes: [0] };
  });
  const group = { groupId: "g", memberId: null, memberEpoch: -1 };
  const { groups } = await world.ask("OffsetFetch", {
    groups: [{ ...group, topics: asked }, { ...group, groupId: "all/of it", topics: null }],
  }, newest);
  const found = groups.map(({ groupId, topics }) => [
    groupId,
    ...topics.map(({ topicId, partitions: [one] }) => [
      topicId,
      one.committedOffset,
      one.errorCode,
    ]),
  ]);
  assertEquals(found, [["g", [TOPIC_ID, 7, 0], [unknown, -1, 100]], ["all/of it"]]);
  await world.commit(SIMPLE, 0, 1);
  const simple = { ...group, groupId: "simple", topics: null };
  const all = await world.ask("OffsetFetch", { groups: [simple] }, newest);
  assertEquals(all.groups[0].topics.map(({ topicId }) => topicId), [TOPIC_ID]);
  const several = { coordinatorKeys: ["g", "h"], keyType: 0 };
  const { coordinators } = await world.ask("FindCoordinator", several, { version: 4 });
  assertEquals(coordinators.map(({ key, errorCode }) => [key, errorCode]), [["g", 0], ["h", 0]]);
});

Deno.test("groups are listed by state and type, and a missing group is reported as an error", async () => {
  using world = await GroupsWorld.start();
  await world.join("g");
  const { nodeId } = await world.ask("FindCoordinator", { key: "g", keyType: 0 });
  const list = async (statesFilter: string[], typesFilter: string[]) => {
    const filters = { statesFilter, typesFilter };
    const { groups } = await world.ask("ListGroups", filters, { broker: nodeId as 1 | 2 });
    return groups.map(({ groupId, groupState, groupType }) => [groupId, groupState, groupType]);
  };
  assertEquals(await list(["stable"], ["Classic"]), [["g", "Stable", "classic"]]);
  assertEquals(await list(["Empty"], []), []);
  assertEquals(await list([], ["consumer"]), []);
  const describe = async (version: number) => {
    const { groups } = await world.ask("DescribeGroups", { groups: ["gone"] }, { version });
    return [groups[0].errorCode, groups[0].groupState];
  };
  assertEquals([await describe(5), await describe(6)], [[0, "Dead"], [69, "Dead"]]);
});

Deno.test("a group may have any name", async () => {
  using world = await GroupsWorld.start();
  const names = ["a/b, c: é_", ".._x", "plain.name_1"];
  for (const name of names) await world.join(name);
  assertEquals((await listed(world)).flat().sort(), names.toSorted());
  const { groups } = await world.ask("DescribeGroups", { groups: names });
  assertEquals(groups.map(({ groupState }) => groupState), ["Stable", "Stable", "Stable"]);
  const { results } = await world.ask("DeleteGroups", { groupsNames: [names[0], "x".repeat(250)] });
  assertEquals(results.map(({ errorCode }) => errorCode), [68, 24]);
});

Deno.test("a client that joins without an id is given one first, from version 4 on", async () => {
  using world = await GroupsWorld.start();
  const join = joinOf("g");
  const refused = await world.ask("JoinGroup", join);
  assertEquals(refused.errorCode, 79);
  const { memberId } = refused;
  const elsewhere = await world.ask("JoinGroup", { ...join, memberId }, { broker: 2 });
  assertEquals(elsewhere.errorCode, 25);
  const joined = await world.ask("JoinGroup", { ...join, memberId });
  assertEquals([joined.errorCode, joined.leader, joined.members.length], [0, memberId, 1]);
  const codes = [
    await world.ask("JoinGroup", { ...join, sessionTimeoutMs: 5_999 }),
    await world.ask("JoinGroup", { ...join, groupId: "" }),
    await world.ask("JoinGroup", { ...join, protocolType: "connect" }, { version: 0 }),
  ].map(({ errorCode }) => errorCode);
  assertEquals(codes, [26, 24, 23]);
});

Deno.test("offsets are returned with their metadata, which is an empty string if there was none", async () => {
  using world = await GroupsWorld.start();
  const member = await world.join("g");
  assertEquals(await committed(world, "g", 0), [-1, "", 0]);
  assertEquals(await world.commit(member, 0, 7, "remark"), 0);
  assertEquals(await committed(world, "g", 0), [7, "remark", 0]);
  assertEquals(await world.commit(member, 0, 5), 0);
  assertEquals(await committed(world, "g", 0), [5, "", 0]);
  assertEquals(await world.commit(member, 0, 5, "x".repeat(4_097)), 12);
  assertEquals(await world.commit(member, 0, 5, null, "nowhere"), 3);
  assertEquals(await world.commit({ ...member, memberId: "another" }, 0, 9), 25);
  assertEquals(await world.commit({ ...member, generationId: member.generationId - 1 }, 0, 9), 22);
  assertEquals(await world.commit({ ...member, ...NO_MEMBER }, 0, 9), 25, "the group has a member");
});

Deno.test("hundreds of partitions without a leader do not hold up a member for longer than its session", async () => {
  using members = await KafkaMembers.start();
  const world = new GroupsWorld(members);
  const member = await world.join("g");
  world.leaderlessFrom = 100;
  const numbers = [...Array.from({ length: 500 }, (_, at) => 100 + at), 0];
  const partitions = numbers.flatMap((number) => commitOf(number, 7).topics[0].partitions);
  const { clock } = members.managers;
  const beganMs = clock.monotonicMs();
  const request = { ...member, topics: [{ name: "t", partitions }] };
  const commit = await world.ask("OffsetCommit", request);
  const committedMs = clock.monotonicMs();
  const topics = [{ name: "t", partitionIndexes: numbers }];
  const fetched = await world.ask("OffsetFetch", { groupId: "g", topics });
  const fetchedMs = clock.monotonicMs();
  assert(committedMs - beganMs < 10_000, `the commit took ${committedMs - beganMs} ms`);
  assert(fetchedMs - committedMs < 10_000, `the fetch took ${fetchedMs - committedMs} ms`);
  const codes = commit.topics[0].partitions.map(({ errorCode }) => errorCode);
  assertEquals([codes[0], codes.at(-1)], [14, 0]);
  assertEquals(fetched.topics[0].partitions.at(-1)?.committedOffset, 7);
  assertEquals(fetched.errorCode, 14, "only the group's code has clients ask again");
});

Deno.test("an older generation cannot change an offset that a newer generation has read", async () => {
  using world = await GroupsWorld.start();
  const old = await world.join("g");
  await world.commit(old, 1, 3);
  assertEquals((await world.ask("LeaveGroup", old, { version: 2 })).errorCode, 0);
  const next = await world.join("g");
  assert(next.generationId > old.generationId);
  assertEquals(await committed(world, "g", 1), [3, "", 0]);
  assertEquals(await world.commit(old, 1, 99), 25);
  assertEquals(await committed(world, "g", 1), [3, "", 0]);
});

Deno.test("a consumer that does not join its group can commit and read all its offsets", async () => {
  using world = await GroupsWorld.start();
  await world.commit(SIMPLE, 2, 11);
  await world.commit(SIMPLE, 4, 12);
  await world.commit(SIMPLE, 2, 10);
  const { topics } = await world.ask("OffsetFetch", { groupId: "simple", topics: null });
  assertEquals(topics.length, 1);
  const found = topics[0].partitions.map((one) => [one.partitionIndex, one.committedOffset]);
  assertEquals(found, [[2, 10], [4, 12]]);
  assertEquals((await world.ask("OffsetFetch", { groupId: "unknown", topics: null })).topics, []);
  // kafkajs resets a group in these two ways: to the beginning, and to having no committed offset.
  await world.commit(SIMPLE, 2, -2);
  await world.commit(SIMPLE, 4, -1);
  assertEquals(await committed(world, "simple", 2), [0, "", 0]);
  assertEquals(await committed(world, "simple", 4), [-1, "", 0]);
});

Deno.test("groups are listed once, described, emptied of offsets and deleted", async () => {
  using world = await GroupsWorld.start();
  const member = await world.join("busy");
  for (const groupId of ["a", "b", "c", "d", "e"]) {
    await world.commit({ groupId, ...NO_MEMBER }, 0, 1);
  }
  const names = await listed(world);
  assert(names.every((share) => share.length > 0));
  assertEquals(names.flat().sort(), ["a", "b", "busy", "c", "d", "e"]);
  const { groups } = await world.ask("DescribeGroups", { groups: ["busy", "a", "none"] });
  assertEquals(groups.map(({ groupState }) => groupState), ["Stable", "Empty", "Dead"]);
  assertEquals(groups[0].members.map(({ memberId, clientHost }) => [memberId, clientHost]), [
    [member.memberId, "/127.0.0.1"],
  ]);
  const topics = [{ name: "t", partitions: [{ partitionIndex: 0 }] }];
  const forgotten = await world.ask("OffsetDelete", { groupId: "a", topics });
  assertEquals([forgotten.errorCode, forgotten.topics[0].partitions[0].errorCode], [0, 0]);
  assertEquals(await committed(world, "a", 0), [-1, "", 0]);
  const subscribed = await world.ask("OffsetDelete", { groupId: "busy", topics });
  assertEquals(subscribed.topics[0].partitions[0].errorCode, 86);
  assertEquals((await world.ask("OffsetDelete", { groupId: "none", topics })).errorCode, 69);
  const { results } = await world.ask("DeleteGroups", { groupsNames: ["busy", "b", "none"] });
  assertEquals(results.map(({ errorCode }) => errorCode), [68, 0, 69]);
  assertEquals(await committed(world, "b", 0), [-1, "", 0]);
});

Deno.test("attack: one request describes the same group thousands of times", async () => {
  using world = await GroupsWorld.start();
  const { memberId } = await world.join("g");
  const { groups } = await world.ask("DescribeGroups", { groups: Array(10_000).fill("g") });
  assertEquals(groups.map(({ members }) => members.map((one) => one.memberId)), [[memberId]]);
  const invented = Array.from({ length: limits.groups + 1 }, (_, at) => `g${at}`);
  const { groups: refused } = await world.ask("DescribeGroups", { groups: invented });
  assertEquals(refused.length, invented.length);
  assertEquals(refused[0].errorCode, 15, "more than there are");
});

Deno.test("a client without permission to consume a topic cannot use its groups", async () => {
  using world = await GroupsWorld.start();
  await world.commit({ groupId: "g", ...NO_MEMBER }, 0, 5);
  world.forbidden = "t";
  assertEquals((await world.ask("JoinGroup", joinOf("g"))).errorCode, 30);
  assertEquals(await committed(world, "g", 0), [-1, "", 29]);
  assertEquals((await world.ask("OffsetFetch", { groupId: "g", topics: null })).topics, []);
  assertEquals(await world.commit({ groupId: "g", ...NO_MEMBER }, 0, 6), 29);
  const { results } = await world.ask("DeleteGroups", { groupsNames: ["g"] });
  assertEquals(results[0].errorCode, 30);
  world.forbidden = "";
  assertEquals(await committed(world, "g", 0), [5, "", 0]);
});

Deno.test("attack: a client without permission acts as members of a group", async () => {
  using world = await GroupsWorld.start();
  const member = await world.join("g");
  const { groupId, memberId, generationId } = member;
  world.forbidden = "t";
  const leaving = { groupId, members: [{ memberId, groupInstanceId: null }] };
  const join = joinOf(groupId, new Uint8Array(0));
  const responses = [
    await world.ask("LeaveGroup", leaving),
    await world.ask("Heartbeat", member),
    await world.ask("SyncGroup", { ...member, assignments: [] }),
    await world.ask("JoinGroup", { ...join, memberId }),
    await world.ask("JoinGroup", join, { version: 3 }),
  ];
  assertEquals(responses.map(({ errorCode }) => errorCode), Array(5).fill(30));
  world.forbidden = "";
  const { errorCode } = await world.ask("Heartbeat", { groupId, memberId, generationId });
  assertEquals(errorCode, 0, "the member is undisturbed");
});

Deno.test("attack: commits without permission keep a dead member in its group", async () => {
  using members = await KafkaMembers.start();
  const world = new GroupsWorld(members);
  const member = await world.join("g");
  world.forbidden = "t";
  for (const _ of ["one", "two", "three"]) {
    await members.managers.advance(4_000);
    assert(await world.commit(member, 0, 1, null, "u") !== 0);
  }
  world.forbidden = "";
  assertEquals((await world.ask("Heartbeat", member)).errorCode, 25, "it was expelled");
});

Deno.test("attack: group requests that would keep the coordinator searching for minutes", async () => {
  using world = await GroupsWorld.start();
  const { memberId } = await world.join("g");
  const protocols = Array.from({ length: 65 }, (_, at) => {
    return { name: `p${at}`, metadata: subscription("t") };
  });
  const joining = { ...joinOf("new"), protocols };
  assertEquals((await world.ask("JoinGroup", joining, { version: 3 })).errorCode, 23);
  const members = Array.from({ length: 513 }, () => ({ memberId, groupInstanceId: null }));
  const left = await world.ask("LeaveGroup", { groupId: "g", members });
  assertEquals([left.errorCode, left.members], [25, []]);
});

Deno.test("attack: a member that subscribes to a million topics keeps a broker busy", async () => {
  using world = await GroupsWorld.start();
  world.forbidden = "t";
  const codes = [0, limits.kafkaGroupBytes].map(async (bytes) => {
    const metadata = concatBytes([subscription("t"), new Uint8Array(bytes)]);
    return (await world.ask("JoinGroup", joinOf("g", metadata), { version: 3 })).errorCode;
  });
  assertEquals(await Promise.all(codes), [30, 81], "the topics of the second one are not read");
});

Deno.test("the empty group id has offsets, and can be listed, described and deleted", async () => {
  using world = await GroupsWorld.start();
  assertEquals(await committed(world, "", 0), [-1, "", 0]);
  assertEquals(await world.commit({ ...NO_MEMBER, groupId: "" }, 0, 7, "note"), 0);
  assertEquals(await committed(world, "", 0), [7, "note", 0]);
  assertEquals(await committed(world, ".._", 0), [-1, "", 0], "its stored name is another id");
  assertEquals((await listed(world)).flat(), [""]);
  const { groups } = await world.ask("DescribeGroups", { groups: [""] });
  assertEquals(groups[0].groupState, "Empty");
  const { results } = await world.ask("DeleteGroups", { groupsNames: [""] });
  assertEquals(results[0].errorCode, 0);
  assertEquals(await committed(world, "", 0), [-1, "", 0]);
});
