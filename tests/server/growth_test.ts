/**
 * These tests check what `cluster status` reports and waits for while servers join and fail, on
 * virtual time.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { clusterStatusMethod, createCoordinatorTopicMethod } from "../../lib/protocol/mod.ts";
import { statusLines } from "../../lib/cli/shared/cluster_view.ts";
import { waitForFaultTolerance } from "../../lib/cli/cluster/status_wait.ts";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions, startServer } from "./virtual_servers.ts";

/** Starts one server with a topic and the coordinator partitions. Its disks sync slowly. */
async function loneServer(seed: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start(seed, { ...serversOptions(1), syncMs: [5, 20] });
  await cluster.settle(cluster.createTopic("t", 2));
  const { managers } = cluster.program.client;
  await cluster.settle(managers.request(createCoordinatorTopicMethod, { topics: ["t"] }, 10_000));
  await cluster.run(3_000);
  return cluster;
}

async function wait(cluster: VirtualCluster, timeoutMs?: number) {
  const reports: string[] = [];
  const advice: string[] = [];
  const result = await cluster.settle(waitForFaultTolerance({
    clock: cluster.program.clock,
    read: () => readEvidence(cluster),
    report: (reason) => reports.push(reason),
    advise: (text) => advice.push(text),
    timeoutMs,
    signal: new AbortController().signal,
  }));
  return { ...result, reports, advice };
}

/** Returns the Raft groups in which fewer than three existing replicas are committed voters. */
function fragileGroups({ deployment }: VirtualCluster): string[] {
  const groups = new Set(deployment.machines.flatMap((one) => one.replicas().map((r) => r.group)));
  return [...groups].filter((group) => {
    const status = deployment.leader(group)?.replica.status();
    if (status === undefined) return false;
    const { membership: { voters, outgoing }, membershipIndex, commit } = status;
    const present = deployment.machines.map((one) => one.replica(group)?.status().id ?? "");
    return outgoing.length > 0 || membershipIndex > commit ||
      voters.filter((id) => present.includes(id)).length < 3;
  });
}

Deno.test("during growth the status is never HEALTHY before every Raft group has three voters", async () => {
  const cluster = await loneServer(1);
  const read = () => {
    const request = { consistency: "linearizable" } as const;
    const { managers } = cluster.program.client;
    return cluster.settle(managers.request(clusterStatusMethod, request, 10_000));
  };
  const firstLine = async () => statusLines(await read(), false, Infinity)[0];
  assertEquals(await firstLine(), "HEALTHY: 1 broker alive; 2 partitions ok; all have one replica");
  startServer(cluster, 2);
  await cluster.run(10_000);
  assertEquals(
    await firstLine(),
    "BUSY: the first server (s1) must not fail yet: it is the only voter for the managers and " +
      "18 of 18 partitions; 2 brokers alive; 2 partitions ok; all have 2 replicas",
  );
  startServer(cluster, 3);
  const untilMs = cluster.nowMs + 30_000;
  for (;;) {
    assert(cluster.nowMs < untilMs, "the cluster grows");
    const status = await read();
    const [line] = statusLines(status, false, Infinity);
    if (status.managers.filter(({ role }) => role !== "learner").length === 3) {
      assert(!fragileGroups(cluster).includes(METADATA_GROUP), "the managers' votes are committed");
    }
    if (line.startsWith("HEALTHY")) break;
    if (fragileGroups(cluster).length > 0) assertStringIncludes(line, "(s1) must not fail yet");
    await cluster.run(2);
  }
  assertEquals(fragileGroups(cluster), []);
});

Deno.test("--wait blocks for one server and for two, and when it returns the first may be lost", async () => {
  const cluster = await loneServer(2);
  const alone = await wait(cluster, 5_000);
  assertEquals([alone.kind, alone.reports], [
    "timed_out",
    ["s1 is the only server; two more have to join"],
  ]);
  assertEquals(alone.advice.length, 1);
  assertStringIncludes(alone.advice[0], "`trilog cluster status` without --wait");
  startServer(cluster, 2);
  const two = await wait(cluster, 10_000);
  assert(two.kind === "timed_out");
  assertStringIncludes(two.message, "a third server has to join");
  startServer(cluster, 3);
  const three = await wait(cluster);
  assertEquals([three.kind, three.advice], ["tolerant", []]);
  assertEquals(fragileGroups(cluster), []);
  const [first] = cluster.deployment.brokers;
  const groups = first.replicas().map(({ group }) => group);
  first.stop("power");
  const haveLeaders = () => groups.every((group) => cluster.deployment.leader(group) !== null);
  await cluster.until("all groups elect other leaders", haveLeaders);
});

Deno.test("--wait does not trust the last heartbeat of a server whose disk was just replaced", async () => {
  const cluster = await VirtualCluster.start(3, serversOptions(3));
  await cluster.settle(cluster.createTopic("t", 2));
  assertEquals((await wait(cluster)).kind, "tolerant");
  const { deployment } = cluster;
  const server = deployment.machines.find((one) => !one.replica(METADATA_GROUP)!.isLeader)!;
  server.stop("kill");
  server.wipe();
  server.start();
  assertEquals((await wait(cluster)).kind, "tolerant");
  assertEquals(fragileGroups(cluster), []);
});

Deno.test("--wait outlasts a time in which no manager answers", async () => {
  const cluster = await VirtualCluster.start(4, serversOptions(3));
  const { machines } = cluster.deployment;
  for (const server of machines) server.stop("kill");
  const down = await wait(cluster, 10_000);
  assert(down.kind === "timed_out");
  assertEquals([down.evidence, down.reports], [null, ["no manager answers"]]);
  for (const server of machines) cluster.deployment.startLater(server, 10_000);
  assertEquals((await wait(cluster)).kind, "tolerant");
});
