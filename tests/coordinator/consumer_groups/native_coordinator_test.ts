/**
 * These tests check the batching, the resource limits and the permission checks of the coordinator
 * for native consumer groups.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { ConsumerGroup } from "../../../lib/manager/metadata/groups/group_records.ts";
import {
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
  listGroupsMethod,
  reserveGenerationMethod,
} from "../../../lib/protocol/mod.ts";
import { groupOf, joinRequest } from "../../manager/metadata/fixture.ts";
import { type Managers, managersWithGroups, second } from "../../manager/manager_fixture.ts";
import { namesBesideG } from "../../manager/instant_coordinators.ts";
import { processorMs } from "../../support/processor_time.ts";
import { rejectsWith } from "../../support/refusals.ts";

Deno.test("large idle groups use little of the coordinator's time", async () => {
  using managers = await withTopic();
  const topics = Array.from({ length: 64 }, (_, at) => `t${at}`);
  for (const topic of topics) await managers.createTopic(topic, undefined, 16);
  const { state } = managers;
  const partitions = topics.flatMap((topic) =>
    state.topics.get(topic)!.partitions.map(({ raftGroupId }) => ({
      raftGroupId,
      owner: "m0",
      generation: 1,
      target: "m0",
    }))
  );
  const group = { ...groupOf("g", idsOf(512), topics, 300 * second), partitions };
  await store(managers, namesBesideG(50).map((name) => ({ ...group, name })));
  const startMs = processorMs();
  await managers.advance(10 * second);
  const tookMs = processorMs() - startMs;
  // Scanning all members four times per second would take more than a second each time.
  assert(tookMs < 4_000, `${Math.round(tookMs)} ms`);
});

/** Returns managers with coordinator partitions and a topic `t`. */
async function withTopic(partitions = 1): Promise<Managers> {
  const managers = await managersWithGroups();
  await managers.createTopic("t", undefined, partitions);
  return managers;
}

/** Stores groups in the coordinator partition of `g`, and returns the state of that partition. */
async function store(managers: Managers, groups: readonly ConsumerGroup[]) {
  const coordinators = managers.coordinatorPartitions!;
  await managers.ask(reserveGenerationMethod, { requestId: "first", group: "g", topic: "t" });
  const state = coordinators.stateBeside("g");
  state.groups.clear();
  for (const group of groups) state.groups.set(group.name, group);
  coordinators.failOver("g");
  await managers.ask(listGroupsMethod, { consistency: "linearizable" });
  return state;
}

function idsOf(members: number): string[] {
  return Array.from({ length: members }, (_, at) => `m${at}`);
}

/**
 * Returns the join request of a rejoining member, which may subscribe to topics that do not exist.
 */
function rejoinRequest(group: string, topics: readonly string[]) {
  return joinRequest("m", { group, topics, returning: true });
}

Deno.test("members whose sessions expire together are expelled together, in one rebalance", async () => {
  using managers = await withTopic(16);
  const state = await store(managers, [groupOf("g", idsOf(100), ["t"])]);
  await managers.advance(5 * second);
  const settled = state.counters.get("generation")!;
  await managers.advance(60 * second);
  assertEquals(state.groups.get("g")!.members.length, 0);
  assertEquals(state.counters.get("generation"), settled + 1);
});

Deno.test("many large groups are rebalanced a few at a time when their topics change", async () => {
  using managers = await withTopic(1_000);
  await managers.advance(second);
  const { groups } = await store(
    managers,
    namesBesideG(30).map((name) => groupOf(name, idsOf(1), ["t"])),
  );
  const divided = () =>
    [...groups.values()].filter(({ partitions }) => partitions.length > 0).length;
  await managers.advance(300);
  assert(divided() > 0 && divided() < 30, `${divided()} at once`);
  await managers.advance(5 * second);
  assertEquals(divided(), 30);
});

Deno.test("attack: heartbeats keep waiting after their callers have disconnected", async () => {
  using managers = await withTopic();
  const joining = { ...rejoinRequest("g", ["t"]), sessionTimeoutMs: 60 * second };
  const { generation } = await managers.ask(joinGroupMethod, joining);
  const caller = new AbortController();
  managers.signal = caller.signal;
  const beat = { group: "g", member: "m", generation, released: [], instance: null };
  const held = managers.call(groupHeartbeatMethod, { ...beat, maxWaitMs: 10 * second });
  await managers.advance(second);
  caller.abort();
  const startMs = managers.clock.monotonicMs();
  await managers.clock.settle(held);
  assert(managers.clock.monotonicMs() - startMs < second);
});

