/** These tests check that the commands on replicas say what they wait for, and what they give up. */

import { assertEquals, assertMatch } from "@std/assert";
import { drainAdviceOf, riseAdviceOf } from "../../lib/cli/cluster/waiting_advice.ts";
import {
  canTakeReplicas,
  drainRefusalOf,
} from "../../lib/monitor/explain/remedies/drain_obstacles.ts";
import { rackToleranceOf } from "../../lib/monitor/explain/reports/rack_tolerance.ts";
import { replicaProgressOf } from "../../lib/monitor/explain/reports/replica_progress.ts";
import { broker, cluster, manager, partition } from "../manager/status_fixture.ts";

/** `states` has a character for each broker: `x` is dead, `d` dead and draining, and any other its rack. */
function withFiveReplicas(states: string, holders = "12345") {
  const brokers = [...states].map((state, at) =>
    broker(`b${at + 1}`, { alive: !"xd".includes(state), draining: state === "d", rack: state })
  );
  const replicas = [...holders].map((number) => `r-b${number}`);
  return cluster({
    brokers,
    replicaCount: 5,
    partitions: [partition({ replicas, voters: replicas })],
  });
}

Deno.test("a drain names the dead brokers without which it cannot end", () => {
  const adviceOf = (states: string, holders?: string) => {
    const status = withFiveReplicas(states, holders);
    return drainAdviceOf(status.brokers[4], status);
  };
  for (const holders of ["12345", "12346"]) {
    assertMatch(adviceOf("aaaxda", holders), /^waiting for b4 .*`trilog cluster drain b4`/);
  }
  assertEquals(adviceOf("aaaddaa"), null, "the other one is being drained too");
  assertEquals(adviceOf("aaaadax"), null, "the other one shares no partition");
});

Deno.test("a rise to five replicas names the dead server that it needs", () => {
  assertMatch(riseAdviceOf(withFiveReplicas("aaaax", "123")), /^waiting for b5 /);
  assertEquals(riseAdviceOf(withFiveReplicas("aaaaxa", "123")), null);
  assertEquals(riseAdviceOf(withFiveReplicas("aaaax")), null);
});

Deno.test("the preview of a drain follows the number of replicas", () => {
  assertMatch(drainRefusalOf("b5", withFiveReplicas("aaaaa")), /^4 other .* 5 are needed/);
  assertMatch(drainRefusalOf("b1", withFiveReplicas("aaaaxa")), /^4 other/);
  assertEquals(drainRefusalOf("b5", withFiveReplicas("aaaxxa")), null);
});

/** Returns servers that run three brokers each, as with `--cores 3`. */
function withThreeCores(servers: string[], dead = "") {
  const addressOf = (id: string) => ({ address: `${id}:9001` });
  return cluster({
    managers: servers.map((id) => manager(id, addressOf(id))),
    brokers: servers.flatMap((server) =>
      [server, `${server}-2`, `${server}-3`]
        .map((id) => broker(id, { ...addressOf(id), alive: server !== dead }))
    ),
  });
}

Deno.test("the preview of a drain counts servers, as the managers do, and not their brokers", () => {
  const degraded = withThreeCores(["s1", "s2", "s3"], "s3");
  assertMatch(drainRefusalOf("s3", degraded), /^2 other servers are alive, and 3 are needed/);
  assertEquals(drainRefusalOf("s3", withThreeCores(["s1", "s2", "s3"])), null);
  assertEquals(drainRefusalOf("s3", withThreeCores(["s1", "s2", "s3", "s4"], "s3")), null);
  assertEquals(drainRefusalOf("s1-2", withThreeCores(["s1"])), null);
});

Deno.test("six brokers on two servers cannot take the replicas of a third server", () => {
  const canTake = (status) => canTakeReplicas(status.brokers.filter(({ alive }) => alive), status);
  assertEquals(canTake(withThreeCores(["s1", "s2", "s3"], "s3")), false);
  assertEquals(canTake(withThreeCores(["s1", "s2", "s3", "s4"], "s3")), true);
});

Deno.test("five replicas on three servers in one rack and two elsewhere bring a warning", () => {
  const warningsOf = (racks: string) =>
    replicaProgressOf(withFiveReplicas(racks)).notes.filter((note) => note.startsWith("warning"));
  assertMatch(warningsOf("aaabc")[0], /Add a server in another rack/);
  assertMatch(rackToleranceOf(withFiveReplicas("aaabc")).advice, /Add a server in another rack/);
  for (const racks of ["aabbc", "aabce", "aaabcc", "aaaaa"]) assertEquals(warningsOf(racks), []);
});
