/** These tests grow a cluster into three racks and take each rack away, on virtual time. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { statusLines, statusObject } from "../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { rackToleranceOf } from "../../lib/monitor/explain/reports/rack_tolerance.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions, startServer } from "./virtual_servers.ts";

const REPLACE_AFTER_MS = 15_000;

/** Starts the first three of five servers, with a queue and the key-value store. */
async function threeOfFive(): Promise<VirtualCluster> {
  const maintenance = { replaceAfterMs: REPLACE_AFTER_MS, rebalancing: "auto" } as const;
  const options = { ...serversOptions(3, 2), maintenance, isUpgraded: false };
  const cluster = await VirtualCluster.start(1, options, undefined, ({ deployment }) => {
    deployment.brokers.forEach((server, at) => server.rack = "aabbc"[at]);
  });
  await useEverything(cluster, "first");
  await cluster.run(3_000);
  return cluster;
}

async function useEverything(cluster: VirtualCluster, name: string): Promise<void> {
  const { client } = cluster.program;
  await cluster.settle(client.queue(name).add(1));
  await cluster.settle(client.kv.set(name, "1"));
}

async function statusOf(cluster: VirtualCluster) {
  return (await cluster.settle(readEvidence(cluster))).status;
}

async function untilAnyRackMayFail(cluster: VirtualCluster): Promise<void> {
  for (const endMs = cluster.nowMs + 60_000;;) {
    await cluster.run(2_000);
    const { reason } = rackToleranceOf(await statusOf(cluster))!;
    if (reason === null) return;
    assert(cluster.nowMs < endMs, reason);
  }
}

Deno.test("the status names a rack that must not fail, and keeps its verdict", async () => {
  const cluster = await threeOfFive();
  const evidence = await cluster.settle(readEvidence(cluster));
  const { status } = evidence;
  const [first, ...others] = explainCluster(evidence).map(({ code }) => code);
  assert(first === "healthy" && others.includes("rack_must_not_fail"), `${first} ${others}`);
  const [verdict, , advice] = statusLines(status, false, Infinity);
  assertMatch(verdict, /^HEALTHY/);
  assertEquals(
    advice,
    "racks: the loss of rack a would stop the managers, 3 partitions, 16 internal partitions and " +
      "the key-value store. Run servers in three racks",
  );
  const { faultTolerance, rackTolerance } = statusObject(status, false);
  assertEquals([faultTolerance.anyServerMayFail, rackTolerance!.anyRackMayFail], [true, false]);
});

Deno.test("the advice fits a server without a rack, and votes that no rebalancing moves", async () => {
  const status = await statusOf(await threeOfFive());
  const [first, second, third] = status.brokers;
  assertEquals(rackToleranceOf({ ...status, brokers: [first, { ...second, rack: "" }, third] }), {
    anyRackMayFail: false,
    reason: "the rack of s2 is unknown",
    advice: "Start every server with --rack",
  });
  const brokers = [...status.brokers, { ...third, replicaId: "r4", address: "s4:1", rack: "c" }];
  assertMatch(rackToleranceOf({ ...status, brokers, partitions: [] })!.advice!, /votes to move/);
});

Deno.test("five servers survive the loss of each rack, also after a long one has moved the votes", async () => {
  const cluster = await threeOfFive();
  const { deployment } = cluster;
  for (const number of [4, 5]) startServer(cluster, number);
  for (const rack of "cab") {
    await untilAnyRackMayFail(cluster);
    const lost = deployment.brokers.filter((server) => server.rack === rack);
    const groups = lost.flatMap((server) => server.replicas().map(({ group }) => group));
    for (const server of lost) server.stop("power");
    await cluster.until(
      "all groups have leaders",
      () => groups.every((id) => deployment.leader(id)),
    );
    await useEverything(cluster, `without-${rack}`);
    if (rack === "c") {
      await cluster.run(2 * REPLACE_AFTER_MS);
      const { managers } = await statusOf(cluster);
      assertEquals(managers.find(({ id }) => id === "s5")!.role, "learner");
    }
    for (const server of lost) server.start();
  }
});