Deno.test("attack: concurrent joins or releases make a command that exceeds the frame size", async () => {
  using managers = await withTopic();
  const names = Array.from({ length: 63 }, (_, at) => `${at}`.padEnd(limits.nameCharacters, "x"));
  const join = (group: string, topics = names) =>
    managers.call(joinGroupMethod, rejoinRequest(group, ["t", ...topics]));
  const groups = namesBesideG(100);
  const coordinators = managers.coordinatorPartitions!;
  await managers.clock.settle(Promise.all(groups.map((group) => join(group))));
  assertEquals(coordinators.stateBeside("g").groups.size, groups.length);
  const heartbeats = groups.slice(0, 10).map((group) => {
    const [{ raftGroupId, generation }] =
      coordinators.stateBeside("g").groups.get(group)!.partitions;
    const released = Array.from({ length: 20_000 }, () => ({ raftGroupId, generation }));
    const beat = { group, member: "m", generation: 0, released, maxWaitMs: 0, instance: null };
    return managers.call(groupHeartbeatMethod, beat);
  });
  assert(coordinators.longestCommand <= limits.appendBytes, `${coordinators.longestCommand} bytes`);
  coordinators.longestCommand = 0;
  await managers.clock.settle(Promise.all(heartbeats));
  assert(
    coordinators.longestCommand < 1_000,
    "a partition is released once, however often it is named",
  );
  coordinators.longestCommand = 0;
  await assertRejects(
    () => join(groups[0], Array(limits.largeGroupPartitions).fill("x")),
    TrilogError,
    "topics",
  );
  assertEquals(coordinators.longestCommand, 0, "too many topics concern no other replica");
});

Deno.test("attack: members with large subscriptions fill the memory of a coordinator", async () => {
  using managers = await withTopic();
  const long = "x".repeat(limits.nameCharacters);
  const large = groupOf("large", idsOf(500), Array(64).fill(long));
  const [small, ...names] = namesBesideG(10);
  await store(managers, names.map((name) => ({ ...large, name })));
  const join = (group: string) => managers.ask(joinGroupMethod, rejoinRequest(group, ["t"]));
  await join(small);
  await rejectsWith("too_many_groups", () => join(names[0]));
});

Deno.test("attack: concurrent joins together exceed a coordinator's memory limit", async () => {
  using managers = await withTopic();
  const topics = Array.from({ length: 64 }, (_, at) => `${at}`.padEnd(limits.nameCharacters, "x"));
  const names = namesBesideG(1_200);
  const join = (at: number) => managers.call(joinGroupMethod, rejoinRequest(names[at], topics));
  const joins = Array.from({ length: 1_200 }, (_, at) => join(at));
  const outcomes = await managers.clock.settle(Promise.allSettled(joins));
  const refused = outcomes.filter((outcome) => outcome.status === "rejected");
  assert(refused.length > 100 && refused.length < 300, `${refused.length} refused`);
  for (const { reason } of refused) assertEquals(reason.code, "overloaded");
  await managers.ask(joinGroupMethod, rejoinRequest(names[1_199], ["t"]));
});

Deno.test("many group changes in one event-loop turn are processed together", async () => {
  using managers = await withTopic();
  const { groups } = await store(managers, []);
  let looks = 0;
  groups[Symbol.iterator] = () => {
    looks += 1;
    return Map.prototype[Symbol.iterator].call(groups);
  };
  const resets = namesBesideG(100).map((group) =>
    managers.call(reserveGenerationMethod, { requestId: group, group, topic: "t" })
  );
  await managers.clock.settle(Promise.all(resets));
  await managers.advance(1);
  assertEquals([groups.size, looks], [100, 1]);
});

Deno.test("leaving twice is harmless, but leaving a group that does not exist fails", async () => {
  using managers = await withTopic();
  const member = { group: "g", member: "a" };
  const refused = await rejectsWith("no_such_group", () => managers.ask(leaveGroupMethod, member));
  assertEquals(refused.message, "Cannot leave group g: there is no such group");
  const joined = await managers.ask(joinGroupMethod, joinRequest("a"));
  const left = await managers.ask(leaveGroupMethod, member);
  assert(left.generation > joined.generation);
  assertEquals(await managers.ask(leaveGroupMethod, member), left);
});
