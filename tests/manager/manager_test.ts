/**
 * These tests check how the managers serve metadata, registrations and heartbeats, including during
 * changes of leader.
 */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { Heartbeats } from "../../lib/manager/metadata/heartbeats.ts";
import {
  alterTopicMethod,
  clusterStatusMethod,
  configureTopicMethod,
  COORDINATOR_TOPIC,
  createConfiguredTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
  heartbeatBrokerMethod,
  listGroupsMethod,
  metadataMethod,
  registerBrokerMethod,
} from "../../lib/protocol/mod.ts";
import { rejectsWith } from "../support/refusals.ts";
import { stubMethods } from "../support/surroundings.ts";
import { led, unlimited } from "./metadata/fixture.ts";
import {
  heartbeatRequest,
  Managers,
  managersWith,
  registration,
  second,
} from "./manager_fixture.ts";

/** The registration of broker b1 under a new identity. */
const wiped = registration("b1", "r-new");
const everything = { topics: null, consistency: "linearizable" } as const;

Deno.test("every manager answers metadata requests once the leader has initialised the cluster", async () => {
  using managers = new Managers();
  await rejectsWith("unavailable", () => managers.ask(metadataMethod, everything));
  await managers.advance(2 * second);
  for (const name of ["m1", "m2", "m3"]) {
    const metadata = await managers.ask(metadataMethod, everything, name);
    assertEquals(metadata.clusterId, "c1");
    assertEquals(
      metadata.managers.map(({ id, leader }) => [id, leader]),
      [["m1", true], ["m2", false], ["m3", false]],
      "an identity that is being replaced is not shown",
    );
  }
});

Deno.test("a slow cluster id is proposed once, and the first registrations wait for it", async () => {
  using managers = new Managers();
  managers.replicationMs = 200;
  const startMs = managers.clock.nowMs;
  const registered = ["b1", "b2", "b3"].map((id) =>
    managers.call(registerBrokerMethod, registration(id))
  );
  const responses = await managers.clock.settle(Promise.all(registered));
  assertEquals(responses.map(({ clusterId }) => clusterId), ["c1", "c1", "c1"]);
  assert(managers.clock.nowMs - startMs < second, "the registrations are woken");
  await managers.advance(second);
  assertEquals(managers.commands.filter((text) => text.includes("cluster.initialise")).length, 1);
});

Deno.test("any manager accepts a change, and a retried request has no further effect", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs", "m2");
  await managers.createTopic("logs", "m3");
  const { topics } = await managers.ask(metadataMethod, everything, "m1");
  assertEquals(topics.map(({ name, partitions }) => [name, partitions.length]), [["logs", 1]]);
  const again = { requestId: "another", name: "logs", partitions: 1, settings: unlimited };
  await rejectsWith("topic_exists", () => managers.ask(createTopicMethod, again));
});

Deno.test("without a quorum a linearizable read is refused and a stale read succeeds", async () => {
  using managers = await managersWith(3);
  managers.elect(null);
  await rejectsWith("unavailable", () => managers.ask(metadataMethod, everything, "m2"));
  const stale = { topics: null, consistency: "stale" } as const;
  assertEquals((await managers.ask(metadataMethod, stale, "m2")).brokers.length, 3);
});

Deno.test("followers redirect the requests that need the leader's in-memory state", async () => {
  using managers = await managersWith(3);
  const runs = [
    () => managers.ask(heartbeatBrokerMethod, heartbeatRequest("b1"), "m2"),
    () => managers.ask(clusterStatusMethod, { consistency: "linearizable" }, "m2"),
  ];
  for (const run of runs) assertEquals((await rejectsWith("not_leader", run)).leader, "m1:9001");
});

Deno.test("a leader that has not committed anything in its term is not trusted yet", async () => {
  using managers = await managersWith(3);
  managers.readReady = false;
  await rejectsWith("unavailable", () => managers.heartbeat("b1"));
});

Deno.test("a heartbeat returns assignments only if they are newer than the broker's", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs");
  const { intervalMs, assignments } = await managers.heartbeat("b1");
  assertEquals(intervalMs, second);
  assertEquals(assignments?.replicas.map(({ raftGroupId }) => raftGroupId), ["p/1/0"]);
  const known = { assignmentVersion: assignments!.version };
  assertEquals((await managers.heartbeat("b1", known)).assignments, null);
});

