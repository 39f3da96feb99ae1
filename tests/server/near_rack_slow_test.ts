/** These tests let the leaders of queues follow their application, on virtual time. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { NEAR_RACKS_LEVEL } from "../../lib/base/levels.ts";
import { statusLines } from "../../lib/cli/shared/cluster_view.ts";
import { MIN_ITERATIONS } from "../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../lib/consensus/net/handshake/scram.ts";
import { coordinatorPartitionOf } from "../../lib/protocol/jobs/coordinator_hash.ts";
import { addUserMethod, COORDINATOR_TOPIC, setLeaderRackMethod } from "../../lib/protocol/mod.ts";
import type { VirtualCluster } from "../support/virtual_cluster.ts";
import { leadersOf, NearApplication, queueLeaders, startServers } from "./near_application.ts";
import { readEvidence } from "./virtual_servers.ts";

/** Their coordinators begin on different servers. */
const QUEUES = ["jobs-0", "jobs-1", "jobs-2", "jobs-3"];

async function ledBy(cluster: VirtualCluster, server: number, withinMs = 90_000, queues = QUEUES) {
  const endMs = cluster.nowMs + withinMs;
  const isLed = () => queueLeaders(cluster, queues).every((leader) => leader === server);
  while (!isLed() && cluster.nowMs < endMs) await cluster.run(1_000);
  assert(isLed(), `server ${server} does not lead: ${queueLeaders(cluster, queues)}`);
}

async function staysFor(cluster: VirtualCluster, forMs: number) {
  const { placementVersion } = cluster.deployment.metadata!;
  await cluster.run(forMs);
  assertEquals(cluster.deployment.metadata!.placementVersion, placementVersion);
}

function assertSpread(cluster: VirtualCluster) {
  const leaders = Map.groupBy(leadersOf(cluster, COORDINATOR_TOPIC), (leader) => leader);
  assertEquals([...leaders.values()].map(({ length }) => length).sort(), [5, 5, 6]);
  for (const name of QUEUES) assertEquals(new Set(queueLeaders(cluster, [name])).size, 1);
}

async function statusOf(cluster: VirtualCluster): Promise<string> {
  const { status } = await cluster.settle(readEvidence(cluster));
  return statusLines(status, false, Infinity).join("\n");
}

function setLeaderRack(cluster: VirtualCluster, rack: string | null, isOff = false) {
  const { client } = cluster.program;
  const request = { requestId: client.newRequestId(), rack, isOff };
  return cluster.settle(client.managers.request(setLeaderRackMethod, request, 5_000));
}

Deno.test("queues follow after a minute, move on, and spread again; streams stay", async () => {
  const cluster = await startServers();
  await cluster.settle(cluster.createTopic("stream", 6));
  const application = await new NearApplication(cluster, "app").moveTo(0).work(QUEUES);
  await cluster.run(5_000);
  assertSpread(cluster);
  const streams = leadersOf(cluster, "stream");
  await staysFor(cluster, 55_000);
  await ledBy(cluster, 0, 25_000);
  assertMatch(await statusOf(cluster), /near rack: \S+, which is chosen to lead 4 queues/);
  assertEquals(leadersOf(cluster, "stream"), streams);
  application.isPaused = true;
  await staysFor(cluster, 90_000);
  application.moveTo(1).isPaused = false;
  await ledBy(cluster, 1, 120_000);
  application.moveTo(-1);
  await cluster.run(120_000);
  assertSpread(cluster);
  await staysFor(cluster, 90_000);
  assertEquals(leadersOf(cluster, "stream"), streams);
});

Deno.test("beyond three servers, queues get a replica near their workers", async () => {
  const cluster = await startServers(5);
  await new NearApplication(cluster, "app").moveTo(4).work(QUEUES);
  await ledBy(cluster, 4);
  await cluster.run(15_000);
  await staysFor(cluster, 30_000);
});

Deno.test("queues stay spread between two applications, and below the feature level", async () => {
  for (const [level, servers] of [[undefined, [0, 1]], [NEAR_RACKS_LEVEL - 1, [0]]] as const) {
    const cluster = await startServers(3, {}, level);
    for (const server of servers) {
      await new NearApplication(cluster, `app${server}`).moveTo(server).work(
        QUEUES.slice(0, 1),
        500,
      );
    }
    await cluster.run(5_000);
    await staysFor(cluster, 90_000);
    assertEquals(cluster.deployment.metadata!.nearRacks.size, 0);
  }
});

