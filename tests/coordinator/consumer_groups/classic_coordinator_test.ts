/**
 * These tests check the coordinator for Kafka's classic group protocol, including failovers, static
 * membership and resource limits.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import {
  clusterStatusMethod,
  COORDINATOR_PARTITIONS,
  deleteGroupMethod,
  describeGroupMethod,
  joinGroupMethod,
  kafkaGroupsMethod,
  leaveGroupMethod,
  reserveGenerationMethod,
} from "../../../lib/protocol/mod.ts";
import { shareOf } from "../../../lib/manager/metadata/groups/group_state.ts";
import { namesBesideG } from "../../manager/instant_coordinators.ts";
import { assignmentOf, KafkaMembers, type Member } from "../../manager/kafka_group_fixture.ts";
import { second } from "../../manager/manager_fixture.ts";
import { processorMs } from "../../support/processor_time.ts";
import { joinRequest } from "../../manager/metadata/fixture.ts";

/** Returns members `a`, `b`, ... of one stable generation, with `a` as the group leader. */
async function stable(members: KafkaMembers, ids: string): Promise<Member[]> {
  const joined = [...ids].map((id) => members.member(id));
  await members.together(joined.map((member) => member.joinAndSync()));
  assertEquals((await members.view()).state, "stable");
  return joined;
}

Deno.test("the first members of a group join one generation, and all receive the leader's assignment", async () => {
  using members = await KafkaMembers.start();
  const [a, b, c] = ["a", "b", "c"].map((id) =>
    members.member(id, { protocols: id === "b" ? ["sticky", "range"] : ["range", "sticky"] })
  );
  const joins = await members.together([a, b, c].map((member) => member.join()));
  assertEquals(new Set(joins.map(({ generation }) => generation)).size, 1);
  assertEquals(joins.map(({ leader }) => leader), ["a", "a", "a"]);
  assertEquals(joins.map(({ protocol }) => protocol), ["range", "range", "range"]);
  assertEquals(joins.map((join) => join.members.map(({ id }) => id)), [["a", "b", "c"], [], []]);
  assertEquals(await members.standing(a), ["none", "rebalance_in_progress"]);
  const given = { a: assignmentOf(0, 1), b: assignmentOf(2), c: assignmentOf() };
  const responses = await members.together([b.sync(), c.sync(), a.sync(given)]);
  assertEquals(responses.map(({ assignment }) => assignment), [given.b, given.c, given.a]);
  assertEquals(await members.standing(b), ["none", "none"]);
  assertEquals((await members.view()).topics, ["t"]);
});

Deno.test("a new member makes the others rejoin in a later generation", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = await stable(members, "ab");
  const before = a.generation;
  const c = members.member("c");
  const joining = c.joinAndSync();
  await members.managers.advance(200);
  assertEquals(await members.standing(a), ["rebalance_in_progress", "none"]);
  const shares = await members.together([joining, a.joinAndSync(), b.joinAndSync()]);
  assertEquals(new Set(shares.map((share) => share.at(-1))), new Set([0, 1, 2]));
  assert(c.generation > before && a.generation === c.generation);
  a.generation = before;
  assertEquals(await members.standing(a), ["illegal_generation", "illegal_generation"]);
});

Deno.test("the partitions of a member that left go to the others, even if the coordinator then dies", async () => {
  using members = await KafkaMembers.start();
  const [a, b, c] = await stable(members, "abc");
  assertEquals(await members.together([c.leave()]), ["none"]);
  members.coordinators.failOver("g");
  const refusals = await members.together([a.heartbeat(), c.heartbeat(), c.leave()]);
  assertEquals(refusals, ["rebalance_in_progress", "unknown_member", "unknown_member"]);
  await members.together([a.joinAndSync(), b.joinAndSync()]);
  assertEquals((await members.view()).members.map(({ id }) => id), ["a", "b"]);
});