Deno.test("only a heartbeat response with assignments waits for a quorum", async () => {
  using managers = await managersWith(3);
  const known = { assignmentVersion: (await managers.heartbeat("b1")).assignments!.version };
  managers.quorum = false;
  assertEquals((await managers.heartbeat("b1", known)).assignments, null);
  await rejectsWith("unavailable", () => managers.heartbeat("b1"));
});

Deno.test("a waiting heartbeat is answered when assignments change, or else at its timeout", async () => {
  using managers = await managersWith(3);
  const first = await managers.heartbeat("b1");
  const held = { assignmentVersion: first.assignments!.version, maxWaitMs: 5 * second };
  const beforeMs = managers.clock.monotonicMs();
  const waiting = managers.call(heartbeatBrokerMethod, heartbeatRequest("b1", held));
  await managers.createTopic("logs");
  const response = await managers.clock.settle(waiting);
  assertEquals(response.assignments?.replicas.length, 1);
  assert(managers.clock.monotonicMs() - beforeMs < second);
  const next = { ...held, assignmentVersion: response.assignments!.version };
  assertEquals((await managers.heartbeat("b1", next)).assignments, null);
  const waitedMs = managers.clock.monotonicMs() - beforeMs;
  assert(waitedMs >= 5 * second && waitedMs < 7 * second, `${waitedMs}`);
});

Deno.test("a deposed leader answers no waiting heartbeat", async () => {
  using managers = await managersWith(3);
  const { assignments } = await managers.heartbeat("b1");
  const held = { assignmentVersion: assignments!.version, maxWaitMs: 9 * second };
  const waiting = managers.call(heartbeatBrokerMethod, heartbeatRequest("b1", held), "m1");
  managers.elect("m2");
  await rejectsWith("not_leader", () => managers.clock.settle(waiting));
});

Deno.test("a broker is declared dead after the timeout, and alive after its next heartbeat", async () => {
  using managers = await managersWith(3);
  for (let nowMs = 0; nowMs < 9 * second; nowMs += second) {
    await managers.heartbeat("b1");
    await managers.heartbeat("b2");
    await managers.advance(second);
  }
  assertEquals(await managers.aliveBrokers(), ["b1", "b2", "b3"]);
  await managers.heartbeat("b1");
  await managers.heartbeat("b2");
  await managers.advance(2 * second);
  assertEquals(await managers.aliveBrokers(), ["b1", "b2"]);
  managers.elect("m2");
  await managers.advance(second);
  assertEquals(await managers.aliveBrokers(), ["b1", "b2"], "a new leader knows it too");
  await managers.heartbeat("b3");
  await managers.advance(second + 10);
  assertEquals(await managers.aliveBrokers(), ["b1", "b2", "b3"]);
});

Deno.test("a new leader continues the stored count of missed heartbeats, after a grace period", async () => {
  using managers = await managersWith(3);
  await managers.advance(8 * second);
  managers.elect("m2");
  await managers.advance(4 * second);
  assertEquals(await managers.aliveBrokers(), ["b1", "b2", "b3"]);
  await managers.advance(3 * second);
  assertEquals(await managers.aliveBrokers(), []);
});

Deno.test("a re-elected leader has discarded the heartbeats of its earlier leadership", async () => {
  using managers = await managersWith(1);
  managers.elect("m2");
  await managers.advance(second);
  managers.elect("m1");
  await managers.advance(second);
  const { brokers } = await managers.status();
  assertEquals(brokers.map(({ lastHeartbeatMs }) => lastHeartbeatMs), [null]);
});

Deno.test("a leader that lost its quorum sends no assignments, because they may be out of date", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs");
  managers.quorum = false;
  await rejectsWith("unavailable", () => managers.heartbeat("b1"));
});

Deno.test("a broker of another cluster is refused", async () => {
  using managers = await managersWith(0);
  const foreign = { ...wiped, replicaId: "r", address: "b1:1", clusterId: "c2" };
  await rejectsWith("wrong_cluster", () => managers.ask(registerBrokerMethod, foreign));
});

Deno.test("a name passes to a new identity only when the old one has stopped sending heartbeats", async () => {
  using managers = await managersWith(3);
  await rejectsWith("unavailable", () => managers.ask(registerBrokerMethod, wiped));
  await managers.advance(2 * second);
  await managers.ask(registerBrokerMethod, wiped);
  await rejectsWith("superseded", () => managers.heartbeat("b1"));
  await rejectsWith("no_such_broker", () => managers.heartbeat("b9"));
});

