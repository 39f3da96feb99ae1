/**
 * These tests check which changes in the brokers' heartbeats the leader of the managers replicates,
 * and when replicas are retired.
 */

import { assert, assertEquals } from "@std/assert";
import { Heartbeats } from "../../../lib/manager/metadata/heartbeats.ts";
import { deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import { assignmentsView } from "../../../lib/manager/metadata/views.ts";
import type { LedPartition } from "../../../lib/protocol/mod.ts";
import { type Cluster, clusterOf, hostedReplica, led } from "./fixture.ts";
import { processorMs } from "../../support/processor_time.ts";

const raftGroupId = "p/1/0";
const initialMembers = ["r-b1", "r-b2", "r-b3"];

/**
 * Records a heartbeat of a broker that has the latest placement and hosts all its assigned
 * replicas.
 */
function sendHeartbeat(
  cluster: Cluster,
  heartbeats: Heartbeats,
  id: string,
  more: Partial<LedPartition>[],
) {
  const { version: assignmentVersion, replicas } = assignmentsView(
    cluster.machine.state,
    `r-${id}`,
  );
  const hosted = replicas.map(({ raftGroupId, epoch }) => hostedReplica(raftGroupId, epoch));
  heartbeats.record(`r-${id}`, { assignmentVersion, led: more.map(led), hosted, commitMs: null });
}

/** Applies reports until there is nothing left to report, and returns their number. */
function reportAll(cluster: Cluster, heartbeats: Heartbeats, nowMs = 0): number {
  for (let reports = 0; reports < 10; reports += 1) {
    const due = heartbeats.pending(cluster.machine.state, nowMs);
    if (due === null) return reports;
    cluster.report(due);
  }
  throw new Error("reports never end");
}

/** Returns a cluster with the topic `logs`, and a leader that has received no heartbeats. */
function withoutHeartbeats(brokers = 3) {
  return { cluster: clusterOf(brokers).withTopic("logs"), heartbeats: new Heartbeats() };
}

Deno.test("a new leader of a partition is reported immediately, and only once", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  sendHeartbeat(cluster, heartbeats, "b3", []);
  sendHeartbeat(cluster, heartbeats, "b2", [{ term: 3 }]);
  assertEquals(reportAll(cluster, heartbeats), 1);
  assertEquals(cluster.partition("logs").leader, "r-b2");
  sendHeartbeat(cluster, heartbeats, "b3", [{ term: 2 }]);
  assertEquals(reportAll(cluster, heartbeats), 0);
  assertEquals(heartbeats.led(raftGroupId)?.term, 3, "an earlier leader's word counts no more");
});

Deno.test("a bootstrap is recorded once its broker hosts the replica, also by the next manager", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  const mayBootstrap = (id: string) =>
    assignmentsView(cluster.machine.state, id).replicas[0].bootstrap;
  const heartbeatWith = (assignmentVersion: number, isHosted: boolean, quarantined = false) => {
    const hosted = isHosted ? [{ ...hostedReplica(), quarantined }] : [];
    heartbeats.record("r-b1", { assignmentVersion, led: [], hosted, commitMs: null });
  };
  const { placementVersion } = cluster.machine.state;
  // The broker does not host the replica yet, or sent the heartbeat before it had the placement.
  heartbeatWith(placementVersion, false);
  assertEquals(reportAll(cluster, heartbeats), 0);
  heartbeatWith(placementVersion - 1, true);
  assertEquals(reportAll(cluster, heartbeats), 0);
  assertEquals(mayBootstrap("r-b1"), true);
  // The manager loses its leadership before it reports, and the next leader receives the same
  // heartbeat.
  heartbeatWith(placementVersion, true);
  heartbeats.reset();
  assertEquals([reportAll(cluster, heartbeats), mayBootstrap("r-b1")], [0, true]);
  heartbeatWith(placementVersion, true);
  assertEquals([reportAll(cluster, heartbeats), mayBootstrap("r-b1")], [1, false]);
  assertEquals(mayBootstrap("r-b2"), true, "another founder may still have to found");
  heartbeatWith(placementVersion, true);
  assertEquals(reportAll(cluster, heartbeats), 0, "it is reported once");
  heartbeatWith(placementVersion, true, true);
  assertEquals(reportAll(cluster, heartbeats), 1);
  assertEquals(cluster.partition("logs").quarantined, ["r-b1"]);
  heartbeatWith(placementVersion, true);
  assertEquals(reportAll(cluster, heartbeats), 1);
  assertEquals(cluster.partition("logs").quarantined, []);
});