Deno.test("waiting joins continue at the next coordinator", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = await stable(members, "ab");
  const c = members.member("c");
  const joining = [c.join(), a.join()];
  await members.managers.advance(500);
  members.coordinators.failOver("g");
  await members.managers.advance(500);
  const joined = await members.together([...joining, b.join()]);
  assertEquals(new Set(joined.map(({ generation }) => generation)).size, 1);
  assertEquals(joined[1].members.length, 3);
});

Deno.test("the next coordinator gives the same responses as the one that died", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = [members.member("a"), members.member("b")];
  const first = await members.together([a.join(), b.join()]);
  members.coordinators.failOver("g");
  assertEquals(await members.together([a.join(), b.join()]), first);
  const given = { a: assignmentOf(0), b: assignmentOf(1) };
  await members.together([a.sync(given)]);
  members.coordinators.failOver("g");
  const [again, late] = await members.together([a.sync({ a: assignmentOf(5) }), b.sync()]);
  assertEquals([again.assignment, late.assignment], [given.a, given.b]);
  assertEquals(await members.together([a.heartbeat(), b.heartbeat(true)]), ["none", "none"]);
});

Deno.test("a member without heartbeats is expelled after its session timeout, also by a new coordinator", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = await stable(members, "ab");
  for (const failsOver of [false, true]) {
    if (failsOver) members.coordinators.failOver("g");
    for (let beat = 0; beat < 3; beat += 1) {
      await members.managers.advance(3 * second);
      assertEquals(await members.heartbeats(a), ["none"]);
    }
  }
  await members.managers.advance(2 * second);
  assertEquals(await members.heartbeats(a, b), ["rebalance_in_progress", "unknown_member"]);
  await members.together([a.joinAndSync()]);
  assertEquals((await members.view()).members.map(({ id }) => id), ["a"]);
});

Deno.test("a live member that does not rejoin is removed after the rebalance timeout", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = await stable(members, "ab");
  const joining = members.member("c").joinAndSync();
  const rejoining = a.joinAndSync();
  for (let beat = 0; beat < 6; beat += 1) {
    assertEquals(await members.heartbeats(b), ["rebalance_in_progress"]);
    await members.managers.advance(5 * second);
  }
  await members.together([joining, rejoining]);
  assertEquals((await members.view()).members.map(({ id }) => id).sort(), ["a", "c"]);
  assertEquals(await members.heartbeats(b), ["unknown_member"]);
});

Deno.test("a rejoin of the group leader starts a rebalance, and a rejoin of another member does not", async () => {
  using members = await KafkaMembers.start();
  const [a, b] = await stable(members, "ab");
  const before = a.generation;
  assertEquals((await members.together([b.join()]))[0].generation, before);
  const joining = a.joinAndSync();
  await members.managers.advance(100);
  await members.together([joining, b.joinAndSync()]);
  assert(a.generation > before);
  b.metadata = "another subscription";
  const changed = b.joinAndSync();
  await members.managers.advance(100);
  assertEquals(await members.heartbeats(a), ["rebalance_in_progress"]);
  await members.together([changed, a.joinAndSync()]);
});

Deno.test("a member with another protocol is refused, whichever joined first", async () => {
  using members = await KafkaMembers.start();
  const [a] = await stable(members, "a");
  const refusal = async (more: Partial<Member>) =>
    (await members.together([members.member("x", more).join()]))[0].refusal;
  assertEquals(await refusal({ protocolType: "connect" }), "inconsistent_protocol");
  assertEquals(await refusal({ protocols: ["sticky"] }), "inconsistent_protocol");
  assertEquals(await refusal({ isNew: false }), "unknown_member");
  const { managers } = members;
  const own = joinRequest("own");
  await assertRejects(() => managers.ask(joinGroupMethod, own), TrilogError);
  const reserve = { requestId: "r1", group: "g", topic: "t" };
  await assertRejects(() => managers.ask(reserveGenerationMethod, reserve), TrilogError);
  const removal = { requestId: "r2", group: "g" };
  await assertRejects(() => managers.ask(deleteGroupMethod, removal), TrilogError);
  await members.together([a.leave()]);
  await managers.ask(joinGroupMethod, own);
  assertEquals(await refusal({}), "inconsistent_protocol");
  await managers.ask(leaveGroupMethod, { group: "g", member: "own" });
  assertEquals(await refusal({}), "none");
  await managers.ask(deleteGroupMethod, { requestId: "r3", group: "g" }).catch(() => {});
});

