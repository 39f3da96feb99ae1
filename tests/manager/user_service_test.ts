/**
 * These tests check how the managers enforce permissions, record operations in the audit log, and
 * resist abuse by users.
 */

import { assert, assertArrayIncludes, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import {
  addUserMethod,
  auditMethod,
  createTopicMethod,
  deleteGroupMethod,
  deleteTopicMethod,
  drainBrokerMethod,
  type Grant,
  grantMethod,
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
  listUsersMethod,
  type Method,
  recordAuditMethod,
  removeUserMethod,
  reserveGenerationMethod,
  setPasswordMethod,
  userDirectoryMethod,
  whoamiMethod,
} from "../../lib/protocol/mod.ts";
import {
  registerMethod,
  retireConsumerMethod,
  unregisterMethod,
} from "../../lib/protocol/registrations/manager_methods.ts";
import { changeManagersMethod } from "../../lib/manager/change_managers.ts";
import type { Principal } from "../../lib/consensus/net/handshake/credentials.ts";
import { limits } from "../../lib/base/limits.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { Access, principalName } from "../../lib/protocol/access/access.ts";
import { PermissionGate } from "../../lib/manager/gate.ts";
import { type Leadership, MAX_REQUESTS_PER_USER } from "../../lib/manager/leadership.ts";
import { UserService } from "../../lib/manager/user_service.ts";
import { initialise } from "../../lib/manager/metadata/brokers.ts";
import { encodeCommand } from "../../lib/manager/metadata/command.ts";
import { addUser } from "../../lib/manager/metadata/users.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { delegated } from "../../lib/protocol/access/delegation.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { joinRequest, unlimited, verifiersOf } from "./metadata/fixture.ts";
import { type Managers, managersWith, managersWithGroups, second } from "./manager_fixture.ts";
import { rejectsWith } from "../support/refusals.ts";
import type { Clock } from "../../lib/base/time/clock.ts";

const consistency = "linearizable";
const administers: Grant = { right: "admin", topics: "*" };
const producesLogs: Grant = { right: "produce", topics: "logs-*" };
const removal = { action: "remove", name: "m3", address: null, replaces: null } as const;
const producer = { requestId: "p", kind: "producer", topic: "logs-web", partition: null } as const;

/**
 * Returns managers with three brokers, the administrator root, and the user alice, who may produce
 * to logs-*.
 */
async function world(starting = managersWithGroups()): Promise<Managers> {
  const managers = await starting;
  managers.principal = { kind: "client" };
  await managers.createTopic("logs-web");
  const grants: Record<string, Grant> = { root: administers, alice: producesLogs };
  for (const [user, grant] of Object.entries(grants)) {
    const request = { requestId: `add-${user}`, user, verifiers: verifiersOf(1) };
    await managers.ask(addUserMethod, { ...request, grants: [grant] });
  }
  return managers;
}

async function refusal<Request, Reply>(
  managers: Managers,
  method: Method<Request, Reply>,
  request: Request,
  manager = "m2",
): Promise<string> {
  const error = await assertRejects(() => managers.ask(method, request, manager), TrilogError);
  return error.code;
}

function newTopic(name: string, requestId: string) {
  return { requestId, name, partitions: 1, settings: unlimited };
}

function newPassword(user: string, requestId: string, byte: number) {
  return { requestId, user, verifiers: verifiersOf(byte) };
}

/** Returns a user service for a manager whose replica is described by the `fake` leadership. */
function userService(
  clock: Clock,
  access: Access,
  fake: object,
  machine = new MetadataMachine(),
): UserService {
  const context = { machine, clock, access, logger: silentLogger, leadership: fake as Leadership };
  const gate = new PermissionGate({ ...context, maxPartitions: 1 });
  return new UserService({ ...context, gate, token: "", rpc: { handle: () => {} } });
}

Deno.test("any manager refuses a request that the user has no permission for, and records it", async () => {
  using managers = await world();
  const topic = newTopic("logs-new", "r1");
  const drain = { requestId: "r2", broker: "b1", draining: true };
  const reset = { requestId: "r3", group: "g", topic: "logs-web" };
  managers.principal = { kind: "user", name: "alice" };
  assertEquals([
    await refusal(managers, createTopicMethod, topic),
    await refusal(managers, drainBrokerMethod, drain),
    await refusal(managers, reserveGenerationMethod, reset),
    await refusal(managers, listUsersMethod, { consistency }),
    await refusal(managers, userDirectoryMethod, { knownVersion: 0, maxWaitMs: 0 }),
    await refusal(managers, removeUserMethod, { requestId: "r4", user: "root" }),
    await refusal(managers, setPasswordMethod, newPassword("root", "r5", 3)),
  ], Array(7).fill("not_authorized"));
  assertEquals((await managers.ask(registerMethod, producer)).id, 1);
  await managers.ask(setPasswordMethod, newPassword("alice", "r6", 2));
  managers.principal = { kind: "anonymous" };
  assertEquals(await refusal(managers, createTopicMethod, topic), "unauthorized");
  await managers.advance(2 * second);
  managers.principal = { kind: "user", name: "root" };
  const { entries } = await managers.ask(auditMethod, { consistency }, "m3");
  const actions = entries.map(({ who, act: action, outcome }) => `${who}: ${action}: ${outcome}`);
  assertEquals(actions.slice(0, 4), [
    "client: create topic logs-web, partitions: 1: done",
    "client: add user root: done",
    "client: add user alice: done",
    "alice: change password of user alice: done",
  ]);
  assertEquals(actions[4], "alice: manager.create_topic (admin logs-new): not_authorized");
  assertArrayIncludes(actions, ["anonymous: manager.create_topic (admin logs-new): unauthorized"]);
});

Deno.test("attack: a user without permissions changes the managers", async () => {
  using managers = await world();
  const request = { requestId: "r1", deadlineMs: second, ...removal };
  managers.principal = { kind: "user", name: "alice" };
  assertEquals(await refusal(managers, changeManagersMethod, request), "not_authorized");
  assertEquals(managers.changed, []);
  managers.principal = { kind: "user", name: "root" };
  for (const _ of ["first", "repeat"]) {
    assertEquals(await managers.ask(changeManagersMethod, request), "removed");
  }
  await managers.advance(2 * second);
  const { entries } = await managers.ask(auditMethod, { consistency });
  assertEquals(entries.slice(-2).map(({ who, act: action, outcome }) => [who, action, outcome]), [
    ["root", "remove manager m3", "done"],
    ["alice", "manager.change_managers (admin *)", "not_authorized"],
  ]);
});

Deno.test("attack: a manager that has not joined yet is open to every client", async () => {
  using cluster = await world();
  const access = new Access(false);
  const machine = new MetadataMachine();
  let hasJoined = false;
  const leadership = {
    node: { replica: null },
    barrier: () =>
      hasJoined ? Promise.resolve() : Promise.reject(new TrilogError("unavailable", "test")),
  };
  const users = userService(cluster.clock, access, leadership, machine);
  const isOpen = () => access.allows({ kind: "anonymous" }, "admin", "*");
  await cluster.advance(10 * second);
  assertEquals([access.ready, isOpen()], [false, false]);
  machine.restore(new MetadataMachine().snapshot());
  assertEquals(isOpen(), false, "what it has so far may be older than the first user");
  machine.restore(cluster.servers.get("m1")!.machine.snapshot());
  assertEquals([access.ready, isOpen()], [true, false]);
  users.stop();

  const open = new Access(false);
  const founding = userService(cluster.clock, open, leadership);
  await cluster.advance(second);
  hasJoined = true;
  await cluster.advance(second);
  assertEquals([open.ready, open.required], [true, false], "a new cluster has no users");
  founding.stop();
});

Deno.test("a manager without contact to a leader may lack newer users", () => {
  const access = new Access(true);
  let leader: string | null = "m1";
  const node = { replica: null, status: () => ({ leader }) };
  const users = userService(new VirtualClock(), access, { node });
  assertEquals(access.current, true);
  leader = null;
  assertEquals(access.current, false);
  users.stop();
});

Deno.test("attack: managers without a majority ignore the first user if it was their last command", async () => {
  using cluster = await managersWith(3);
  const verifiers = verifiersOf(1);
  const first = encodeCommand(addUser, { user: "root", verifiers, grants: [administers] });
  const isOpen = (...log: Uint8Array[]) => {
    const access = new Access(false);
    const replica = {
      appliedIndex: 5,
      store: { lastIndex: () => 5 + log.length },
      repair: {
        read: (from: number) => {
          if (log[from - 6].length === 0) throw new TrilogError("corrupt", "test");
          return [{ data: log[from - 6] }];
        },
      },
    };
    const barrier = () => Promise.reject(new TrilogError("unavailable", "test"));
    userService(cluster.clock, access, { node: { replica }, barrier }).stop();
    return access.allows({ kind: "anonymous" }, "admin", "*");
  };
  const other = encodeCommand(initialise, { clusterId: "c1" });
  assertEquals([isOpen(), isOpen(other), isOpen(other, first)], [true, true, false]);
  assertEquals(isOpen(other, new Uint8Array(0)), false, "a rotted entry may be anything");
});

Deno.test("attack: names of a mebibyte fill the audit log", async () => {
  using managers = await world();
  const topic = newTopic("\u{1f600}".repeat(500_000), "t");
  for (const [name, code] of [["alice", "not_authorized"], ["root", "invalid_topic"]]) {
    managers.principal = { kind: "user", name };
    assertEquals(await refusal(managers, createTopicMethod, topic), code);
    await managers.advance(2 * second);
  }
  const { entries } = await managers.ask(auditMethod, { consistency });
  const lengths = entries.slice(-2).map(({ act: action }) => action.length);
  assertEquals(lengths, [limits.auditCharacters, limits.auditCharacters]);
});

Deno.test("attack: a user without permissions fills the log of a manager", async () => {
  using managers = await world();
  const { clock } = managers;
  const { machine, manager: { leadership } } = managers.servers.get("m1")!;
  const lines: string[] = [];
  const logger = { ...silentLogger, warn: (line: string) => void lines.push(line) };
  const access = new Access(true);
  const gate = new PermissionGate({ machine, clock, logger, leadership, access, maxPartitions: 1 });
  const denial = { who: "alice", from: "test:1", act: "x", outcome: "not_authorized" };
  for (let at = 0; at < 1_000; at += 1) gate.recordDenial(denial);
  await managers.advance(2 * second);
  assertEquals(lines.length, 17, "the last one names how many there were");
});

Deno.test("a denial that the audit log cannot take is written to the log as an error", async () => {
  using managers = await world();
  const records: object[] = [];
  const logger = { ...silentLogger, error: (_: string, fields: object) => records.push(fields) };
  const leadership = { run: () => Promise.reject(new Error("no majority")) };
  const gate = new PermissionGate({ clock: managers.clock, logger, leadership });
  gate.recordDenial({ who: "alice", from: "test:1", act: "x", outcome: "not_authorized" });
  await managers.advance(2 * second);
  assertEquals(records.map(({ audit, who, act }) => [audit, who, act]), [[true, "alice", "x"]]);
  gate.recordDenial({ who: "bob", from: "test:1", act: "y", outcome: "not_authorized" });
  gate.stop();
  assertEquals(records.map(({ who }) => who), ["alice", "bob"]);
  await managers.advance(2 * second);
  assertEquals(records.length, 2);
});

Deno.test("attack: a user changes its password until the table of request ids is full", async () => {
  using managers = await world();
  const change = (at: number, user: string) => {
    managers.principal = { kind: "user", name: user };
    return managers.call(setPasswordMethod, newPassword(user, `${user}-${at}`, at % 200));
  };
  for (let at = 0; at < MAX_REQUESTS_PER_USER; at += 1) await change(at, "alice");
  await rejectsWith("overloaded", () => change(-1, "alice"));
  await change(0, "root");
  await managers.advance(limits.minRequestMemoryMs);
  await change(-1, "alice");
});

Deno.test("attack: an expensive password verifier keeps every server busy that checks it", async () => {
  using managers = await world();
  managers.principal = { kind: "user", name: "alice" };
  const { "sha-256": usual } = verifiersOf(2);
  const large = new Uint8Array(65);
  const others = [
    { iterations: 2 ** 31 - 1 },
    { iterations: 100_001 },
    { iterations: 4_095 },
    { salt: large },
    { storedKey: large },
    { serverKey: large },
  ];
  for (const other of others) {
    const verifiers = { "sha-256": usual, "sha-512": { ...usual, ...other } };
    const swapped = { "sha-256": verifiers["sha-512"], "sha-512": usual };
    for (const given of [verifiers, swapped]) {
      const request = { requestId: "r", user: "alice", verifiers: given };
      assertEquals(await refusal(managers, setPasswordMethod, request), "invalid_argument");
    }
  }
});

Deno.test("attack: a user without permission impersonates members of a group", async () => {
  using managers = await world();
  const victim = joinRequest("victim", { topics: ["logs-web"], instance: "place" });
  await managers.createTopic("other");
  const grant = { right: "consume", topics: "other" } as const;
  await managers.ask(grantMethod, { requestId: "g", user: "alice", grant, granted: true });
  await managers.ask(joinGroupMethod, victim);
  const beat = { group: "g", generation: 0, released: [], maxWaitMs: 0, instance: null };
  managers.principal = { kind: "user", name: "alice" };
  assertEquals([
    await refusal(managers, leaveGroupMethod, { group: "g", member: "victim" }),
    await refusal(managers, groupHeartbeatMethod, { ...beat, member: "victim" }, "m1"),
    await refusal(managers, joinGroupMethod, { ...victim, topics: ["other"] }, "m1"),
    await refusal(managers, joinGroupMethod, { ...victim, member: "m", topics: ["other"] }, "m1"),
  ], Array(4).fill("not_authorized"));
  managers.principal = { kind: "client" };
  const kept = await managers.ask(groupHeartbeatMethod, { ...beat, member: "victim" });
  assertEquals(kept.partitions.map(({ topic }) => topic), ["logs-web"]);
});

Deno.test("attack: a lagging manager checks permissions against its outdated state", async () => {
  using managers = await world();
  managers.lagging = "m2";
  const victim = joinRequest("victim", { topics: ["logs-web"] });
  const consumer = { kind: "consumer", topic: "logs-web", partition: null } as const;
  const reset = { group: "empty", topic: "logs-web" };
  await managers.ask(joinGroupMethod, victim);
  const refusesAlice = async <Request>(method: Method<Request, unknown>, request: Request) => {
    managers.principal = { kind: "user", name: "alice" };
    assertEquals(await refusal(managers, method, request), "not_authorized");
    managers.principal = { kind: "client" };
  };
  await refusesAlice(leaveGroupMethod, { group: "g", member: "victim" });
  await managers.ask(reserveGenerationMethod, { requestId: "g", ...reset });
  await refusesAlice(deleteGroupMethod, { requestId: "d", group: "empty" });
  const { id } = await managers.ask(registerMethod, { requestId: "c", ...consumer });
  await refusesAlice(retireConsumerMethod, { id });
  const { id: next } = await managers.ask(registerMethod, { requestId: "c2", ...consumer });
  await refusesAlice(unregisterMethod, { requestId: "f", kind: "consumer", id: next });
});

Deno.test("attack: a manager that was disconnected serves users that were removed meanwhile", async () => {
  using managers = await managersWithGroups();
  managers.lagging = "m2";
  let made = 0;
  const newId = () => ({ requestId: `r${made += 1}` });
  const adding = (user: string) => {
    return { ...newId(), user, verifiers: verifiersOf(1), grants: [administers] };
  };
  managers.principal = { kind: "client" };
  await managers.ask(addUserMethod, adding("root"));
  managers.principal = { kind: "anonymous" };
  assertEquals(await refusal(managers, addUserMethod, adding("mallory")), "unauthorized");
  const requests = [
    () => refusal(managers, addUserMethod, adding("mallory")),
    () => refusal(managers, changeManagersMethod, { ...newId(), deadlineMs: second, ...removal }),
    () => refusal(managers, reserveGenerationMethod, { ...newId(), group: "g", topic: "t" }),
    () => refusal(managers, listUsersMethod, { consistency }),
    () => refusal(managers, auditMethod, { consistency }),
  ];
  for (const request of requests) {
    managers.principal = { kind: "client" };
    await managers.ask(addUserMethod, adding("former"), "m2");
    await managers.ask(removeUserMethod, { ...newId(), user: "former" });
    managers.principal = { kind: "user", name: "former" };
    assertEquals(await request(), "not_authorized");
  }
});

Deno.test("a producer is registered for a topic that was just created, and a deletion can be retried", async () => {
  using managers = await world();
  managers.lagging = "m2";
  await managers.createTopic("logs-new");
  managers.principal = { kind: "user", name: "alice" };
  const { id } = await managers.ask(registerMethod, { ...producer, topic: "logs-new" }, "m2");
  const forgetting = { requestId: "f", kind: "producer", id } as const;
  for (const _ of ["first", "repeat"]) {
    assertEquals(await managers.ask(unregisterMethod, forgetting, "m2"), { topic: "logs-new" });
  }
  const again = { ...forgetting, requestId: "g" };
  assertEquals(await refusal(managers, unregisterMethod, again), "no_such_producer");
});

Deno.test("a request that a server forwards is checked and recorded under its client's name", async () => {
  using managers = await world();
  const ask = (name: string, principal: Principal) => {
    const request = newTopic(name, `${name}-of-${principalName(principal)}`);
    const passed = delegated(
      { request: (method, params) => managers.ask(method, params, "m2") },
      { principal, fingerprint: "" },
      "10.0.0.9:1234",
    );
    return passed.request(createTopicMethod, request, second).then(
      () => "done",
      ({ code }) => code,
    );
  };
  assertEquals(await ask("web", { kind: "user", name: "alice" }), "not_authorized");
  assertEquals(await ask("web", { kind: "user", name: "root" }), "done");
  assertEquals(await ask("app", { kind: "anonymous" }), "unauthorized");
  const byBroker = { who: "root", from: "10.0.0.9:1234", act: "delete messages of web/0" };
  for (const outcome of ["done", "not_authorized"]) {
    await managers.ask(recordAuditMethod, { requestId: outcome, ...byBroker, outcome }, "m2");
  }
  const { requests } = managers.servers.get("m2")!.machine.state;
  assert(!requests.has("done"), "acts of Kafka clients do not fill the memory of requests");
  await managers.advance(2 * second);
  const { entries } = await managers.ask(auditMethod, { consistency });
  const actions = entries.slice(-5).map((
    { who, from, act: action, outcome },
  ) => [who, from, action, outcome]);
  assertEquals(actions, [
    ["root", "10.0.0.9:1234", "create topic web, partitions: 1", "done"],
    ["root", "10.0.0.9:1234", "delete messages of web/0", "done"],
    ["alice", "10.0.0.9:1234", "manager.create_topic (admin web)", "not_authorized"],
    ["anonymous", "10.0.0.9:1234", "manager.create_topic (admin app)", "unauthorized"],
    ["root", "10.0.0.9:1234", "delete messages of web/0", "not_authorized"],
  ]);
});

Deno.test("attack: a producer that registers while its topic is deleted does not recreate it", async () => {
  // Without coordinators, the deletion enters the log at once.
  using managers = await world(managersWith(3));
  managers.replicationMs = 10;
  managers.principal = { kind: "client" };
  const deleted = managers.call(deleteTopicMethod, { requestId: "d", name: "logs-web" });
  managers.principal = { kind: "user", name: "alice" };
  assertEquals(await refusal(managers, registerMethod, producer), "no_such_topic");
  await deleted;
  assertEquals(managers.servers.get("m1")!.machine.state.topics.size, 0);
});

Deno.test("a waiting broker is notified of a change of users at once", async () => {
  using managers = await world();
  const first = await managers.ask(userDirectoryMethod, { knownVersion: 0, maxWaitMs: 0 });
  assertEquals(first.users?.map(({ name }) => name), ["alice", "root"]);
  const known = { knownVersion: first.version, maxWaitMs: 10 * second };
  const waiting = managers.call(userDirectoryMethod, known, "m2");
  await managers.advance(second);
  const startMs = managers.clock.monotonicMs();
  const revoked = { user: "alice", grant: producesLogs, granted: false };
  await managers.ask(grantMethod, { requestId: "g", ...revoked });
  const updates = await managers.clock.settle(waiting);
  assertEquals(updates.users?.[0].grants, []);
  assertEquals(managers.clock.monotonicMs() - startMs < second, true);
});

Deno.test("whoami returns the user, the permissions, and whether the cluster has users", async () => {
  using open = await managersWith(0);
  open.principal = { kind: "anonymous" };
  const anybody = { kind: "anonymous", user: null, grants: [], required: false } as const;
  assertEquals(await open.ask(whoamiMethod, { consistency }), anybody);
  using managers = await world();
  managers.principal = { kind: "user", name: "alice" };
  const alice = { kind: "user", user: "alice", grants: [producesLogs], required: true } as const;
  assertEquals(await managers.ask(whoamiMethod, { consistency }), alice);
});
