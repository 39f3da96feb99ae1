/**
 * These tests check the metadata, the assignments and the status that the managers build from their
 * state.
 */

import { assert, assertEquals } from "@std/assert";
import { heartbeatBrokerMethod, metadataMethod } from "../../../lib/protocol/mod.ts";
import { Heartbeats } from "../../../lib/manager/metadata/heartbeats.ts";
import type { MetadataView } from "../../../lib/manager/metadata/state.ts";
import { deleteTopic } from "../../../lib/manager/metadata/topics.ts";
import {
  assignmentsView,
  brokerStatuses,
  brokersView,
  partitionStatuses,
  topicsView,
} from "../../../lib/manager/metadata/views.ts";
import { clusterOf, emptyLeaderMemory, leaderReport } from "./fixture.ts";

const raftGroupId = "p/1/0";
const voters = ["r-b1", "r-b2", "r-b3"];
const report = leaderReport({ leader: "r-b2", term: 4, endOffset: 7 });

Deno.test("metadata for clients passes the protocol's own check", () => {
  const cluster = clusterOf(3).withTopic("logs", 2);
  cluster.createTopic("events");
  cluster.report({ partitions: [report] });
  const { state } = cluster.machine;
  const response = {
    clusterId: state.clusterId,
    version: state.version,
    topics: topicsView(state, null),
    brokers: brokersView(state),
    managers: [],
    defaultRetentionMs: 0,
    replicationFactor: 3,
  };
  const { answer: codec } = metadataMethod;
  assertEquals(codec.decode(codec.encode(response), "metadata"), response);
  assertEquals(response.topics.map(({ name }) => name), ["events", "logs"]);
  assertEquals(response.topics[1].partitions[0].leader, "r-b2");
  assertEquals(topicsView(state, ["logs", "none"]).map(({ name }) => name), ["logs"]);
});

Deno.test("an initial voter is told to bootstrap, but not after it was retired and assigned again", () => {
  const cluster = clusterOf(4).withTopic("logs");
  const founding = () => assignmentsView(cluster.machine.state, "r-b1").replicas[0]?.bootstrap;
  assertEquals(founding(), true);
  const away = ["r-b2", "r-b3", "r-b4"];
  cluster.move("logs", "b2", "b3", "b4");
  assertEquals(founding(), true, "it may still have to found, to vote for the way out");
  const { placedVersion } = cluster.partition("logs");
  cluster.report({
    partitions: [{ ...report, membershipIndex: 9, voters: away }],
    retired: [{ raftGroupId, epoch: 1, replicaId: "r-b1", placedVersion }],
  });
  assertEquals(founding(), undefined);
  const { placementVersion: version } = cluster.machine.state;
  cluster.report({ tombstones: [{ raftGroupId, replicaId: "r-b1", version }] });
  cluster.move("logs", "b1", "b2", "b3");
  assertEquals(founding(), false);
});

Deno.test("a joining broker gets the initial membership but does not bootstrap", () => {
  const cluster = clusterOf(4).withTopic("logs");
  cluster.move("logs", "b2", "b3", "b4");
  const [assigned] = assignmentsView(cluster.machine.state, "r-b4").replicas;
  assertEquals([assigned.bootstrap, [...assigned.initialMembers].sort()], [false, voters]);
});

Deno.test("assignments name tombstones, and every identity's last address", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.createTopic("events");
  cluster.run(deleteTopic, { name: "logs" });
  cluster.register("b2", "r-new");
  const assignments = assignmentsView(cluster.machine.state, "r-b1");
  assertEquals(assignments.tombstones, [{ raftGroupId, epoch: 1 }]);
  assertEquals(assignments.replicas.map((replica) => replica.raftGroupId), ["p/2/0"]);
  assertEquals(assignments.superseded, ["r-b2"]);
  assertEquals(assignments.peers.filter(({ id }) => id === "b2"), [
    { replicaId: "r-b2", id: "b2", address: "b2:9101" },
    { replicaId: "r-new", id: "b2", address: "b2:9101" },
  ]);
  const response = { intervalMs: 1000, assignments, level: 1, resend: false };
  const { answer: codec } = heartbeatBrokerMethod;
  assertEquals(codec.decode(codec.encode(response), "heartbeat answer"), response);
});