Deno.test("a group beyond the cluster's limit is refused, and its client does not wait for it", async () => {
  using members = await KafkaMembers.start();
  await stable(members, "a");
  const { groups } = members.coordinators.stateBeside("g");
  const group = groups.get("g")!;
  while (groups.size < limits.groups) groups.set(`g${groups.size}`, group);
  const [late] = await members.together([
    members.member("b", { group: namesBesideG(1, "late")[0] }).join(),
  ]);
  assertEquals(late.refusal, "group_full");
});

Deno.test("attack: many large groups, of which each is within its limit", async () => {
  using members = await KafkaMembers.start();
  const [a] = await stable(members, "a");
  const groups = members.coordinators.stateBeside("g").kafkaGroups;
  const [{ joined }] = groups.get("g")!.members;
  const assignment = new Uint8Array(limits.kafkaGroupBytes);
  for (let bytes = 0; bytes < limits.groupsBytes; bytes += assignment.length) {
    const name = `g${bytes}`;
    groups.set(name, { ...groups.get("g")!, name, members: [{ joined, assignment }] });
  }
  await members.together([a.join()]);
  const [large] = await members.together([a.sync({ a: new Uint8Array(100_000) })]);
  assertEquals(large.refusal, "group_full");
  const [small] = await members.together([a.sync({ a: assignmentOf(1) })]);
  assertEquals([small.refusal, small.assignment], ["none", assignmentOf(1)]);
  const model = groups.get("g")!;
  groups.clear();
  const tiny = { joined, assignment: new Uint8Array(0) };
  for (let at = 0; at < 300; at += 1) {
    groups.set(`g${at}`, { ...model, name: `g${at}`, members: Array(512).fill(tiny) });
  }
  const late = members.member("b", {
    group: namesBesideG(1, "late")[0],
    metadata: "x".repeat(100_000),
  });
  assertEquals((await members.together([late.join()]))[0].refusal, "group_full");
});

Deno.test("attack: large groups are formed at the same time", async () => {
  using members = await KafkaMembers.start();
  const [a] = await stable(members, "a");
  const state = members.coordinators.stateBeside("g");
  const groups = state.kafkaGroups;
  const [{ joined }] = groups.get("g")!.members;
  const kept = { joined, assignment: new Uint8Array(2 ** 20) };
  for (let at = 0; at < shareOf(state, limits.groupsBytes) / 2 ** 20 - 4; at += 1) {
    groups.set(`g${at}`, { ...groups.get("g")!, name: `g${at}`, members: [kept] });
  }
  const metadata = "x".repeat(200_000);
  const join = (group: string) => members.member("b", { group, metadata }).join();
  const joins = await members.together(namesBesideG(40, "new").map(join));
  const formed = joins.filter(({ refusal }) => refusal === "none").length;
  assert(formed > 10 && formed < 25, `${formed} groups`);
  assertEquals(await members.heartbeats(a), ["none"]);
});

Deno.test("a group stays within its member limit, even if the members join concurrently", async () => {
  using members = await KafkaMembers.start();
  const crowd = Array.from({ length: 520 }, (_, at) => members.member(`m${at}`).join());
  const refusals = (await members.together(crowd)).map(({ refusal }) => refusal);
  assertEquals(refusals.filter((refusal) => refusal === "group_full").length, 8);
  assertEquals((await members.view()).members.length, limits.groupMembers);
});

Deno.test("a member that waits for its assignment is not expelled, however short its session", async () => {
  using members = await KafkaMembers.start();
  const a = members.member("a");
  const b = members.member("b", { sessionTimeoutMs: 1_000 });
  await members.together([a.join(), b.join()]);
  const waiting = b.sync();
  await members.managers.advance(5_000);
  const shares = { b: assignmentOf(1) };
  const [given, received] = await members.together([a.sync(shares), waiting]);
  assertEquals([given.refusal, received.assignment], ["none", assignmentOf(1)]);
});

