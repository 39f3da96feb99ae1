/** These tests let the leader rack of three servers fail and return, on virtual time. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { statusLines } from "../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { setLeaderRackMethod } from "../../lib/protocol/mod.ts";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions } from "./virtual_servers.ts";

/** A queue, the two topics of its history, the coordinators and the key-value store. */
const PARTITIONS = 20;

/** The chosen server also leads the managers, so their memory is lost with it. */
async function ledFromOneRack() {
  const maintenance = { replaceAfterMs: 600_000, rebalancing: "auto" } as const;
  const options = { ...serversOptions(3), racks: 3, maintenance, hasOracles: false };
  const cluster = await VirtualCluster.start(1, options);
  const { deployment, program: { client } } = cluster;
  const use = () =>
    cluster.settle(Promise.all([client.queue("q").add(1), client.kv.set("k", "1")]));
  await use();
  const server = deployment.leader(METADATA_GROUP)!.machine;
  const led = () =>
    server.replicas().filter(({ group, isLeader }) => isLeader && group !== METADATA_GROUP).length;
  const untilLed = (ms: number) => cluster.until("the rack leads", () => led() === PARTITIONS, ms);
  const staysAway = async (ms: number) => {
    await cluster.runTo(cluster.nowMs + ms, () => led() > 0);
    assertEquals(led(), 0);
  };
  const request = { requestId: "set", rack: server.rack, isOff: false };
  await cluster.settle(client.managers.request(setLeaderRackMethod, request, 5_000));
  await untilLed(10_000);
  await cluster.run(2_000);
  return { cluster, deployment, server, use, untilLed, staysAway };
}

Deno.test("a leader rack in a crash loop leads nothing, and waits longer after a relapse", async () => {
  const { cluster, deployment, server, use, untilLed, staysAway } = await ledFromOneRack();
  for (const [how, downMs] of [["kill", 200], ["power", 12_000], ["kill", 2_000]] as const) {
    server.stop(how);
    await use();
    await cluster.run(downMs);
    server.start();
    await cluster.run(3_000);
    await staysAway(15_000);
  }
  const { status } = await cluster.settle(readEvidence(cluster));
  assertMatch(statusLines(status, false, Infinity).join("\n"), /leads 0 of 20 .* must first run/);
  await untilLed(20_000);
  await cluster.run(2_000);
  const others = deployment.brokers.filter((other) => other !== server).map(({ name }) => name);
  const reconnect = deployment.links.isolate(server.name, others);
  await cluster.run(4_000);
  reconnect();
  await cluster.run(3_000);
  await staysAway(45_000);
  await untilLed(25_000);
});

Deno.test("after a rolling restart, the leader rack leads a healthy cluster", async () => {
  const { cluster, deployment, use, untilLed } = await ledFromOneRack();
  const findings = async () =>
    explainCluster(await cluster.settle(readEvidence(cluster))).map(({ code }) => code);
  assertEquals(await findings(), ["healthy"]);
  for (const server of deployment.brokers) {
    await cluster.settle(server.stopGracefully());
    server.start();
    await use();
    await cluster.run(3_000);
  }
  await untilLed(40_000);
  await cluster.run(2_000);
  const lines = statusLines((await cluster.settle(readEvidence(cluster))).status, false, Infinity);
  assertMatch(lines[0], /^HEALTHY/);
  assert(lines.some((line) => line.endsWith("which leads 20 of 20 partitions")));
});
