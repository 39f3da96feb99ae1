/** These tests check that a queue is led by the leader of its coordinator. */

import { assert, assertEquals } from "@std/assert";
import { QUEUE_AFFINITY_LEVEL } from "../../../lib/base/levels.ts";
import { drain } from "../../../lib/manager/metadata/drains.ts";
import { setLeaderRack } from "../../../lib/manager/metadata/leader_rack.ts";
import { PlannedCluster } from "./planned_cluster.ts";

const RACKS = ["abc", "abcd", "aabbc", "abcdefg"];

function namesOf(count: number): string[] {
  return Array.from({ length: count }, (_, at) => `jobs-${at}`);
}

const QUEUES = namesOf(12);

function placementsOf(cluster: PlannedCluster): (readonly string[])[] {
  return cluster.partitions.map(({ replicas }) => replicas);
}

Deno.test("a queue is created beside its coordinator, whichever of them is created first", () => {
  for (const racks of RACKS) {
    const cluster = new PlannedCluster(racks).withQueues(QUEUES.slice(0, 6));
    cluster.settle();
    cluster.withCoordinators().withQueues(QUEUES.slice(6));
    for (const name of QUEUES) {
      assertEquals(cluster.partition(name).replicas, cluster.coordinatorOf(name).replicas, racks);
    }
  }
});

Deno.test("the leaders of 1, 12 and 500 queues are spread like the coordinators, and stay", () => {
  const expected = [[1, [0, 0, 1]], [12, [3, 6, 3]], [500, [192, 159, 149]]] as const;
  for (const [count, leaders] of expected) {
    const cluster = new PlannedCluster("abc").withCoordinators().withQueues(namesOf(count));
    const before = placementsOf(cluster);
    cluster.settle({ rebalancing: "all" });
    assertEquals(placementsOf(cluster), before);
    assertEquals(cluster.leaderCounts, [...leaders]);
  }
});

Deno.test("streams and queues with several partitions are spread, wherever the queues are", () => {
  for (const racks of ["abc", "abcde"]) {
    const cluster = new PlannedCluster(racks).withCoordinators().withQueues(namesOf(100))
      .withTopic("stream", 15).withQueues(["wide"], 15);
    const even = [...racks].map(() => 30 / racks.length);
    assertEquals(cluster.leadersOf("stream", "wide"), even);
    cluster.settle();
    assertEquals(cluster.leadersOf("stream", "wide"), even);
  }
});

Deno.test("queues follow through a leader rack, a drain, a new server and a lost one", () => {
  for (const racks of RACKS.slice(1)) {
    const cluster = new PlannedCluster(racks).withCoordinators().withQueues(QUEUES);
    const changes = [
      () => cluster.run(setLeaderRack, { rack: "b", isOff: false }),
      () => cluster.run(setLeaderRack, { rack: null, isOff: false }),
      () => cluster.run(drain, { broker: "b1", draining: true }),
      () => cluster.run(drain, { broker: "b1", draining: false }),
      () => cluster.register("b9", "r-b9", "z"),
      () => cluster.declareDead("r-b2"),
    ];
    for (const [step, change] of changes.entries()) {
      change();
      cluster.settle({ isDeadTooLong: () => true });
      assertEquals(cluster.separated(QUEUES), [], `${racks}, step ${step}`);
    }
  }
});

Deno.test("queues follow the elected leader of a coordinator until its own has returned", () => {
  for (const racks of RACKS) {
    const cluster = new PlannedCluster(racks).withCoordinators().withQueues(QUEUES);
    const [lost] = cluster.coordinatorOf(QUEUES[0]).replicas;
    cluster.declareDead(lost);
    cluster.settle();
    for (const name of QUEUES) {
      assertEquals(cluster.partition(name).replicas[0], cluster.coordinatorOf(name).leader, racks);
    }
    const { id, rack } = cluster.machine.state.brokerOf(lost)!;
    cluster.register(id, lost, rack);
    cluster.settle();
    assertEquals(cluster.separated(QUEUES), [], racks);
  }
});

Deno.test("older queues follow once the level has risen, unless an operator has placed them", () => {
  const cluster = new PlannedCluster("abcde");
  cluster.level = QUEUE_AFFINITY_LEVEL - 1;
  cluster.withCoordinators().withQueues(namesOf(15)).settle();
  assertEquals(cluster.leaderCounts, [3, 3, 3, 3, 3]);
  const [pinned, ...others] = cluster.separated(QUEUES);
  assert(others.length > 0);
  cluster.move(pinned, ...cluster.partition(pinned).replicas.map((id) => id.slice(2)));
  cluster.level = QUEUE_AFFINITY_LEVEL;
  cluster.settle();
  assertEquals(cluster.separated(QUEUES), [pinned]);
  cluster.settle({ rebalancing: "all" });
  assertEquals(cluster.separated(QUEUES), []);
});
