/**
 * These tests check the deletion and the expiry of consumer groups and of their committed offsets.
 */

import { assert, assertEquals } from "@std/assert";
import {
  deletedGroupsMethod,
  deleteGroupMethod,
  joinGroupMethod,
  leaveGroupMethod,
  listGroupsMethod,
  reserveGenerationMethod,
} from "../../../lib/protocol/mod.ts";
import {
  deletedOffsets,
  deleteGroup,
  expireGroups,
} from "../../../lib/manager/metadata/groups/group_removal.ts";
import {
  joinGroup,
  leaveGroup,
} from "../../../lib/manager/metadata/migrations/single_member_commands.ts";
import { reserveGeneration } from "../../../lib/manager/metadata/groups/groups.ts";
import { clusterOf, joining, joinRequest } from "../../manager/metadata/fixture.ts";
import { KafkaMembers } from "../../manager/kafka_group_fixture.ts";
import { Managers } from "../../manager/manager_fixture.ts";
import { throwsWith } from "../../support/refusals.ts";

const minute = 60_000;

const member = joining("a");

/** Returns managers with a topic `t` that keep empty groups for `retentionMs`. */
async function retaining(retentionMs: number): Promise<Managers> {
  return (await KafkaMembers.start(new Managers(undefined, undefined, retentionMs, true))).managers;
}

Deno.test("a group with members cannot be deleted, and an empty one is deleted at once", () => {
  const cluster = clusterOf(3, 1).withTopic("t");
  const { state } = cluster.machine;
  const refusal = () => cluster.run(deleteGroup, { group: "g" });
  throwsWith("no_such_group", refusal);
  cluster.run(joinGroup, member);
  throwsWith("group_not_empty", refusal);
  cluster.run(leaveGroup, member);
  cluster.run(deleteGroup, { group: "g" }, "request");
  assert(!state.groups.has("g"));
  cluster.run(joinGroup, member);
  cluster.run(deleteGroup, { group: "g" }, "request");
  assert(state.groups.has("g"), "a repeated request deletes no later group of the name");
});

Deno.test("offsets of a deleted group are deleted, those of a later group of its name are not", () => {
  const cluster = clusterOf(3, 1).withTopic("t");
  const { state } = cluster.machine;
  const { generation } = cluster.run(reserveGeneration, { group: "g", topic: "t" });
  const stored = [{ group: "g", generation }];
  assertEquals(deletedOffsets(state, stored), []);
  cluster.run(deleteGroup, { group: "g" });
  assertEquals(deletedOffsets(state, stored), [{ group: "g", below: generation + 1 }]);
  const later = cluster.run(reserveGeneration, { group: "g", topic: "t" });
  assertEquals(later, { generation: generation + 1, born: generation + 1 });
  assertEquals(deletedOffsets(state, stored), [{ group: "g", below: later.born }]);
  assertEquals(deletedOffsets(state, [{ group: "g", generation: later.generation }]), []);
});

Deno.test("a group expires by the log's timestamps, unless it has changed or has members", () => {
  const cluster = clusterOf(3, 1).withTopic("t");
  const { state } = cluster.machine;
  const { generation } = cluster.run(reserveGeneration, { group: "g", topic: "t" });
  const expire = (groups: { group: string; generation: number }[], retentionMs: number) =>
    cluster.run(expireGroups, { groups, retentionMs });
  expire([{ group: "g", generation }], 2);
  assert(state.groups.has("g"), "one millisecond is not two");
  expire([{ group: "g", generation: generation - 1 }], 1);
  assert(state.groups.has("g"), "it has changed since it was judged");
  const joined = cluster.run(joinGroup, member);
  expire([{ group: "g", generation: joined.generation }], 1);
  assert(state.groups.has("g"), "it has a member");
  const left = cluster.run(leaveGroup, member);
  expire([{ group: "g", generation: left.generation }, { group: "none", generation: 1 }], 1);
  assert(!state.groups.has("g"));
});

Deno.test("a group that was stored without a creation generation keeps its offsets", () => {
  const cluster = clusterOf(3, 1).withTopic("t");
  cluster.run(reserveGeneration, { group: "g", topic: "t" });
  const group = cluster.machine.state.groups.get("g")!;
  const old = cluster.restored();
  assertEquals(old.state.groups.get("g"), group);
  assertEquals(deletedOffsets(old.state, [{ group: "g", generation: group.generation }]), []);
});

Deno.test("a coordinator whose clock is years ahead deletes no groups, nor does the next one", async () => {
  const dayMs = 24 * 60 * minute;
  using managers = await retaining(7 * dayMs);
  const { clock } = managers;
  await managers.ask(reserveGenerationMethod, { requestId: "r", group: "g", topic: "t" });
  const groups = async () =>
    (await managers.ask(listGroupsMethod, { consistency: "linearizable" })).groups.length;
  const wallMs = () => clock.monotonicMs();
  managers.coordinatorPartitions!.failOver("g");
  clock.wallMs = () => wallMs() + 1_000 * dayMs;
  await managers.advance(minute);
  assertEquals(await groups(), 1);
  managers.logTimeAheadMs = 1_000 * dayMs;
  clock.wallMs = wallMs;
  managers.coordinatorPartitions!.failOver("g");
  await managers.advance(120 * minute);
  assertEquals(await groups(), 1);
});

Deno.test("the coordinator deletes a group when its last member left long enough ago", async () => {
  using managers = await retaining(minute);
  await managers.ask(joinGroupMethod, joinRequest("a"));
  await managers.ask(leaveGroupMethod, { group: "g", member: "a" });
  const left = { requestId: "r", group: "kept", topic: "t" };
  await managers.advance(50_000);
  await managers.ask(reserveGenerationMethod, left);
  const names = async () => {
    const { groups } = await managers.ask(listGroupsMethod, { consistency: "linearizable" });
    return groups.map(({ name }) => name);
  };
  assertEquals(await names(), ["g", "kept"]);
  await managers.advance(20_000);
  assertEquals(await names(), ["kept"]);
  await managers.ask(deleteGroupMethod, { requestId: "d", group: "kept" });
  const stored = [{ group: "kept", generation: 3 }, { group: "later", generation: 99 }];
  const { groups } = await managers.ask(deletedGroupsMethod, { groups: stored });
  assertEquals(groups, [{ group: "kept", below: 4 }]);
});