Deno.test("a broker without replicas gets empty assignments", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.register("b4");
  const { replicas, tombstones } = assignmentsView(cluster.machine.state, "r-b4");
  assertEquals([replicas, tombstones], [[], []]);
});

Deno.test("the status counts what each broker leads and hosts, and includes the leader's in-memory data", () => {
  const cluster = clusterOf(3).withTopic("logs", 2);
  cluster.report({ partitions: [report] });
  const memory = {
    unresponsiveMs: (id: string) => id === "r-b1" ? 12 : null,
    disk: () => undefined,
    commitMs: () => null,
    repairing: () => new Map([[raftGroupId, ["r-b3"]]]),
    leaders: () => new Map([[raftGroupId, { replicaId: "r-b2", epoch: 1, term: 4 }]]),
    led: (group: string) =>
      group === raftGroupId ? { ...report, endOffset: 9, sizeBytes: 300 } : undefined,
  };
  const brokers = brokerStatuses(cluster.machine.state, memory);
  assertEquals(
    brokers.map(({ led, hosted, lastHeartbeatMs }) => [led, hosted, lastHeartbeatMs]),
    [[0, 2, 12], [1, 2, null], [0, 2, null]],
  );
  const [first, second] = partitionStatuses(cluster.machine.state, memory);
  assertEquals([first.endOffset, first.sizeBytes, first.voters], [9, 300, voters]);
  assertEquals([first.repairing, second.repairing], [["r-b3"], []]);
  assertEquals([second.leader, second.sizeBytes, second.voters], [null, 0, []]);
});

Deno.test("a partition's leader comes from the latest heartbeats, regardless of earlier reports", () => {
  const cluster = clusterOf(3).withTopic("logs");
  cluster.report({ partitions: [report] });
  const heartbeats = new Heartbeats();
  const heard = new Set<string>();
  const memory = {
    ...emptyLeaderMemory,
    unresponsiveMs: (id: string) => heard.has(id) ? 12 : null,
    leaders: () => heartbeats.leaders(),
  };
  const leader = () => partitionStatuses(cluster.machine.state, memory)[0].leader;
  const beat = (id: string, term = 0) => {
    const led = term === 0 ? [] : [{ ...report, term, sizeBytes: 0 }];
    heard.add(id);
    heartbeats.record(id, { assignmentVersion: 1, led, hosted: [], commitMs: null });
  };
  assertEquals(leader(), "r-b2", "this manager has heard nothing yet");
  beat("r-b2", 4);
  assertEquals(leader(), "r-b2");
  beat("r-b2");
  assertEquals(leader(), null, "it was started again");
  beat("r-b1", 3);
  assertEquals(leader(), null, "a leader of an earlier term");
  beat("r-b3", 5);
  assertEquals(leader(), "r-b3", "before it is recorded");
  beat("r-b2", 4);
  assertEquals(leader(), "r-b3");
  assertEquals(brokerStatuses(cluster.machine.state, memory).map(({ led }) => led), [0, 0, 1]);
});

Deno.test("the metadata of a few topics costs no more if there are thousands of other topics", () => {
  const cluster = clusterOf(3);
  for (const topic of ["c", "a", "b"]) cluster.createTopic(topic);
  const unsorted: MetadataView = Object.create(cluster.machine.state, {
    sortedTopics: { value: () => assert(false, "all topics are sorted") },
  });
  const namesOf = (names: string[]) => topicsView(unsorted, names).map(({ name }) => name);
  assertEquals(namesOf(["c", "none", "a", "c"]), ["a", "c"]);
  assertEquals(namesOf([]), []);
});

Deno.test("the partitions are not counted again for each broker", () => {
  const cluster = clusterOf(100).withTopic("logs", 100);
  const { state } = cluster.machine;
  let reads = 0;
  const watched: MetadataView = Object.create(state, {
    topics: {
      get() {
        reads += 1;
        return state.topics;
      },
    },
  });
  const statuses = brokerStatuses(watched, emptyLeaderMemory);
  assertEquals(statuses.reduce((sum, { hosted }) => sum + hosted, 0), 300);
  assertEquals(statuses.reduce((sum, { held }) => sum + held, 0), 300);
  assert(reads < 10, `${reads} times`);
});