Deno.test("a name does not pass to a new identity once another leader may receive the old one's heartbeats", async () => {
  using managers = await managersWith(3);
  await managers.advance(2 * second);
  managers.replicationMs = second;
  const registering = managers.call(registerBrokerMethod, wiped);
  managers.elect("m2");
  await managers.clock.settle(registering);
  managers.replicationMs = 0;
  await managers.heartbeat("b1");
  await rejectsWith("no_such_broker", () => managers.heartbeat("b1", { replicaId: "r-new" }));
});

Deno.test("a new identity at another address waits for the takeover timeout, even if the old one is dead", async () => {
  using managers = await managersWith(3);
  const elsewhere = { ...wiped, address: "h:9" };
  await managers.advance(15 * second);
  const register = () => managers.ask(registerBrokerMethod, elsewhere);
  await rejectsWith("unavailable", register, "replaced after 60 s without heartbeats");
  await managers.heartbeat("b1");
  await managers.advance(59 * second);
  await rejectsWith("unavailable", register);
  await managers.advance(2 * second);
  await register();
});

Deno.test("a new identity waits until another broker at its address is declared dead", async () => {
  using managers = await managersWith(3);
  const atAddressOfB3 = (id, replicaId?) => () =>
    managers.ask(registerBrokerMethod, { ...registration(id, replicaId), address: "b3:9101" });
  const [renamed, named] = [atAddressOfB3("b4"), atAddressOfB3("b3", "r-new")];
  await rejectsWith("unavailable", renamed, "broker b3 has the address b3:9101");
  await managers.advance(15 * second);
  await renamed();
  await rejectsWith("unavailable", named, "broker b4 has the address b3:9101");
  await managers.advance(15 * second);
  await named();
  // Servers that have exchanged their addresses do not wait for each other.
  await atAddressOfB3("b1")();
});

Deno.test("a reported leader is in every manager's metadata, and sizes in the leader's status", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs");
  await managers.heartbeat("b2", {
    led: [led({ term: 2, endOffset: 42, sizeBytes: 4096 })],
    hosted: [{ raftGroupId: "p/1/0", epoch: 1, quarantined: false, repairing: true }],
  });
  await managers.advance(10);
  const { topics } = await managers.ask(metadataMethod, everything, "m3");
  assertEquals(topics[0].partitions[0].leader, "r-b2");
  const { partitions, brokers, managers: servers } = await managers.status();
  assertEquals([partitions[0].endOffset, partitions[0].sizeBytes], [42, 4096]);
  assertEquals(partitions[0].repairing, ["r-b2"]);
  assertEquals(brokers.map(({ id, led }) => [id, led]), [["b1", 0], ["b2", 1], ["b3", 0]]);
  assertEquals(servers.map(({ role }) => role), ["leader", "follower", "follower"]);
  const stale = await managers.ask(clusterStatusMethod, { consistency: "stale" }, "m3");
  assertEquals(stale.brokers.map(({ lastHeartbeatMs }) => lastHeartbeatMs), [null, null, null]);
  managers.elect("m2");
  await managers.advance(second);
  managers.elect("m1");
  assertEquals((await managers.status()).partitions[0].sizeBytes, 0, "old news");
});

Deno.test("a deleted topic's replicas get tombstones, which are removed once the replicas are deleted", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs");
  const tombstones = [{ raftGroupId: "p/1/0", epoch: 1 }];
  const hosted = tombstones.map((where) => ({ ...where, quarantined: false, repairing: false }));
  for (const id of ["b1", "b2", "b3"]) await managers.heartbeat(id, { hosted });
  await managers.ask(deleteTopicMethod, { requestId: "d", name: "logs" }, "m2");
  assertEquals((await managers.status()).tombstones, 3);
  for (const id of ["b1", "b2", "b3"]) {
    const { assignments } = await managers.heartbeat(id, { hosted });
    assertEquals(assignments?.tombstones, tombstones);
    await managers.heartbeat(id, { assignmentVersion: assignments!.version });
    await managers.advance(10);
  }
  assertEquals((await managers.status()).tombstones, 0);
});

