/**
 * These tests check that coordinator partitions import consumer groups from the managers and then
 * coordinate their members.
 */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { decodeCommandResult, encodeCommand } from "../../../lib/manager/metadata/command.ts";
import type { GroupCommand } from "../../../lib/manager/metadata/groups/group_state.ts";
import {
  joinGroup,
  leaveGroup,
} from "../../../lib/manager/metadata/migrations/single_member_commands.ts";
import {
  addUserMethod,
  createCoordinatorTopicMethod,
  deleteGroupMethod,
  describeGroupMethod,
  type GroupAssignment,
  groupHeartbeatMethod,
  groupsImportedMethod,
  joinGroupMethod,
  listGroupsMethod,
  reserveGenerationMethod,
} from "../../../lib/protocol/mod.ts";
import { KafkaMembers } from "../../manager/kafka_group_fixture.ts";
import { Managers, second } from "../../manager/manager_fixture.ts";
import { joining, joinRequest, verifiersOf } from "../../manager/metadata/fixture.ts";
import { CoordinatorLog } from "./coordinator_log.ts";

const nativeJoin = (member: string) => joinRequest(member, { group: "own" });
const consistency = "linearizable";

/** Returns a cluster with three brokers and a topic `t`, and without coordinator partitions. */
async function beforeImport(): Promise<Managers> {
  return (await KafkaMembers.start(new Managers(undefined, undefined, 60 * second, true))).managers;
}

/** Returns the same, but its managers store the groups that `use` has made, as at feature level 1. */
async function withStoredGroups<Made>(use: (managers: Managers) => Promise<Made>) {
  using original = await beforeImport();
  const made = await use(original);
  const managers = await beforeImport();
  const partitions = [...original.coordinatorPartitions!.coordinatorPartitions.values()];
  for (const { machine: { state } } of managers.servers.values()) {
    for (const { machine: { members } } of partitions) {
      for (const [name, group] of members.groups) state.groups.set(name, group);
      for (const [name, group] of members.kafkaGroups) state.kafkaGroups.set(name, group);
    }
    const generations = [...state.groups.values()].map(({ generation }) => generation);
    state.counters.set("generation", Math.max(...generations) + 1);
  }
  return { managers, made };
}

/** Sends a heartbeat without releases for a native member, and returns its assignment. */
function heartbeat(managers: Managers, member: string): Promise<GroupAssignment> {
  const request = { group: "own", member, generation: 0, released: [], instance: null };
  const asked = new KafkaMembers(managers).ask(groupHeartbeatMethod, { ...request, maxWaitMs: 0 });
  return managers.clock.settle(asked);
}

Deno.test("live members survive the import, whenever the coordinator dies during it", async () => {
  for (let capacity = 0; capacity < 5; capacity += 1) {
    const stored = await withStoredGroups(async (managers) => {
      const member = new KafkaMembers(managers).member("k");
      const assigned = await managers.clock.settle(member.joinAndSync());
      await managers.ask(joinGroupMethod, nativeJoin("a"));
      const reserved = { requestId: "r", group: "empty", topic: "t" };
      const { generation } = await managers.ask(reserveGenerationMethod, reserved);
      return { member, assigned, generation, before: await heartbeat(managers, "a") };
    });
    using managers = stored.managers;
    const { member, assigned, generation, before } = stored.made;
    const kafka = new KafkaMembers(managers).member("k", {
      generation: member.generation,
      isNew: false,
    });
    const listed = await managers.ask(listGroupsMethod, { consistency });
    assertEquals(listed.groups.map(({ name }) => name), ["empty", "g", "own"]);

    for (const group of ["own", "g", "empty"]) {
      managers.coordinatorPartitions!.of(coordinatorPartitionOf(group)).remainingEntries = capacity;
    }
    const dying = managers.advance(second).then(() => {
      for (const group of ["own", "g", "empty"]) {
        managers.coordinatorPartitions!.elect(coordinatorPartitionOf(group));
      }
    });
    const [after] = await Promise.all([heartbeat(managers, "a"), dying]);
    assertEquals(after, before, `after ${capacity} entries`);
    assertEquals(await managers.clock.settle(kafka.heartbeat()), "none");
    const synced = await managers.clock.settle(kafka.sync());
    assertEquals(synced, { refusal: "none", pending: false, assignment: assigned });
    assertEquals(await managers.ask(listGroupsMethod, { consistency }), listed);
    const { group } = await managers.ask(describeGroupMethod, { group: "empty" });
    assertEquals(group.generation, generation);
    const joined = await managers.ask(joinGroupMethod, nativeJoin("b"));
    assert(joined.generation > generation, "generations never fall");
    await managers.advance(2 * second);
    const { state } = managers.servers.get("m1")!.machine;
    assertEquals([state.groups.size, state.kafkaGroups.size], [0, 0], "managers forget them");
    assertEquals((await managers.ask(listGroupsMethod, { consistency })).groups.length, 3);
  }
});

Deno.test("an administrative operation at a coordinator is recorded once in the managers' audit log", async () => {
  using managers = await beforeImport();
  await managers.ask(createCoordinatorTopicMethod, { topics: ["t"] });
  const root = {
    user: "root",
    verifiers: verifiersOf(1),
    grants: [{ right: "admin", topics: "*" }],
  };
  await managers.ask(addUserMethod, { requestId: "u", ...root });
  managers.principal = { kind: "user", name: "root" };
  await managers.ask(reserveGenerationMethod, { requestId: "r", group: "g", topic: "t" });
  const removal = { requestId: "d", group: "g" };
  for (const _ of [1, 2]) await managers.ask(deleteGroupMethod, removal);
  const { audit } = managers.servers.get("m1")!.machine.state;
  assertEquals(audit.map(({ who, act: action, outcome }) => `${who}: ${action}: ${outcome}`), [
    "root: reset group g in topic t: started",
    "root: delete group g: done",
  ]);
});

