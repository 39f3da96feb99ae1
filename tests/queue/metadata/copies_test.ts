/** How many copies partitions get, and when. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { fewestCopies, setFewestCopies } from "../../../lib/queue/metadata/copies.ts";
import { drain } from "../../../lib/queue/metadata/drains.ts";
import { rearrange } from "../../../lib/queue/metadata/moves.ts";
import { planUpkeep, type UpkeepWish } from "../../../lib/queue/metadata/upkeep.ts";
import { type Cluster, clusterOf, said } from "./fixture.ts";

const wish: UpkeepWish = { givenUp: () => false, rebalancing: "auto", atOnce: 4 };

/** A cluster whose only manager says that one copy is enough. */
function small(brokers: number): Cluster {
  const cluster = clusterOf(brokers);
  cluster.run(setFewestCopies, { term: 1, fewest: 1 });
  return cluster;
}

function empty(cluster: Cluster, broker: string): void {
  cluster.run(drain, { broker, draining: true });
}

/** The partition's leader reports these voters. */
function settle(cluster: Cluster, voters: readonly string[]): void {
  const membershipIndex = cluster.partition("t").membershipIndex + 1;
  cluster.report({ partitions: [said({ leader: voters[0], term: 1, membershipIndex, voters })] });
}

/** Carries out what the upkeep plans; gives the replicas then. */
function upkeep(cluster: Cluster, more: Partial<UpkeepWish> = {}): readonly string[] {
  const moves = planUpkeep(cluster.machine.state, { ...wish, ...more });
  cluster.run(rearrange, { term: 1, moves });
  return cluster.partition("t").replicas;
}

Deno.test("a topic has one copy on one broker, and a second without a vote on two", () => {
  const one = small(1);
  one.createTopic("t");
  assertEquals(one.partition("t").replicas, ["r-b1"]);
  const two = small(2);
  two.createTopic("t", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { replicas, founders } = two.partition("t", partition);
    assertEquals([replicas, founders], [["r-b1", "r-b2"], ["r-b1"]]);
  }
  assertThrows(() => small(0).createTopic("t"), TrilogError, "no broker is registered yet");
  assertThrows(() => clusterOf(2).createTopic("t"), TrilogError, "3 and 2 are needed");
});

Deno.test("partitions get further copies as brokers come, and the leaders are evened out then only", () => {
  const cluster = small(1).withTopic("t");
  cluster.register("b2");
  assertEquals(upkeep(cluster), ["r-b1"], "it has no leader yet");
  settle(cluster, ["r-b1"]);
  assertEquals(upkeep(cluster, { roomBytes: 0 }), ["r-b1"], "others are being copied");
  assertEquals(upkeep(cluster), ["r-b1", "r-b2"]);
  assertEquals(upkeep(cluster), ["r-b1", "r-b2"]);
  cluster.register("b3");
  assertEquals(upkeep(cluster), ["r-b1", "r-b2", "r-b3"]);
});

Deno.test("of two brokers each can be emptied", () => {
  const cluster = small(2).withTopic("t");
  settle(cluster, ["r-b1"]);
  empty(cluster, "b1");
  assertEquals(cluster.partition("t").replicas, ["r-b2", "r-b1"]);
  settle(cluster, ["r-b2"]);
  assertEquals(upkeep(cluster), ["r-b2"]);
  assertThrows(() => empty(cluster, "b2"), TrilogError, "other brokers alive: 0; 1 are needed");
});

Deno.test("a cluster that grows asks for three copies when it has three brokers", () => {
  const cluster = small(2);
  assertEquals(fewestCopies(cluster.machine.state, 3), 1, "topics can be made meanwhile");
  cluster.register("b3");
  assertEquals(fewestCopies(cluster.machine.state, 3), 3);
  assertEquals(fewestCopies(cluster.machine.state, 1), 1);
  assertEquals(fewestCopies(clusterOf(1).machine.state, 3), 3);
});

Deno.test("how many copies there may be is in snapshots, and only where it was said", () => {
  const cluster = small(1);
  const restored = cluster.restored();
  assertEquals(restored.state.fewestCopies, 1);
  const usual = clusterOf(1);
  const before = usual.machine.snapshot();
  usual.run(setFewestCopies, { term: 1, fewest: 3 });
  assertEquals(usual.machine.snapshot(), before);
});

Deno.test("brokers of one server are worth one copy, and share its partitions", () => {
  const cluster = small(1);
  cluster.register("b1-2", "r-b1-2", "", "b1");
  cluster.createTopic("t", 4);
  const copies = () => [0, 1, 2, 3].map((partition) => cluster.partition("t", partition).replicas);
  assertEquals(copies().map(({ length }) => length), [1, 1, 1, 1]);
  assertEquals(copies().filter(([id]) => id === "r-b1").length, 2);
  cluster.register("b2");
  cluster.createTopic("u", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { replicas, founders } = cluster.partition("u", partition);
    assertEquals([replicas[1], founders], ["r-b2", [replicas[0]]], "all vote on the older server");
  }
  for (const broker of ["b1-2", "b2"]) empty(cluster, broker);
  assertThrows(() => empty(cluster, "b1"), TrilogError, "1 are needed");
});

Deno.test("what one server has is evened out over its brokers, and never leaves it for that", () => {
  const cluster = small(1).withTopic("t", 4);
  for (const partition of [0, 1, 2, 3]) {
    const { groupId } = cluster.partition("t", partition);
    cluster.report({ partitions: [said({ groupId, term: 1, voters: ["r-b1"] })] });
  }
  cluster.register("b1-2", "r-b1-2", "", "b1");
  const moves = planUpkeep(cluster.machine.state, wish);
  assertEquals(moves.map(({ replicas }) => replicas), [["r-b1-2"], ["r-b1-2"]]);
});
