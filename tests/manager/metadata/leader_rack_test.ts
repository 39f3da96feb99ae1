/** These tests check how the leader rack affects placement, drains and the planned moves. */

import { assertEquals, assertThrows } from "@std/assert";
import { LEADER_RACK_LEVEL } from "../../../lib/base/stored_levels.ts";
import { drain } from "../../../lib/manager/metadata/drains.ts";
import { relaxProbation, setLeaderRack } from "../../../lib/manager/metadata/leader_rack.ts";
import { clusterOf, leaderReport } from "./fixture.ts";
import { PlannedCluster } from "./planned_cluster.ts";

function ledFromA(racks: string): PlannedCluster {
  const cluster = new PlannedCluster(racks).withTopic("t", 12);
  cluster.run(setLeaderRack, { rack: "a", isOff: false });
  cluster.settle();
  return cluster;
}

Deno.test("a rack that no broker has is refused, and so is any below the feature level", () => {
  const cluster = new PlannedCluster("abc");
  assertThrows(
    () => cluster.run(setLeaderRack, { rack: "x", isOff: false }),
    Error,
    "Choose one of a, b, c",
  );
  assertThrows(
    () => clusterOf(3).run(setLeaderRack, { rack: "", isOff: false }),
    Error,
    "with --rack",
  );
  cluster.level = LEADER_RACK_LEVEL - 1;
  assertThrows(
    () => cluster.run(setLeaderRack, { rack: "a", isOff: false }),
    Error,
    "no such command",
  );
});

Deno.test("the rack's brokers share all old and new leaders, until it is cleared", () => {
  for (const racks of ["abc", "aab", "abcd", "aabbc", "abcdef", "aabcde", "aaabbb"]) {
    const cluster = ledFromA(racks).withTopic("new", 48);
    const expected = [...racks].map((rack) => rack === "a" ? 60 / (racks.lastIndexOf("a") + 1) : 0);
    assertEquals(cluster.leaderCounts, expected, racks);
    cluster.settle({ rebalancing: "all" });
    assertEquals(cluster.leaderCounts, expected, racks);
    cluster.run(setLeaderRack, { rack: null, isOff: false });
    cluster.settle();
    assertEquals(new Set(cluster.leaderCounts), new Set([60 / racks.length]), racks);
  }
});

Deno.test("leaders move without rebalancing and beside a dead broker, unless they are pinned", () => {
  const cluster = new PlannedCluster("abc").withTopic("t", 12);
  cluster.move("t", "b2", "b1", "b3");
  cluster.declareDead("r-b3");
  cluster.run(setLeaderRack, { rack: "a", isOff: false });
  cluster.settle({ rebalancing: "off" });
  assertEquals(cluster.leaderCounts, [11, 1, 0]);
  cluster.settle({ rebalancing: "all" });
  assertEquals(cluster.leaderCounts, [12, 0, 0]);
});

Deno.test("a drain leaves the leaders in the rack while it has another broker", () => {
  const cluster = ledFromA("aabcd");
  const after = (broker: string, draining: boolean) => {
    cluster.run(drain, { broker, draining });
    cluster.settle();
    return cluster.leaderCounts;
  };
  assertEquals(after("b1", true), [0, 12, 0, 0, 0]);
  assertEquals(after("b2", true), [0, 0, 4, 4, 4]);
  assertEquals(after("b1", false), [12, 0, 0, 0, 0]);
});

Deno.test("a probation covers new topics, and survives a snapshot and an outdated end", () => {
  const cluster = ledFromA("abc");
  const { state } = cluster.machine;
  cluster.report({ partitions: [leaderReport({ leader: "r-b2", term: 1_000 })] });
  assertEquals(state.probations.size, 0, "one election is no failure");
  cluster.declareDead("r-b1");
  const { version } = state.probations.get("b1")!;
  cluster.register("b1", "r-b1", "a");
  cluster.run(relaxProbation, { term: 1, broker: "b1", version });
  assertEquals(cluster.withTopic("new", 2).leaderCounts, [0, 7, 7]);
  assertEquals(cluster.restored().state.probations, state.probations);
  assertEquals(cluster.restored().checksum(), cluster.machine.checksum());
  cluster.run(setLeaderRack, { rack: "a", isOff: false });
  cluster.settle();
  assertEquals(cluster.leaderCounts, [14, 0, 0]);
});