Deno.test("attack 10: partitions beyond the cluster's limit are refused, and a broker gets only the changes", async () => {
  using managers = await managersWith(3);
  const size = limits.topicPartitions;
  const topics = Math.floor(limits.defaultPartitions / size);
  for (let at = 1; at <= topics; at += 1) await managers.createTopic(`t${at}`, undefined, size);
  const topic = { requestId: "more", name: "more", partitions: size, settings: unlimited };
  await rejectsWith("too_many_partitions", () => managers.ask(createTopicMethod, topic));
  await managers.createTopic("small", "m2", 1);
  const alter = { requestId: "a", name: "small", retentionBytes: null, retentionMs: null };
  const grow = () => managers.ask(alterTopicMethod, { ...alter, partitions: size }, "m3");
  await rejectsWith("too_many_partitions", grow);
  const { assignments } = await managers.heartbeat("b1");
  const known = { assignmentVersion: assignments!.version, maxWaitMs: 30 * second };
  const latest = { ...known, acceptsChanges: true };
  const changes = managers.call(heartbeatBrokerMethod, heartbeatRequest("b1", latest));
  for (const name of ["first", "second"]) await managers.createTopic(name);
  assertEquals((await managers.clock.settle(changes)).assignments!.changedTopics, [
    "small",
    "first",
  ]);
});

Deno.test("the request that used the last partitions can be retried like any other", async () => {
  using managers = await managersWith(3);
  let left: number = limits.defaultPartitions;
  for (let at = 1; left > 0; at += 1) {
    const size = Math.min(left, limits.topicPartitions);
    await managers.createTopic(`t${at}`, undefined, size);
    left -= size;
    if (left === 0) await managers.createTopic(`t${at}`, "m2", size);
  }
});

Deno.test("in a large cluster one scan covers the heartbeats of many brokers", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("logs", "m1", 1_000);
  await managers.advance(second);
  const { pending } = Heartbeats.prototype;
  let searches = 0;
  using _ = stubMethods(Heartbeats.prototype, {
    pending(...given) {
      searches += 1;
      return pending.apply(this, given);
    },
  });
  for (let beats = 0; beats < 100; beats += 1) {
    void managers.call(heartbeatBrokerMethod, heartbeatRequest("b1"));
  }
  await managers.advance(100);
  assert(searches >= 1 && searches <= 10, `${searches} searches`);
});

Deno.test("attack: a client sends hundreds of concurrent requests for all metadata", async () => {
  using managers = await managersWith(3);
  await managers.createTopic("t", undefined, 100);
  await managers.createTopic("small");
  managers.principal = { kind: "anonymous" };
  const { clock } = managers;
  /** Returns how many responses were built in one event-loop turn. */
  const responsesPerTurn = async (ask: () => Promise<unknown>) => {
    let turn = 0;
    const turns: number[] = [];
    const next = () => clock.nextTurn(() => (turn += 1, turns.length < 100 && next()));
    next();
    const responses = Array.from({ length: 100 }, () => ask().then(() => turns.push(turn)));
    await clock.settle(Promise.all(responses));
    return Math.max(...Map.groupBy(turns, (at) => at).values().map(({ length }) => length));
  };
  const { consistency } = everything;
  assertEquals(await responsesPerTurn(() => managers.call(metadataMethod, everything)), 1);
  assertEquals(
    await responsesPerTurn(() => managers.call(clusterStatusMethod, { consistency })),
    1,
  );
  assertEquals(await responsesPerTurn(() => managers.call(listGroupsMethod, { consistency })), 1);
  const few = { topics: ["small"], consistency } as const;
  assertEquals(await responsesPerTurn(() => managers.call(metadataMethod, few)), 100);
});

Deno.test("a leader that missed a broker's earlier heartbeats requests a full heartbeat at once", async () => {
  using managers = await managersWith(1);
  const updates = (after: number) => ({ number: after + 1, after, gone: [], noLongerLed: [] });
  const held = { assignmentVersion: 100, maxWaitMs: 10 * second };
  assertEquals((await managers.heartbeat("b1", { ...held, updates: updates(7) })).resend, true);
  assertEquals((await managers.heartbeat("b1", { updates: updates(0) })).resend, false);
  assertEquals((await managers.heartbeat("b1", { updates: updates(1) })).resend, false);
});

Deno.test("topic requests cannot create, alter or delete the internal topic", async () => {
  using managers = await managersWith(3);
  const kept = { retentionBytes: 1_000_000, retentionMs: null };
  const named = { requestId: "r", name: COORDINATOR_TOPIC };
  const request = { ...named, ...kept, partitions: 1, settings: unlimited, options: [] };
  const making = [createTopicMethod, createConfiguredTopicMethod];
  for (const method of [...making, alterTopicMethod, configureTopicMethod, deleteTopicMethod]) {
    const ask = () => managers.ask(method as typeof deleteTopicMethod, request);
    await rejectsWith("invalid_topic", ask, "it is an internal topic");
  }
});