Deno.test("a coordinator expels members without heartbeats, but not while the managers are unreachable", async () => {
  using managers = await beforeImport();
  await managers.advance(second);
  await managers.ask(joinGroupMethod, nativeJoin("a"));
  const { machine } = managers.coordinatorPartitions!.of(coordinatorPartitionOf("own"));
  const present = () => machine.members.memberCount("own");
  const { call } = managers;
  managers.call = () => Promise.reject(new TrilogError("unavailable", "Cannot ask: test"));
  await managers.advance(60 * second);
  assertEquals(present(), 1, "it may live, and clients of earlier releases ask managers");
  managers.call = call;
  await managers.advance(8 * second);
  assertEquals(present(), 1);
  await managers.advance(4 * second);
  assertEquals(present(), 0);
  await assertRejects(() => heartbeat(managers, "a"), TrilogError, "not a member");
  await managers.advance(5 * 60 * second);
  assertEquals(machine.members.groups.size, 0, "a group without members ends");
});

Deno.test("a coordinator assigns the partitions that exist according to the latest metadata", () => {
  const coordinatorPartition = new CoordinatorLog();
  const { machine } = coordinatorPartition;
  const change = <Fields, Reply>(command: GroupCommand<Fields, Reply>, fields: Fields) =>
    decodeCommandResult(
      command,
      coordinatorPartition.apply({ kind: "members", command: encodeCommand(command, fields) }),
    );
  const learn = (version: number, ...partitions: string[]) =>
    coordinatorPartition.apply({ kind: "topics", version, topics: [{ name: "t", partitions }] });
  learn(5, "p/1/0", "p/1/1");
  learn(4, "p/1/0");
  const member = joining("a");
  assertEquals(
    coordinatorPartition.apply({ kind: "members", command: encodeCommand(joinGroup, member) }, 9),
    false,
  );
  const { generation } = change(joinGroup, member);
  const { members } = machine;
  const owned = () => members.groups.get("g")!.partitions.map(({ raftGroupId }) => raftGroupId);
  assertEquals(owned(), ["p/1/0", "p/1/1"]);

  const claim = { group: "g", member: "a", generation };
  assert(members.isOwner("p/1/0", claim));
  for (const former of [{ ...claim, generation: 0 }, { ...claim, member: "b" }]) {
    assertThrows(() => members.isOwner("p/1/0", former), TrilogError, "has the partition");
  }
  assertEquals(machine.finishedOffset("p/1/0"), 0, "it has not finished anything yet");
  const copy = new GroupMachine();
  copy.restore(machine.snapshot());
  assertEquals(copy.snapshot(), machine.snapshot());
  assertEquals(copy.checksum(), machine.checksum());
  coordinatorPartition.apply({ kind: "leap", epoch: 2 });
  const left = change(leaveGroup, member);
  assert(left.generation > generation + 100_000, "an older copy may not know the last ones");
  assert(!members.isOwner("p/1/0", claim), "it is nobody's");
});

Deno.test("a coordinator expels a dead member that it has imported from the managers", async () => {
  using managers = await beforeImport();
  for (const member of ["dead", "living"]) await managers.ask(joinGroupMethod, nativeJoin(member));
  const { machine } = managers.coordinatorPartitions!.of(coordinatorPartitionOf("own"));
  for (let at = 0; at < 40; at += 1) {
    await heartbeat(managers, "living");
    await managers.advance(second);
  }
  assertEquals(machine.members.memberCount("own"), 1);
});

Deno.test("a coordinator retries its confirmation of the import until the managers receive it", async () => {
  const reset = { requestId: "r", group: "g", topic: "t" };
  const stored = await withStoredGroups((managers) => managers.ask(reserveGenerationMethod, reset));
  using managers = stored.managers;
  const call = managers.call.bind(managers);
  managers.call = (method, ...rest) =>
    method.name === groupsImportedMethod.name
      ? Promise.reject(new TrilogError("unavailable", "Cannot ask: test"))
      : call(method, ...rest);
  await managers.ask(createCoordinatorTopicMethod, { topics: ["t"] });
  await managers.ask(describeGroupMethod, { group: "g" });
  await managers.advance(5 * second);
  const { state } = managers.servers.get("m1")!.machine;
  const { members } = managers.coordinatorPartitions!.of(coordinatorPartitionOf("g")).machine;
  assertEquals([state.groups.size, members.groups.size], [1, 1]);
  managers.call = call;
  await managers.advance(2 * second);
  assertEquals([state.groups.size, members.groups.size], [0, 1]);
});

Deno.test("a new coordinator gives its members a full session timeout", async () => {
  using managers = await beforeImport();
  await managers.advance(second);
  await managers.ask(joinGroupMethod, nativeJoin("a"));
  const present = () =>
    managers.coordinatorPartitions!.of(coordinatorPartitionOf("own")).machine.members.memberCount(
      "own",
    );
  await managers.advance(8 * second);
  managers.coordinatorPartitions!.elect(coordinatorPartitionOf("own"));
  await managers.advance(8 * second);
  assertEquals(present(), 1);
  await managers.advance(5 * second);
  assertEquals(present(), 0);
});
