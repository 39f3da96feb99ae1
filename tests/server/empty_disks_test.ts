/** These tests restart servers on empty disks, as a supervisor does, on virtual time. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { request } from "../../lib/verify/sim/deployment/http.ts";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions } from "./virtual_servers.ts";

const token = "the token of the cluster";

async function threeServers(seed: number): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start(seed, {
    ...serversOptions(3),
    syncMs: [5, 20],
    token,
  });
  await cluster.settle(cluster.createTopic("t", 4));
  await cluster.run(3_000);
  return cluster;
}

function restartEmpty(server): void {
  server.stop("kill");
  server.wipe();
  server.start();
}

function probe(cluster: VirtualCluster, { address }, query: string): Promise<number> {
  const response = request(cluster.program.sockets, address, `GET /health/ready${query}`, "");
  return cluster.settle(response.then(({ status }) => status, () => 0));
}

Deno.test("a server on an empty disk has caught up only when it votes in every Raft group", async () => {
  const cluster = await threeServers(1);
  const { deployment } = cluster;
  const [emptied, evicted] = deployment.machines;
  const groups = evicted.replicas().map(({ group }) => group);
  assert(groups.includes(METADATA_GROUP));
  restartEmpty(emptied);
  let wasReadyEarlier = false;
  const untilMs = cluster.nowMs + 60_000;
  while (await probe(cluster, emptied, "?caught_up=true") !== 200) {
    assert(cluster.nowMs < untilMs, "the server catches up");
    wasReadyEarlier ||= await probe(cluster, emptied, "?unknown=1") === 200;
    await cluster.run(50);
  }
  assert(wasReadyEarlier, "the probe without the parameter does not wait");
  for (const group of groups) {
    const { id, membership } = emptied.replica(group)!.status();
    assert(membership.voters.includes(id) && membership.outgoing.length === 0, group);
  }
  evicted.stop("kill");
  await cluster.run(15_000);
  assert(groups.every((group) => deployment.leader(group) !== null));
  // The third server is asked for the first time, while another one is down.
  for (const server of [emptied, deployment.machines[2]]) {
    assertEquals(await probe(cluster, server, "?caught_up=true"), 200);
  }
});

Deno.test("explain tells lost disks from a broken network, and advises a recovery only if it must", async () => {
  const cluster = await threeServers(3);
  const [, second, third] = cluster.deployment.machines;
  const withToken = new ClientProcess(cluster.deployment, "admin", cluster.random.fork(), {
    token,
  });
  const headline = async (program = withToken) =>
    explainCluster(await cluster.settle(readEvidence({ program })))[0];
  second.stop("kill");
  restartEmpty(third);
  await cluster.run(3_000);
  for (const program of [withToken, cluster.program]) {
    assertMatch((await headline(program)).advice!, /^Bring back s2\./);
  }
  second.wipe();
  second.start();
  await cluster.run(3_000);
  const { text, fact, advice } = await headline();
  assertMatch(text, /Writes have stopped for 4 of 4 partitions$/);
  assertMatch(fact, /^s2 .* has lost its data.*; s3 .* has lost its data/);
  assertMatch(advice!, /recover from a survivor.*lost-majority/);
  // An empty server tells a client without a token nothing.
  const anonymous = await headline(cluster.program);
  assertMatch(anonymous.text, /Partitions may have stopped/);
  assertMatch(anonymous.advice!, /^Check whether s2 and s3 started on an empty disk/);
});
