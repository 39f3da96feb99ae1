/**
 * These tests check that a pause of all servers does not count towards any timeout or waiting
 * period.
 */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions, startServer } from "./virtual_servers.ts";

const HOURS_MS = 3 * 3_600_000;
const maintenance = { replaceAfterMs: 60_000, rebalancing: "off" } as const;
const liveness = { intervalMs: 1_000, timeToDeadMs: 4_000, takeoverMs: 60_000 };

async function pauseAll(cluster: VirtualCluster): Promise<void> {
  const { machines } = cluster.deployment;
  const processes = [cluster.program.process, ...machines.map(({ process }) => process)];
  for (const process of processes) process.pause();
  await cluster.run(HOURS_MS);
  for (const process of processes) process.resume();
}

Deno.test("a pause does not count towards --replace-after of a dead broker", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 4, maintenance, liveness });
  await cluster.settle(cluster.createTopic("t", 4));
  await cluster.run(2_000);
  const { deployment } = cluster;
  const [dead] = deployment.brokers;
  const id = dead.replicaId!;
  const replicasOnDead = () =>
    deployment.metadata!.topics.get("t")!.partitions.filter((one) => one.replicas.includes(id));
  dead.stop("kill");
  await cluster.run(10_000);
  await pauseAll(cluster);
  await cluster.run(10_000);
  assertEquals(replicasOnDead().length, 3);
  await cluster.until("it is replaced in the end", () => replicasOnDead().length === 0);
});

Deno.test("a voter that resumes a little later than the others keeps its vote", async () => {
  const cluster = await VirtualCluster.start(2, { ...serversOptions(3, 1), maintenance });
  startServer(cluster, 4);
  await cluster.run(5_000);
  const { deployment } = cluster;
  const leader = () => deployment.leader(METADATA_GROUP)!;
  const voters = () => leader().replica.raft.membership.voters.toSorted();
  const before = voters();
  const late = deployment.machines.find((one) => one !== leader().machine)!;
  // The change keeps the managers' group awake.
  await cluster.settle(cluster.createTopic("t"));
  await pauseAll(cluster);
  late.process.pause();
  await cluster.run(5_000);
  assertEquals(voters(), before);
});

Deno.test("a pause does not use up the hour in which an upgrade can be undone", async () => {
  const cluster = await VirtualCluster.start(3, { managers: 1, isUpgraded: true });
  const { deployment } = cluster;
  for (const machine of deployment.machines) {
    machine.maxLevel = HIGHEST_LEVEL;
    deployment.crash(machine, "kill", 10);
  }
  await cluster.run(10_000);
  await pauseAll(cluster);
  await cluster.run(10_000);
  assertEquals(deployment.leader(METADATA_GROUP)!.replica.level, SERVED_LEVEL);
});
