/** Members of consumer groups: homes take them over from the managers, and coordinate them. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { homeOf } from "../../../lib/queue/client/homes.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";
import { decodeAnswer, encodeCommand } from "../../../lib/queue/metadata/command.ts";
import type { GroupCommand } from "../../../lib/queue/metadata/group_state.ts";
import { joinGroup, leaveGroup } from "../../../lib/queue/metadata/groups.ts";
import {
  deleteGroupMethod,
  describeGroupMethod,
  type GroupAssignment,
  groupHeartbeatMethod,
  joinGroupMethod,
  listGroupsMethod,
  openHomesMethod,
  reserveGenerationMethod,
  takenGroupsMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { KafkaMembers } from "../manager/kafka_group_fixture.ts";
import { Managers, second } from "../manager/manager_fixture.ts";
import { joining, joinRequest } from "../metadata/fixture.ts";
import { HomeLog } from "./home_log.ts";

const own = (member: string) => joinRequest(member, { group: "own" });
const consistency = "linearizable";

/** Three brokers and a topic `t` at the first level, with homes that are yet to take over. */
async function beforeHomes(): Promise<Managers> {
  return (await KafkaMembers.start(new Managers(undefined, undefined, 60 * second, true))).managers;
}

/** What a member of trilog's own has: it has nothing new to tell, and nothing to release. */
function beat(managers: Managers, member: string): Promise<GroupAssignment> {
  const request = { group: "own", member, generation: 0, released: [], instance: null };
  const asked = new KafkaMembers(managers).ask(groupHeartbeatMethod, { ...request, maxWaitMs: 0 });
  return managers.clock.settle(asked);
}

Deno.test("live members go on when homes take over, whenever a home's leader dies meanwhile", async () => {
  for (let room = 0; room < 5; room += 1) {
    using managers = await beforeHomes();
    const kafka = new KafkaMembers(managers).member("k");
    const assigned = await managers.clock.settle(kafka.takePart());
    await managers.ask(joinGroupMethod, own("a"));
    const reserved = { requestId: "r", group: "empty", topic: "t" };
    const { generation } = await managers.ask(reserveGenerationMethod, reserved);
    const before = await beat(managers, "a");
    const listed = await managers.ask(listGroupsMethod, { consistency });
    assertEquals(listed.groups.map(({ name }) => name), ["empty", "g", "own"]);

    managers.level = 2;
    for (const group of ["own", "g", "empty"]) managers.homes!.of(homeOf(group)).room = room;
    const dying = managers.pass(second).then(() => {
      for (const group of ["own", "g", "empty"]) managers.homes!.elect(homeOf(group));
    });
    const [after] = await Promise.all([beat(managers, "a"), dying]);
    assertEquals(after, before, `after ${room} entries`);
    assertEquals(await managers.clock.settle(kafka.heartbeat()), "none");
    const synced = await managers.clock.settle(kafka.sync());
    assertEquals(synced, { refusal: "none", pending: false, assignment: assigned });
    assertEquals(await managers.ask(listGroupsMethod, { consistency }), listed);
    const { group } = await managers.ask(describeGroupMethod, { group: "empty" });
    assertEquals(group.generation, generation);
    const joined = await managers.ask(joinGroupMethod, own("b"));
    assert(joined.generation > generation, "generations never fall");
    await managers.pass(2 * second);
    const { state } = managers.servers.get("m1")!.machine;
    assertEquals([state.groups.size, state.kafkaGroups.size], [0, 0], "managers forget them");
    assertEquals((await managers.ask(listGroupsMethod, { consistency })).groups.length, 3);
  }
});

Deno.test("a heartbeat that a manager holds back while a home takes over costs no membership", async () => {
  using managers = await beforeHomes();
  await managers.ask(joinGroupMethod, own("a"));
  const before = await beat(managers, "a");
  const { generation } = before;
  const request = { group: "own", member: "a", generation, released: [], instance: null };
  const held = managers.call(groupHeartbeatMethod, { ...request, maxWaitMs: 8 * second });
  const refusal = assertRejects(() => held, TrilogError);
  await managers.pass(second);
  managers.level = 2;
  await managers.ask(openHomesMethod, { topics: ["t"] });
  await managers.ask(listGroupsMethod, { consistency });
  const { code, retryable } = await managers.clock.settle(refusal);
  assertEquals(managers.state.groups.size, 0, "managers have forgotten the group");
  assertEquals([code, retryable], ["unavailable", true]);
  assertEquals(await beat(managers, "a"), before);
});

Deno.test("a request that crosses the level's rise is carried out once", async () => {
  using managers = await beforeHomes();
  const reset = { requestId: "r", group: "g", topic: "t" };
  await managers.ask(reserveGenerationMethod, reset);
  const removal = { requestId: "d", group: "g" };
  const answer = await managers.ask(deleteGroupMethod, removal);
  managers.level = 2;
  await managers.pass(second);
  assertEquals(await managers.ask(deleteGroupMethod, removal), answer, "its answer was lost");
  // The command is in the log behind the level's entry.
  managers.level = 1;
  managers.replicationMs = 50;
  const late = managers.call(joinGroupMethod, own("a"));
  await managers.pass(20);
  managers.level = 2;
  const refused = await assertRejects(() => managers.clock.settle(late), TrilogError);
  assert(refused.retryable);
  await managers.clock.settle(new KafkaMembers(managers).ask(joinGroupMethod, own("a")));
  assertEquals((await beat(managers, "a")).partitions.length, 6);
});