Deno.test("an initial voter that returns under a new identity joins instead of bootstrapping", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  for (const id of ["b1", "b2", "b3"]) sendHeartbeat(cluster, heartbeats, id, []);
  reportAll(cluster, heartbeats);
  assertEquals([...cluster.partition("logs").durableReplicas].sort(), ["r-b1", "r-b2", "r-b3"]);
  for (const id of ["b1", "b2"]) {
    cluster.register(id, `r-${id}-again`);
    const [assigned] = assignmentsView(cluster.machine.state, `r-${id}-again`).replicas;
    assertEquals([assigned.bootstrap, assigned.hadDurableFiles], [false, false]);
  }
  assertEquals(cluster.partition("logs").durableReplicas, ["r-b3"]);
});

Deno.test("offsets alone are reported every ten seconds, or along with other changes", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  sendHeartbeat(cluster, heartbeats, "b2", [{ endOffset: 5 }]);
  assertEquals(reportAll(cluster, heartbeats, 0), 1);
  sendHeartbeat(cluster, heartbeats, "b2", [{ endOffset: 9 }]);
  assertEquals(reportAll(cluster, heartbeats, 9_999), 0);
  assertEquals(reportAll(cluster, heartbeats, 10_000), 1);
  assertEquals(cluster.partition("logs").endOffset, 9);
  sendHeartbeat(cluster, heartbeats, "b2", [{ endOffset: 12, term: 2 }]);
  assertEquals(reportAll(cluster, heartbeats, 10_001), 1);
  assertEquals(cluster.partition("logs").endOffset, 12);
});

Deno.test("after a change of leading manager nothing old is reported", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  sendHeartbeat(cluster, heartbeats, "b2", [{ term: 3 }]);
  heartbeats.reset();
  assertEquals(reportAll(cluster, heartbeats), 0);
});

Deno.test("the former replica is retired only when all possible leaders have the new placement", () => {
  const { cluster, heartbeats } = withoutHeartbeats(4);
  for (const id of ["b1", "b2", "b3", "b4"]) sendHeartbeat(cluster, heartbeats, id, []);
  sendHeartbeat(cluster, heartbeats, "b2", [{}]);
  reportAll(cluster, heartbeats);
  const voters = ["r-b2", "r-b3", "r-b4"];
  cluster.move("logs", "b2", "b3", "b4");
  sendHeartbeat(cluster, heartbeats, "b2", [{ membershipIndex: 8, voters }]);
  reportAll(cluster, heartbeats);
  assertEquals(cluster.partition("logs").voters, voters);
  assertEquals(cluster.tombstones(), [], "b3 and b4 have the old placement only");
  sendHeartbeat(cluster, heartbeats, "b3", []);
  reportAll(cluster, heartbeats);
  assertEquals(cluster.tombstones(), [], "b4 does not have it yet");
  sendHeartbeat(cluster, heartbeats, "b4", []);
  reportAll(cluster, heartbeats);
  assertEquals(cluster.tombstones(), [`r-b1 ${raftGroupId}`]);
});

