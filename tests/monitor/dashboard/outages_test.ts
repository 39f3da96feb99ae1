/** These tests compare the outages in a cluster's history with the times at which it was down. */

import { assert, assertEquals } from "@std/assert";
import { expandRecords } from "../../../lib/monitor/dashboard/page/history/past.js";
import { gapsOf } from "../../../lib/monitor/dashboard/page/history/timeline.js";
import { serversOptions } from "../../server/virtual_servers.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { apiOf } from "./dashboard.ts";

/** A confirmation may be four seconds old, and the next one follows an election and a poll. */
const MAX_EXCESS_MS = 9_000;

function startServers(seed: number, count: number): Promise<VirtualCluster> {
  const options = { ...serversOptions(count), brokers: count };
  return VirtualCluster.start(seed, options, undefined, ({ deployment }) => {
    for (const server of deployment.managers) server.recordsOutages = true;
  });
}

/** Returns the lengths of the outages that the page shows. */
async function shownOutages(cluster: VirtualCluster): Promise<number[]> {
  await cluster.run(10_000);
  const { moments } = await apiOf(cluster)("GET /dashboard/history");
  const states = expandRecords(moments);
  assertEquals(states.at(-1).gap, undefined, "a sample follows the outage");
  return gapsOf(states, Infinity).filter(({ value }) => value !== "unknown")
    .map(({ fromMs, untilMs }) => untilMs - fromMs);
}

async function assertOneOutage(cluster: VirtualCluster, downMs: number): Promise<void> {
  const shown = await shownOutages(cluster);
  const isRight = shown.length === 1 && shown[0] >= downMs - 1_000 &&
    shown[0] <= downMs + MAX_EXCESS_MS;
  assert(isRight, `${downMs} ms were shown as [${shown}]`);
}

function leaderOf({ deployment }: VirtualCluster) {
  return deployment.managers.find(({ running, node }) =>
    running && node.status().role === "leader"
  );
}

for (const managers of [1, 3]) {
  Deno.test(`the restart of a whole cluster of ${managers} is shown with its real length`, async () => {
    for (const upMs of [11_000, 32_000, 53_000]) {
      const cluster = await startServers(upMs, managers);
      await cluster.run(upMs);
      for (const manager of cluster.deployment.managers) manager.stop("kill");
      await cluster.run(10_000);
      for (const manager of cluster.deployment.managers) manager.start();
      await assertOneOutage(cluster, 10_000);
    }
  });
}

Deno.test("an outage is shown although the next leader is deposed before its first sample", async () => {
  for (const leadsMs of [0, 1_500, 3_000, 4_500]) {
    const cluster = await startServers(leadsMs, 3);
    const [, ...others] = cluster.deployment.managers;
    await cluster.run(20_000);
    for (const manager of others) manager.stop("kill");
    await cluster.run(20_000);
    for (const manager of others) manager.start();
    await cluster.until("there is a leader", () => leaderOf(cluster) !== undefined);
    const leader = leaderOf(cluster)!;
    await cluster.run(leadsMs);
    leader.stop("kill");
    await cluster.run(3_000);
    leader.start();
    const shown = await shownOutages(cluster);
    assert(shown.length === 1 && shown[0] >= 19_000, `${leadsMs}: [${shown}]`);
  }
});

Deno.test("an ordinary election is no outage", async () => {
  const cluster = await startServers(1, 3);
  for (let round = 0; round < 8; round += 1) {
    await cluster.run(10_000 + 500 * round);
    const leader = leaderOf(cluster)!;
    leader.stop("kill");
    await cluster.run(5_000);
    leader.start();
  }
  assertEquals(await shownOutages(cluster), []);
});