Deno.test("an administrative act at a home is noted once in the managers' audit log", async () => {
  using managers = await beforeHomes();
  managers.level = 2;
  await managers.ask(openHomesMethod, { topics: ["t"] });
  managers.principal = { kind: "user", name: "root" };
  await managers.ask(reserveGenerationMethod, { requestId: "r", group: "g", topic: "t" });
  const removal = { requestId: "d", group: "g" };
  for (const _ of [1, 2]) await managers.ask(deleteGroupMethod, removal);
  const { audit } = managers.servers.get("m1")!.machine.state;
  assertEquals(audit.map(({ who, act, outcome }) => `${who}: ${act}: ${outcome}`), [
    "root: reset group g in topic t: done",
    "root: delete group g: done",
  ]);
});

Deno.test("a home expels who is silent, but nobody while the managers are away", async () => {
  using managers = await beforeHomes();
  managers.level = 2;
  await managers.pass(second);
  await managers.ask(joinGroupMethod, own("a"));
  const { machine } = managers.homes!.of(homeOf("own"));
  const present = () => machine.members.memberCount("own");
  const { call } = managers;
  managers.call = () => Promise.reject(new TrilogError("unavailable", "Cannot ask: test"));
  await managers.pass(60 * second);
  assertEquals(present(), 1, "it may live, and clients of earlier releases ask managers");
  managers.call = call;
  await managers.pass(8 * second);
  assertEquals(present(), 1);
  await managers.pass(4 * second);
  assertEquals(present(), 0);
  await assertRejects(() => beat(managers, "a"), TrilogError, "no member");
  await managers.pass(5 * 60 * second);
  assertEquals(machine.members.groups.size, 0, "a group without members ends");
});

Deno.test("a home divides what partitions there are, as the newest metadata say", () => {
  const home = new HomeLog();
  const { machine } = home;
  const change = <Fields, Answer>(command: GroupCommand<Fields, Answer>, fields: Fields) =>
    decodeAnswer(command, home.apply({ kind: "members", command: encodeCommand(command, fields) }));
  const learn = (version: number, ...partitions: string[]) =>
    home.apply({ kind: "topics", version, topics: [{ name: "t", partitions }] });
  learn(5, "p/1/0", "p/1/1");
  learn(4, "p/1/0");
  const member = joining("a");
  assertEquals(
    home.apply({ kind: "members", command: encodeCommand(joinGroup, member) }, 9),
    false,
  );
  const { generation } = change(joinGroup, member);
  const { members } = machine;
  const owned = () => members.groups.get("g")!.partitions.map(({ groupId }) => groupId);
  assertEquals(owned(), ["p/1/0", "p/1/1"]);

  const claim = { group: "g", member: "a", generation };
  assert(members.isOwner("p/1/0", claim));
  for (const former of [{ ...claim, generation: 0 }, { ...claim, member: "b" }]) {
    assertThrows(() => members.isOwner("p/1/0", former), TrilogError, "has the partition");
  }
  assertEquals(machine.finishedIn("p/1/0"), 0, "it has not finished anything yet");
  const copy = new GroupMachine();
  copy.restore(machine.snapshot());
  assertEquals(copy.snapshot(), machine.snapshot());
  assertEquals(copy.checksum(), machine.checksum());
  home.apply({ kind: "leap", epoch: 2 });
  const left = change(leaveGroup, member);
  assert(left.generation > generation + 100_000, "an older copy may not know the last ones");
  assert(!members.isOwner("p/1/0", claim), "it is nobody's");
});

Deno.test("a home expels a dead member that it has taken over from the managers", async () => {
  using managers = await beforeHomes();
  for (const member of ["dead", "living"]) await managers.ask(joinGroupMethod, own(member));
  managers.level = 2;
  const { machine } = managers.homes!.of(homeOf("own"));
  for (let at = 0; at < 40; at += 1) {
    await beat(managers, "living");
    await managers.pass(second);
  }
  assertEquals(machine.members.memberCount("own"), 1);
});

Deno.test("managers that do not hear that a home has all are told again", async () => {
  using managers = await beforeHomes();
  await managers.ask(reserveGenerationMethod, { requestId: "r", group: "g", topic: "t" });
  const call = managers.call.bind(managers);
  managers.call = (method, ...rest) =>
    method.name === takenGroupsMethod.name
      ? Promise.reject(new TrilogError("unavailable", "Cannot ask: test"))
      : call(method, ...rest);
  managers.level = 2;
  await managers.ask(openHomesMethod, { topics: ["t"] });
  await managers.ask(describeGroupMethod, { group: "g" });
  await managers.pass(5 * second);
  const { state } = managers.servers.get("m1")!.machine;
  const { members } = managers.homes!.of(homeOf("g")).machine;
  assertEquals([state.groups.size, members.groups.size], [1, 1]);
  managers.call = call;
  await managers.pass(2 * second);
  assertEquals([state.groups.size, members.groups.size], [0, 1]);
});

Deno.test("a new leader of a home gives its members a whole session", async () => {
  using managers = await beforeHomes();
  managers.level = 2;
  await managers.pass(second);
  await managers.ask(joinGroupMethod, own("a"));
  const present = () => managers.homes!.of(homeOf("own")).machine.members.memberCount("own");
  await managers.pass(8 * second);
  managers.homes!.elect(homeOf("own"));
  await managers.pass(8 * second);
  assertEquals(present(), 1);
  await managers.pass(5 * second);
  assertEquals(present(), 0);
});