Deno.test("a replica is not retired before a leader that has the placement has removed it", () => {
  const { cluster, heartbeats } = withoutHeartbeats(4);
  const ids = ["b1", "b2", "b3", "b4"];
  const heartbeatAll = (more: Partial<LedPartition>[]) => {
    for (const id of ids) sendHeartbeat(cluster, heartbeats, id, id === "b2" ? more : []);
    reportAll(cluster, heartbeats);
  };
  heartbeatAll([{}]);
  cluster.move("logs", "b2", "b3", "b4");
  heartbeatAll([{}]);
  // The leader adds b4, and the placement changes before the leader reports that, if it ever does.
  cluster.move("logs", "b1", "b2", "b3");
  heartbeatAll([]);
  assertEquals(cluster.tombstones(), [], "no leader has said that b4 is no voter");
  heartbeatAll([{ membershipIndex: 0, voters: [] }]);
  assertEquals(cluster.tombstones(), [], "its members are changing");
  heartbeatAll([{ membershipIndex: 8, voters: ["r-b2", "r-b3", "r-b4"] }]);
  assertEquals(cluster.tombstones(), [], "b4 is a voter");
  heartbeatAll([{ membershipIndex: 12, voters: ["r-b1", "r-b2", "r-b3"] }]);
  assertEquals(cluster.tombstones(), [`r-b4 ${raftGroupId}`]);
});

Deno.test("a tombstone stays until its broker has received it and deleted the replica", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  const hosted = [hostedReplica()];
  const before = cluster.machine.state.placementVersion;
  cluster.run(deleteTopic, { name: "logs" });
  const after = cluster.machine.state.placementVersion;
  const steps: [number, typeof hosted, number][] = [
    [before, [], 3], // The broker may have been about to create the replica.
    [after, hosted, 3],
    [after, [], 2],
  ];
  for (const [assignmentVersion, has, left] of steps) {
    heartbeats.record("r-b1", { assignmentVersion, led: [], hosted: has, commitMs: null });
    reportAll(cluster, heartbeats);
    assertEquals(cluster.tombstones().length, left);
  }
});

Deno.test("reports about a deleted topic or from a replaced broker are discarded", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  sendHeartbeat(cluster, heartbeats, "b1", [{ term: 9 }]);
  cluster.register("b1", "r-new");
  assertEquals(reportAll(cluster, heartbeats), 0);
  sendHeartbeat(cluster, heartbeats, "b2", [{ term: 9 }]);
  cluster.run(deleteTopic, { name: "logs" });
  assertEquals(reportAll(cluster, heartbeats), 0);
  assertEquals(heartbeats.led(raftGroupId), undefined);
});

Deno.test("reports from an earlier epoch of a partition do not hide those from the current epoch", () => {
  const { cluster, heartbeats } = withoutHeartbeats();
  sendHeartbeat(cluster, heartbeats, "b2", [{ epoch: 1, term: 20 }]);
  sendHeartbeat(cluster, heartbeats, "b1", [{ epoch: 2, term: 9 }]);
  sendHeartbeat(cluster, heartbeats, "b2", [{ epoch: 1, term: 21 }]);
  assertEquals(heartbeats.led(raftGroupId)?.term, 9);
});

Deno.test("heartbeats after the deletion of thousands of partitions do not block the managers", () => {
  const cluster = clusterOf(3);
  const topics = Array.from({ length: 10 }, (_, at) => `t${at}`);
  for (const topic of topics) cluster.createTopic(topic, 1_000);
  const { state } = cluster.machine;
  const hosted = state.sortedTopics().flatMap(({ partitions }) => partitions)
    .map(({ raftGroupId }) => hostedReplica(raftGroupId));
  for (const name of topics) cluster.run(deleteTopic, { name });
  const heartbeats = new Heartbeats();
  const assignmentVersion = state.placementVersion;
  const startMs = processorMs();
  for (const id of initialMembers) {
    heartbeats.record(id, { assignmentVersion, led: [], hosted, commitMs: null });
    assertEquals(heartbeats.pending(state, 0), null);
  }
  // Scanning all replicas for each tombstone would take seconds per heartbeat.
  assert(processorMs() - startMs < 1_000, `${Math.round(processorMs() - startMs)} ms`);
});
