/**
 * These tests check draining and removing brokers, the unclean recovery of partitions, and the
 * versions that recovered managers skip.
 */

import { assertEquals, assertNotEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { SALVAGE_LEVEL } from "../../lib/base/stored_levels.ts";
import { countHeldReplicas, drain, removeBroker } from "../../lib/manager/metadata/drains.ts";
import { skipVersions } from "../../lib/manager/metadata/recovery_skip.ts";
import { deleteTopic } from "../../lib/manager/metadata/topics.ts";
import { recover } from "../../lib/manager/metadata/recoveries.ts";
import { counterNames } from "../../lib/manager/metadata/state.ts";
import { addUser, usersVersion } from "../../lib/manager/metadata/users.ts";
import { assignmentsView } from "../../lib/manager/metadata/views.ts";
import { type Cluster, clusterOf, leaderReport, root } from "./metadata/fixture.ts";
import { codeOf } from "../support/refusals.ts";

/**
 * Returns a cluster of `brokers` brokers, in which the first three are the reported voters of
 * `t/0`.
 */
function withReportedVoters(brokers: number): Cluster {
  const cluster = clusterOf(3).withTopic("t");
  for (let at = 4; at <= brokers; at += 1) cluster.register(`b${at}`);
  const { raftGroupId, replicas } = cluster.partition("t");
  const report = leaderReport({
    raftGroupId,
    leader: replicas[0],
    term: 3,
    voters: replicas,
    endOffset: 70,
  });
  cluster.report({ partitions: [report] });
  return cluster;
}

const recoveryRequest = { topic: "t", partition: 0, epoch: 1, endOffset: 50, quorums: [] };

Deno.test("a broker is drained only if other brokers can take its replicas", () => {
  const cluster = withReportedVoters(4);
  const draining = (broker: string, draining = true) => cluster.run(drain, { broker, draining });
  assertEquals(codeOf(() => draining("b9")), "no_such_broker");
  draining("b4");
  assertEquals([...cluster.machine.state.draining], ["b4"]);
  assertEquals(codeOf(() => draining("b1")), "not_enough_brokers");
  draining("b4", false);
  draining("b1");
  assertEquals(cluster.partition("t").replicas.at(-1), "r-b1", "it leads last");
  const { version } = draining("b1");
  assertEquals(version, cluster.machine.state.version, "once more changes nothing");
});

Deno.test("new partitions avoid a draining broker", () => {
  const cluster = withReportedVoters(4);
  cluster.run(drain, { broker: "b4", draining: true });
  cluster.createTopic("u", 3);
  assertEquals(countHeldReplicas(cluster.machine.state, "r-b4"), 0);
});

Deno.test("creating a topic needs three brokers that are not draining, and one of only three cannot be drained", () => {
  const four = withReportedVoters(4);
  four.run(drain, { broker: "b4", draining: true });
  four.declareDead("r-b3");
  four.createTopic("u", 3);
  assertEquals(
    countHeldReplicas(four.machine.state, "r-b4"),
    0,
    "a dead broker is taken before a drained one",
  );
  const three = clusterOf(3);
  const draining = (broker: string) => three.run(drain, { broker, draining: true });
  assertEquals(codeOf(() => draining("b3")), "not_enough_brokers", "it holds nothing");
  three.register("b4");
  draining("b3");
  three.run(removeBroker, { broker: "b4" });
  assertEquals(codeOf(() => three.createTopic("t", 1)), "not_enough_brokers");
  three.run(drain, { broker: "b3", draining: false });
  three.createTopic("t", 1);
});

Deno.test("a partition is not moved to a broker that cannot create a replica", () => {
  const cluster = withReportedVoters(5);
  cluster.declareDead("r-b4");
  cluster.run(drain, { broker: "b5", draining: true });
  const moveTo = (...brokers: string[]) => cluster.move("t", ...brokers);
  const { version } = cluster.machine.state;
  assertEquals(codeOf(() => moveTo("b1", "b2", "b4")), "unavailable", "dead");
  assertEquals(codeOf(() => moveTo("b1", "b2", "b5")), "unavailable", "drained");
  assertEquals(cluster.machine.state.version, version);
  cluster.declareDead("r-b3");
  moveTo("b2", "b1", "b3");
  assertEquals(cluster.partition("t").replicas, ["r-b2", "r-b1", "r-b3"], "it has one already");
});

Deno.test("a broker with replicas is not removed, and a removed broker is never admitted again", () => {
  const cluster = withReportedVoters(4);
  const remove = (broker: string) => cluster.run(removeBroker, { broker });
  assertEquals(codeOf(() => remove("b1")), "invalid_argument");
  assertEquals(codeOf(() => remove("b9")), "no_such_broker");
  remove("b4");
  assertEquals(cluster.machine.state.brokers.has("b4"), false);
  assertEquals(codeOf(() => cluster.register("b4")), "superseded");
  assertEquals(codeOf(() => cluster.register("other", "r-b4")), "superseded");
  cluster.register("b4", "another-identity");
  assertEquals(assignmentsView(cluster.machine.state, "r-b1").superseded, ["r-b4"]);
});

Deno.test("a broker that is still deleting replicas is removed when the request is retried", () => {
  const cluster = withReportedVoters(4);
  cluster.run(deleteTopic, { name: "t" });
  const remove = () => cluster.run(removeBroker, { broker: "b1" });
  assertEquals(assertThrows(remove, TrilogError).retryable, true);
  assertEquals(cluster.machine.state.brokers.has("b1"), true);
});

Deno.test("a partition is recovered only if it has no majority, from a live replica of its epoch", () => {
  const cluster = withReportedVoters(4);
  const from = (survivor: string, more = {}) =>
    cluster.run(recover, { ...recoveryRequest, survivor, ...more });
  assertEquals(codeOf(() => from("r-b1")), "invalid_argument");
  cluster.declareDead("r-b2");
  assertEquals(codeOf(() => from("r-b1")), "invalid_argument");
  cluster.declareDead("r-b3");
  for (const survivor of ["r-b2", "r-b4", "r-b9"]) {
    assertEquals(codeOf(() => from(survivor)), "invalid_argument");
  }
  assertEquals(codeOf(() => from("r-b1", { epoch: 2 })), "invalid_argument");
  assertEquals(codeOf(() => from("r-b1", { topic: "u" })), "no_such_topic");
  assertEquals(codeOf(() => from("r-b1", { partition: 1 })), "no_such_partition");
  from("r-b1");
  assertEquals(codeOf(() => from("r-b1")), "invalid_argument");
});

Deno.test("a quarantined replica does not count as live, so the intact third replica is recovered without loss", () => {
  const cluster = withReportedVoters(3);
  const from = (survivor: string) => cluster.run(recover, { ...recoveryRequest, survivor });
  const quarantine = (quarantined: boolean) => {
    const { raftGroupId, placedVersion } = cluster.partition("t");
    const reported = { raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion };
    cluster.report({ replicas: [{ ...reported, quarantined }] });
  };
  // The leader's replica is corrupt, another broker has lost its disk, and the third has all the
  // data.
  quarantine(true);
  assertEquals(codeOf(() => from("r-b3")), "invalid_argument", "b2 and b3 are a majority");
  cluster.register("b2", "r-b2-again");
  cluster.level = SALVAGE_LEVEL - 1;
  assertEquals(codeOf(() => from("r-b1")), "invalid_argument", "it cannot be salvaged yet");
  cluster.level = SALVAGE_LEVEL;
  quarantine(false);
  assertEquals(codeOf(() => from("r-b3")), "invalid_argument", "it was rebuilt");
  quarantine(true);
  from("r-b3");
  assertEquals([cluster.partition("t").epoch, cluster.partition("t").quarantined], [2, []]);
});

Deno.test("after a recovery no broker bootstraps, the survivor continues, and offsets are above all known ones", () => {
  const cluster = withReportedVoters(5);
  cluster.declareDead("r-b2", "r-b3");
  cluster.run(recover, { ...recoveryRequest, survivor: "r-b1" });
  const { epoch, replicas, placed, voters, initialMembers } = cluster.partition("t");
  assertEquals([epoch, replicas, voters, initialMembers], [2, ["r-b1", "r-b4", "r-b5"], [], []]);
  assertEquals(placed.toSorted(), ["r-b1", "r-b2", "r-b3", "r-b4", "r-b5"]);
  const { state } = cluster.machine;
  for (const id of placed) {
    const [assigned] = assignmentsView(state, id).replicas;
    assertEquals(assigned.bootstrap, false);
    // The managers had stored a higher end offset than the survivors have.
    assertEquals(assigned.recovery, id === "r-b1" ? { endOffset: 70 } : null);
  }
});

Deno.test("if no other brokers are alive, the dead ones stay assigned and rejoin empty", () => {
  const cluster = withReportedVoters(3);
  cluster.declareDead("r-b2", "r-b3");
  cluster.run(recover, { ...recoveryRequest, survivor: "r-b1", endOffset: 90 });
  assertEquals(cluster.partition("t").replicas, ["r-b1", "r-b2", "r-b3"]);
  const [assigned] = assignmentsView(cluster.machine.state, "r-b1").replicas;
  assertEquals(assigned.recovery, { endOffset: 90 });
});

Deno.test("an old replica is retired once the new epoch is stable, and reports from the old epoch are ignored", () => {
  const cluster = withReportedVoters(5);
  cluster.declareDead("r-b2", "r-b3");
  cluster.run(recover, { ...recoveryRequest, survivor: "r-b1" });
  const { raftGroupId, replicas, placedVersion } = cluster.partition("t");
  const reported = {
    raftGroupId,
    leader: "r-b1",
    membershipIndex: 9,
    startOffset: 0,
    endOffset: 0,
  };
  const old = { ...reported, epoch: 1, term: 99, voters: ["r-b1", "r-b2", "r-b3"] };
  cluster.report({ partitions: [old] });
  assertEquals(cluster.partition("t").voters, []);
  cluster.report({ partitions: [{ ...reported, epoch: 2, term: 8, voters: replicas }] });
  cluster.report({ retired: [{ raftGroupId, epoch: 2, replicaId: "r-b2", placedVersion }] });
  assertEquals(cluster.tombstones(), [`r-b2 ${raftGroupId}`]);
  assertEquals(assignmentsView(cluster.machine.state, "r-b2").tombstones, [{
    raftGroupId,
    epoch: 2,
  }]);
});

Deno.test("a recovered manager skips all versions and numbers that may have been used", () => {
  const cluster = withReportedVoters(3);
  const before = cluster.machine.state.version;
  const { number } = cluster.machine.state.topics.get("t")!;
  cluster.run(skipVersions, { purposes: counterNames });
  const { state } = cluster.machine;
  assertEquals(state.version > before + 1_000_000, true);
  assertEquals(state.placementVersion, state.version);
  cluster.createTopic("u");
  assertEquals(cluster.machine.state.topics.get("u")!.number > number + 100_000, true);
});

Deno.test("a recovered manager reuses no number, even if its state had no topic or user", () => {
  const cluster = clusterOf(3);
  const lost = clusterOf(3);
  lost.createTopic("lost");
  lost.run(addUser, { ...root, user: "lost" });
  cluster.run(skipVersions, { purposes: counterNames });
  cluster.createTopic("t");
  assertNotEquals(cluster.partition("t").raftGroupId, lost.partition("lost").raftGroupId);
  const isNews = usersVersion(cluster.machine.state) > usersVersion(lost.machine.state);
  assertEquals(isNews, true, "brokers forget the lost user");
});

Deno.test("drains, removals and recoveries are stored in snapshots", () => {
  const cluster = withReportedVoters(5);
  cluster.run(drain, { broker: "b5", draining: true });
  cluster.run(removeBroker, { broker: "b4" });
  cluster.declareDead("r-b2", "r-b3");
  cluster.run(recover, { ...recoveryRequest, survivor: "r-b1" });
  const copy = cluster.restored();
  assertEquals(copy.snapshot(), cluster.machine.snapshot());
  const { draining, removed, recoveries } = copy.state;
  assertEquals([[...draining], [...removed], recoveries.size], [["b5"], ["r-b4"], 1]);
});
