/** These tests check long polls whose server fails without closing its connections. */

import { assert, assertEquals } from "@std/assert";
import { raftGroupName } from "../../../../lib/broker/replicas/replica_manifest.ts";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { ClientProcess } from "../../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../../support/virtual_cluster.ts";

const WAIT = { timeoutMs: 8_000 };

/** Adds a job that ends after four seconds. Its worker has connections of its own. */
async function addJob(cluster: VirtualCluster) {
  const { deployment, program, random } = cluster;
  const job = await cluster.settle(program.client.queue("q").add(null));
  const { client, clock } = new ClientProcess(deployment, "worker", random.fork());
  client.queue("q").process(() => new Promise((done) => clock.after(4_000, () => done("value"))));
  const { partitions } = deployment.metadata!.topics.get(COORDINATOR_TOPIC)!;
  const raftGroup = raftGroupName(partitions[coordinatorPartitionOf("q")]);
  return { job, coordinator: () => deployment.leader(raftGroup)?.machine };
}

for (const brokers of [1, 3]) {
  Deno.test(`a wait gets its result after a reboot of the coordinator (${brokers} brokers)`, async () => {
    const cluster = await VirtualCluster.start(1, { managers: 1, brokers });
    const { job, coordinator } = await addJob(cluster);
    await cluster.run(1_000);
    const result = job.result(WAIT);
    await cluster.run(500);
    const rebooted = coordinator()!;
    cluster.deployment.crash(rebooted, "power", 700);
    await cluster.run(1_000);
    await cluster.until("the same broker leads again", () => coordinator() === rebooted, 6_000);
    assertEquals(await cluster.settle(result), "value");
  });
}

Deno.test("idle workers do not delay their client's search for a coordinator that hangs", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  for (let count = 0; count < 8; count += 1) {
    cluster.program.client.queue("idle").process(() => {});
  }
  await cluster.run(65_000);
  const { job, coordinator } = await addJob(cluster);
  const result = job.result(WAIT);
  const endMs = cluster.nowMs + WAIT.timeoutMs;
  await cluster.run(500);
  coordinator()!.process.pause();
  assertEquals(await cluster.settle(result), "value");
  assert(cluster.nowMs < endMs + 300, `the result was ${cluster.nowMs - endMs} ms late`);
});