Deno.test("a near server has a probation after a crash, and is barred after an overload", async () => {
  const cluster = await startServers();
  await new NearApplication(cluster, "app").moveTo(0).work(QUEUES);
  await ledBy(cluster, 0);
  const [server] = cluster.deployment.brokers;
  server.stop("kill");
  await cluster.run(1_000);
  server.start();
  await cluster.run(20_000);
  assert(!queueLeaders(cluster, QUEUES).includes(0));
  for (const name of QUEUES) assertEquals(new Set(queueLeaders(cluster, [name])).size, 1);
  assertMatch(await statusOf(cluster), /near rack: .* must first run for a while/);
  await ledBy(cluster, 0, 20_000);
  const { loopDelay } = server.broker!.process;
  Object.defineProperty(loopDelay, "sustainedMs", { value: 30, configurable: true });
  await cluster.run(5_000);
  Reflect.deleteProperty(loopDelay, "sustainedMs");
  assertSpread(cluster);
  assertMatch(await statusOf(cluster), /was overloaded, and gets no queues for 60 minutes/);
  await staysFor(cluster, 90_000);
  await setLeaderRack(cluster, null);
  await ledBy(cluster, 0);
});

Deno.test("no leader moves while a server is late, and an operator overrides the choice", async () => {
  const cluster = await startServers(3, { racks: 3 });
  const { brokers } = cluster.deployment;
  const { loopDelay } = brokers[0].broker!.process;
  Object.defineProperty(loopDelay, "sustainedMs", { value: 12, configurable: true });
  await new NearApplication(cluster, "app").moveTo(0).work(QUEUES);
  await cluster.run(5_000);
  await staysFor(cluster, 85_000);
  Reflect.deleteProperty(loopDelay, "sustainedMs");
  await ledBy(cluster, 0);
  await setLeaderRack(cluster, null, true);
  await cluster.run(5_000);
  assertSpread(cluster);
  assertMatch(await statusOf(cluster), /leader rack: off/);
  await staysFor(cluster, 85_000);
  await setLeaderRack(cluster, brokers[2].rack);
  await ledBy(cluster, 2, 10_000);
  await staysFor(cluster, 85_000);
});

Deno.test("a user with one queue moves it only if that moves no other queue", async () => {
  const cluster = await startServers();
  const [alone, shared] = QUEUES;
  const neighbour = Array.from({ length: 99 }, (_, at) => `other-${at}`)
    .find((name) => coordinatorPartitionOf(name) === coordinatorPartitionOf(shared))!;
  const password = "a long password";
  const verifiers = verifiersOf(password, () => new Uint8Array(16), MIN_ITERATIONS);
  const root = new NearApplication(cluster, "root", { user: "root", password });
  for (const [user, topics] of [["root", "*"], ["tenant", "jobs-*"]]) {
    const { client } = user === "root" ? cluster.program : root.program;
    const request = {
      requestId: user,
      user,
      verifiers,
      grants: [{ right: "admin", topics }],
    } as const;
    await cluster.settle(client.managers.request(addUserMethod, request, 5_000));
    await cluster.run(2_000);
  }
  await cluster.settle(root.program.client.queue(neighbour, { history: false }).add(1));
  const before = leadersOf(cluster, COORDINATOR_TOPIC);
  const own = [alone, shared].map((name) => before[coordinatorPartitionOf(name)]);
  const server = [0, 1, 2].find((at) => !own.includes(at))!;
  const tenant = new NearApplication(cluster, "tenant", { user: "tenant", password });
  await tenant.moveTo(server).work([alone, shared]);
  await ledBy(cluster, server, 90_000, [alone]);
  await cluster.run(20_000);
  const expected = before.with(coordinatorPartitionOf(alone), server);
  assertEquals(leadersOf(cluster, COORDINATOR_TOPIC), expected);
  await root.moveTo(server).work([neighbour]);
  await ledBy(cluster, server, 90_000, [shared, neighbour]);
});
