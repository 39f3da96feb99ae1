import { assert, assertEquals, assertRejects } from "@std/assert";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { ConsumerGroup } from "../../../lib/queue/metadata/group_records.ts";
import {
  addUserMethod,
  grantMethod,
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
  reserveGenerationMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { groupOf, joinRequest, verifiersOf } from "../metadata/fixture.ts";
import { type Managers, managersOfGroups, second } from "../manager/manager_fixture.ts";
import { processorMs } from "../../processor_time.ts";
import { rejectsWith } from "../../refusals.ts";

Deno.test("large groups in which nothing changes leave the leading manager its time", async () => {
  using managers = await managersOfGroups();
  const topics = Array.from({ length: 64 }, (_, at) => `t${at}`);
  for (const topic of topics) await managers.createTopic(topic, undefined, 16);
  const { state } = managers;
  const partitions = state.sortedTopics().flatMap((topic) =>
    topic.partitions.map(({ groupId }) => ({ groupId, owner: "m0", generation: 1, target: "m0" }))
  );
  const group = { ...groupOf("g", idsOf(512), topics, 300 * second), partitions };
  const groups = state.groups as Map<string, ConsumerGroup>;
  for (let at = 0; at < 50; at += 1) groups.set(`g${at}`, { ...group, name: `g${at}` });
  managers.tellOfGroups();
  const startMs = processorMs();
  await managers.pass(10 * second);
  const tookMs = processorMs() - startMs;
  // All members were looked at four times a second, which took more than a second.
  assert(tookMs < 4_000, `${Math.round(tookMs)} ms`);
});

/** Managers that coordinate groups, with a topic `t`. */
async function withTopic(partitions = 1): Promise<Managers> {
  const managers = await managersOfGroups();
  await managers.createTopic("t", undefined, partitions);
  return managers;
}

function idsOf(members: number): string[] {
  return Array.from({ length: members }, (_, at) => `m${at}`);
}

/** Of a member that may name topics which are not there. */
function returning(group: string, topics: readonly string[]) {
  return joinRequest("m", { group, topics, returning: true });
}

Deno.test("members that fall silent together are expelled together, and their group divided once", async () => {
  using managers = await withTopic(16);
  for (const { machine } of managers.servers.values()) {
    (machine.state.groups as Map<string, ConsumerGroup>).set("g", groupOf("g", idsOf(100), ["t"]));
  }
  managers.tellOfGroups();
  const { state } = managers;
  await managers.pass(5 * second);
  const settled = state.counters.get("generation")!;
  await managers.pass(60 * second);
  assertEquals(state.groups.get("g")!.members.length, 0);
  assertEquals(state.counters.get("generation"), settled + 1);
});

Deno.test("many large groups are divided a few at a time when their topics change", async () => {
  using managers = await withTopic(1_000);
  await managers.pass(second);
  for (const { machine } of managers.servers.values()) {
    const groups = machine.state.groups as Map<string, ConsumerGroup>;
    for (let at = 0; at < 30; at += 1) groups.set(`g${at}`, groupOf(`g${at}`, idsOf(1), ["t"]));
  }
  managers.tellOfGroups();
  const { groups } = managers.state;
  const divided = () =>
    [...groups.values()].filter(({ partitions }) => partitions.length > 0).length;
  await managers.pass(300);
  assert(divided() > 0 && divided() < 30, `${divided()} at once`);
  await managers.pass(5 * second);
  assertEquals(divided(), 30);
});

Deno.test("attack: heartbeats are held whose callers have gone", async () => {
  using managers = await withTopic();
  const joining = { ...returning("g", ["t"]), sessionTimeoutMs: 60 * second };
  const { generation } = await managers.ask(joinGroupMethod, joining);
  const caller = new AbortController();
  managers.signal = caller.signal;
  const beat = { group: "g", member: "m", generation, released: [], instance: null };
  const held = managers.call(groupHeartbeatMethod, { ...beat, maxWaitMs: 10 * second });
  await managers.pass(second);
  caller.abort();
  const startMs = managers.clock.monotonicMs();
  await managers.clock.settle(held);
  assert(managers.clock.monotonicMs() - startMs < second);
});

Deno.test("attack: members that come or release together make a command that no frame can hold", async () => {
  using managers = await withTopic();
  const names = Array.from({ length: 63 }, (_, at) => `${at}`.padEnd(limits.nameCharacters, "x"));
  const join = (group: string, topics = names) =>
    managers.call(joinGroupMethod, returning(group, ["t", ...topics]));
  const groups = Array.from({ length: 100 }, (_, at) => `g${at}`);
  await managers.clock.settle(Promise.all(groups.map((group) => join(group))));
  assertEquals(managers.servers.get("m2")!.machine.state.groups.size, groups.length);
  const heartbeats = groups.slice(0, 10).map((group) => {
    const [{ groupId, generation }] = managers.state.groups.get(group)!.partitions;
    const released = Array.from({ length: 20_000 }, () => ({ groupId, generation }));
    const beat = { group, member: "m", generation: 0, released, maxWaitMs: 0, instance: null };
    return managers.call(groupHeartbeatMethod, beat);
  });
  assert(managers.longestCommand <= limits.appendBytes, `${managers.longestCommand} bytes`);
  managers.longestCommand = 0;
  await managers.clock.settle(Promise.all(heartbeats));
  assert(
    managers.longestCommand < 1_000,
    "a partition is released once, however often it is named",
  );
  managers.longestCommand = 0;
  await assertRejects(() => join("g0", [...names, ...names]), TrilogError, "1 to 64 topics");
  assertEquals(managers.longestCommand, 0, "too many topics concern no other manager");
});

Deno.test("attack: members that say much fill the memory of the managers", async () => {
  using managers = await withTopic();
  const { state } = managers;
  const long = "x".repeat(limits.nameCharacters);
  const large = groupOf("large", idsOf(500), Array(64).fill(long));
  const groups = state.groups as Map<string, ConsumerGroup>;
  for (let at = 0; at < 9; at += 1) groups.set(`g${at}`, { ...large, name: `g${at}` });
  const join = (group: string) => managers.ask(joinGroupMethod, returning(group, ["t"]));
  await join("small");
  await rejectsWith("too_many_groups", () => join("g0"));
});

Deno.test("attack: members that join at once say more than the managers can keep", async () => {
  using managers = await withTopic();
  const topics = Array.from({ length: 64 }, (_, at) => `${at}`.padEnd(limits.nameCharacters, "x"));
  const join = (at: number) => managers.call(joinGroupMethod, returning(`g${at}`, topics));
  const joins = Array.from({ length: 1_200 }, (_, at) => join(at));
  const outcomes = await managers.clock.settle(Promise.allSettled(joins));
  const refused = outcomes.filter((outcome) => outcome.status === "rejected");
  assert(refused.length > 100 && refused.length < 300, `${refused.length} refused`);
  for (const { reason } of refused) assertEquals(reason.code, "overloaded");
  await managers.clock.settle(join(1_199));
});

Deno.test("a member is admitted or refused by the newest rights", async () => {
  using managers = await managersOfGroups();
  await managers.createTopic("logs");
  const grant = { right: "consume", topics: "logs" } as const;
  const users = [["root", [{ right: "admin", topics: "*" }]], ["alice", []]] as const;
  for (const [user, grants] of users) {
    const request = { requestId: user, user, verifiers: verifiersOf(1), grants };
    await managers.ask(addUserMethod, request);
  }
  managers.lagging = "m1";
  const joinAfter = async (granted: boolean, manager: string) => {
    managers.principal = { kind: "client" };
    const change = { requestId: `${granted}`, user: "alice", grant, granted };
    await managers.ask(grantMethod, change, "m2");
    managers.principal = { kind: "user", name: "alice" };
    return await managers.ask(joinGroupMethod, joinRequest("a", { topics: ["logs"] }), manager)
      .then(() => "joined", (thrown) => toTrilogError(thrown).code);
  };
  assertEquals(await joinAfter(true, "m3"), "not_leader");
  assertEquals(await joinAfter(true, "m1"), "joined");
  assertEquals(await joinAfter(false, "m1"), "not_authorized");
});

Deno.test("many changes of groups in one turn are looked at together", async () => {
  using managers = await withTopic();
  const groups = managers.state.groups as Map<string, ConsumerGroup>;
  let looks = 0;
  groups[Symbol.iterator] = () => {
    looks += 1;
    return Map.prototype[Symbol.iterator].call(groups);
  };
  const resets = Array.from(
    { length: 100 },
    (_, at) =>
      managers.call(reserveGenerationMethod, { requestId: `${at}`, group: `g${at}`, topic: "t" }),
  );
  await Promise.all(resets);
  await managers.pass(1);
  assertEquals([groups.size, looks], [100, 1]);
});

Deno.test("a member leaves twice without harm, but no group that does not exist", async () => {
  using managers = await withTopic();
  const member = { group: "g", member: "a" };
  const refused = await rejectsWith("no_such_group", () => managers.ask(leaveGroupMethod, member));
  assertEquals(refused.message, "Cannot leave group g: there is no such group");
  const joined = await managers.ask(joinGroupMethod, joinRequest("a"));
  const left = await managers.ask(leaveGroupMethod, member);
  assert(left.generation > joined.generation);
  assertEquals(await managers.ask(leaveGroupMethod, member), left);
});