Deno.test("a large description of groups is built in its own event-loop turn", async () => {
  using members = await KafkaMembers.start();
  const { clock } = members.managers;
  const nextTurn = clock.nextTurn.bind(clock);
  let turns = 0;
  clock.nextTurn = (run: () => void, withInput = false) => {
    if (!withInput) turns += 1;
    nextTurn(run);
  };
  const turnsFor = async (groups: readonly string[] | null) => {
    turns = 0;
    const ask = () => members.managers.call(kafkaGroupsMethod, { groups });
    await members.together([ask(), ask(), ask()]);
    return turns;
  };
  await members.together([members.member("a").join()]);
  assertEquals(await turnsFor(["g"]), 0);
  const metadata = "x".repeat(100_000);
  await members.together([members.member("b", { group: "large", metadata }).join()]);
  assertEquals(await turnsFor(["large"]), 3);
  // The first list starts the other coordinators.
  await turnsFor(null);
  assertEquals(await turnsFor(null), 3 * COORDINATOR_PARTITIONS);
});

Deno.test("members of a large group rejoin as fast as they first joined", async () => {
  using members = await KafkaMembers.start();
  const crowd = Array.from({ length: limits.groupMembers }, (_, at) => {
    return members.member(`a-client-with-a-usual-name-${at}`);
  });
  const timeOf = async (work: (member: Member) => Promise<unknown>) => {
    const startMs = processorMs();
    await members.together(crowd.map(work));
    return processorMs() - startMs;
  };
  const firstMs = await timeOf((member) => member.join());
  // The best of several rounds is used, because one may include garbage collection for other tests.
  let againMs = Infinity;
  for (const metadata of ["other", "a third"]) {
    await timeOf((member) => member.sync());
    for (const member of crowd) member.metadata = metadata;
    againMs = Math.min(againMs, await timeOf((member) => member.join()));
  }
  // While one member is missing, all others resend this request every two seconds.
  assert(againMs < 2.5 * firstMs, `${againMs} ms after ${firstMs} ms`);
});

Deno.test("attack: commits from outside a group fill the table of request ids", async () => {
  using members = await KafkaMembers.start();
  const { managers } = members;
  const { requests } = members.coordinators.stateBeside("g");
  const before = requests.size;
  const reserve = (requestId: string) =>
    managers.ask(reserveGenerationMethod, { requestId, group: "g", topic: "t" });
  const first = await reserve("a");
  assert((await reserve("b")).generation > first.generation);
  assertEquals(requests.size, before);
});

Deno.test("attack: a group leader's assignment exceeds the memory limit per group", async () => {
  using members = await KafkaMembers.start();
  const a = members.member("a");
  await members.together([a.join()]);
  const maximum = limits.kafkaGroupBytes - 100;
  const [refused] = await members.together([a.sync({ a: new Uint8Array(maximum + 100) })]);
  assertEquals([refused.refusal, refused.assignment.length], ["group_full", 0]);
  const [given] = await members.together([a.sync({ a: new Uint8Array(maximum) })]);
  assertEquals([given.refusal, given.assignment.length], ["none", maximum]);
});

Deno.test("a member that leaves while its generation starts is not waited for", async () => {
  using members = await KafkaMembers.start();
  const [a] = await stable(members, "a");
  const b = members.member("b");
  members.managers.replicationMs = 500;
  const joining = [b.join(), a.join()];
  await members.managers.advance(200);
  assertEquals(await members.together([b.leave()]), ["none"]);
  await members.managers.advance(2 * second);
  assertEquals((await members.view()).members.map(({ id }) => id), ["a"]);
  b.isNew = true;
  await members.together([...joining, a.join()]);
});

