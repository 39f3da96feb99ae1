/** These tests check how near racks affect the stored state and the planned moves. */

import { assertEquals, assertThrows } from "@std/assert";
import { NEAR_RACKS_LEVEL } from "../../../lib/base/levels.ts";
import {
  barOverloadedRack,
  barredMs,
  chooseNearRack,
} from "../../../lib/manager/metadata/near_racks.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { PlannedCluster } from "./planned_cluster.ts";

const QUEUES = Array.from({ length: 12 }, (_, at) => `jobs-${at}`);
const HOUR_MS = 3_600_000;

function clusterOf(racks: string): PlannedCluster {
  const cluster = new PlannedCluster(racks).withCoordinators().withQueues(QUEUES);
  cluster.withTopic("stream", 12).settle();
  return cluster;
}

function choose(cluster: PlannedCluster, queues: readonly string[], rack: string | null): void {
  for (const name of queues) {
    const { raftGroupId } = cluster.coordinatorOf(name);
    cluster.run(chooseNearRack, { term: 1, raftGroupId, rack });
  }
  cluster.settle();
}

function leadersOf(cluster: PlannedCluster): string[] {
  return cluster.partitions.map(({ replicas }) => replicas[0]);
}

Deno.test("the choice for one coordinator and its withdrawal move no other leader", () => {
  for (const name of QUEUES) {
    const cluster = clusterOf("abc");
    const before = leadersOf(cluster);
    for (const rack of "abc") choose(cluster, [name], rack);
    choose(cluster, [name], null);
    assertEquals(leadersOf(cluster), before, name);
  }
});

Deno.test("a near rack's brokers share its queues, and the streams stay spread", () => {
  for (const racks of ["abc", "abcdef", "aabbcc"]) {
    const cluster = clusterOf(racks);
    const streams = cluster.leadersOf("stream");
    choose(cluster, QUEUES, "a");
    cluster.settle({ rebalancing: "all" });
    const areLeading = cluster.leadersOf(...QUEUES).map((count) => count > 0);
    assertEquals(areLeading, [...racks].map((rack) => rack === "a"), racks);
    assertEquals(cluster.separated(QUEUES), []);
    assertEquals(cluster.leadersOf("stream"), streams);
  }
});

Deno.test("an overloaded rack is barred for longer after a relapse, and a snapshot keeps that", () => {
  const cluster = clusterOf("abc");
  const { state } = cluster.machine;
  for (const hours of [1, 4, 16]) {
    choose(cluster, QUEUES, "a");
    assertEquals(cluster.restored().state.nearRacks, state.nearRacks);
    cluster.run(barOverloadedRack, { term: 1, rack: "a" });
    assertEquals(barredMs(state, "a", cluster.timeMs + cluster.index), hours * HOUR_MS);
    choose(cluster, QUEUES, "a");
    assertEquals(cluster.leadersOf(COORDINATOR_TOPIC).toSorted(), [5, 5, 6]);
    assertEquals(cluster.restored().state.overloads, state.overloads);
    assertEquals(cluster.restored().checksum(), cluster.machine.checksum());
    cluster.timeMs += hours * HOUR_MS;
  }
  cluster.level = NEAR_RACKS_LEVEL - 1;
  assertThrows(() => choose(cluster, QUEUES, "a"), Error, "no such command");
});