Deno.test("a static member that restarts gets its former assignment at once", async () => {
  using members = await KafkaMembers.start();
  const a = members.member("a", { instance: "one" });
  const b = members.member("b", { instance: "two" });
  const [, before] = await members.together([a.joinAndSync(), b.joinAndSync()]);
  const again = members.member("b2", { instance: "two" });
  const [join] = await members.together([again.join()]);
  assertEquals([join.generation, join.members], [a.generation, []]);
  assertEquals((await members.together([again.sync()]))[0].assignment, before);
  assertEquals(await members.heartbeats(a, b), ["none", "fenced_instance"]);
  const [leader] = await members.together([members.member("a2", { instance: "one" }).join()]);
  assert(leader.leader !== "a2", "it does not divide the partitions again");
});

Deno.test("of two members that take over one instance id at once, the later one keeps it", async () => {
  using members = await KafkaMembers.start();
  const [former, first, second] = ["a", "b", "c"].map((id) =>
    members.member(id, { instance: "place" })
  );
  await members.together([former.joinAndSync()]);
  members.managers.replicationMs = 100;
  await members.together([first.join(), second.join()]);
  assertEquals(await members.heartbeats(first, second), ["fenced_instance", "none"]);
});

Deno.test("of two processes that join a rebalance under one instance id, one is fenced", async () => {
  using members = await KafkaMembers.start();
  const slow = members.member("slow");
  await members.together([slow.joinAndSync()]);
  const twins = ["a", "b"].map((id) => members.member(id, { instance: "one" }));
  const joins = twins.map((twin) => twin.join());
  await members.managers.advance(5_000);
  const rejoins = async () => {
    for (const _ of [1, 2, 3]) {
      await slow.join();
      await sleep(members.managers.clock, 2_500);
    }
  };
  await members.together<unknown>([...joins, rejoins()]);
  const refusals = await members.heartbeats(...twins);
  assertEquals(refusals.filter((refusal) => refusal === "fenced_instance").length, 1);
});

Deno.test("fifty members that start at once share one generation within seconds", async () => {
  using members = await KafkaMembers.start();
  const all = Array.from({ length: 50 }, (_, at) => members.member(`member-${at}`));
  const startedMs = members.managers.clock.monotonicMs();
  await members.together(all.map((member) => member.joinAndSync()));
  assert(members.managers.clock.monotonicMs() - startedMs < 5 * second);
  assertEquals(new Set(all.map(({ generation }) => generation)).size, 1);
});

Deno.test("a group can be described even if its leader assigns invalid partitions", async () => {
  using members = await KafkaMembers.start();
  const a = members.member("a");
  await members.together([a.join()]);
  await members.together([a.sync({ a: assignmentOf(-1, 3) })]);
  const { partitions } = await members.managers.ask(describeGroupMethod, { group: "g" });
  assertEquals(partitions.map(({ partition }) => partition), [3]);
});

Deno.test("trilog group describe shows the members of a Kafka group and their partitions", async () => {
  using members = await KafkaMembers.start();
  await stable(members, "ab");
  const described = await members.managers.ask(describeGroupMethod, { group: "g" });
  const { state, strategy, members: count, partitions, topics } = described.group;
  assertEquals([state, strategy, count, partitions, topics], ["stable", "kafka", 2, 2, ["t"]]);
  assertEquals(described.members.map(({ id, client, host }) => [id, client, host]), [
    ["a", "test", "127.0.0.1"],
    ["b", "test", "127.0.0.1"],
  ]);
  assert(described.members.every(({ lastHeardMs: lastContactMs }) => lastContactMs !== null));
  assertEquals(described.partitions.map(({ partition, owner }) => [partition, owner]), [
    [0, "a"],
    [1, "b"],
  ]);
});

Deno.test("members do not wait behind hundreds of clients that read the cluster status", async () => {
  using members = await KafkaMembers.start();
  const metadata = "x".repeat(100_000);
  await members.together([members.member("a", { metadata }).join()]);
  let looked = 0;
  const looks = Array.from({ length: 300 }, async () => {
    await members.managers.call(clusterStatusMethod, { consistency: "linearizable" });
    looked += 1;
  });
  let before = 0;
  const ask = async () => {
    await members.managers.call(kafkaGroupsMethod, { groups: ["g"] });
    before = looked;
  };
  await members.together([...looks, ask()]);
  assert(before < 30, `${before} were answered before`);
});
