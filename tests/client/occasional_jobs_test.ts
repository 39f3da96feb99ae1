/** These tests check what a job costs in a queue that has been idle. They run on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

async function idleQueue() {
  const cluster = await VirtualCluster.start(1, { brokers: 3, managers: 1 });
  const { client } = cluster.program;
  const queue = client.queue("mail");
  const handled = [];
  await cluster.settle(queue.process(({ data }) => handled.push(data), { concurrency: 1 }).ready);
  const runJob = () => cluster.settle(queue.add("x").then((job) => job.result()));
  // The second job raises the feature level of a partition that was created with the cluster.
  for (let job = 0; job < 2; job += 1) {
    await runJob();
    await cluster.run(12_000);
  }
  return { cluster, client, queue, handled, runJob };
}

Deno.test("an occasional job and its result wake no partition", async () => {
  const { cluster, runJob } = await idleQueue();
  const replicas = cluster.deployment.runningBrokers.flatMap((
    { hosting },
  ) => [...hosting.served()]).map(({ replica }) => replica);
  const before = replicas.map(({ awakeSinceMs }) => awakeSinceMs);
  assert(replicas.every(({ quiescent }) => quiescent));
  for (let job = 0; job < 5; job += 1) {
    await runJob();
    await cluster.run(1_500);
  }
  assertEquals(replicas.some(({ awakeSinceMs }, at) => awakeSinceMs !== before[at]), false);
});

Deno.test("only an add that depends on the metadata waits for its refresh, and none overtakes it", async () => {
  const { cluster, client, queue, handled } = await idleQueue();
  const request = client.managers.request.bind(client.managers);
  client.managers.request = (...call) => sleep(client.clock, 1_000).then(() => request(...call));
  const waits = async (add) => {
    await cluster.run(2_000);
    client.link.metadata.updatedAtMs = -Infinity;
    const startMs = client.clock.monotonicMs();
    await cluster.settle(add());
    return client.clock.monotonicMs() - startMs > 500;
  };
  assertEquals(await waits(() => queue.add("x")), false);
  for (const options of [{ key: "k" }, { id: "i" }, { delayMs: 1 }]) {
    assertEquals(await waits(() => queue.add("x", options)), true);
  }
  await waits(() => Promise.all([queue.add("first", { key: "k" }), queue.add("second")]));
  await cluster.run(1_000);
  assertEquals(handled.slice(-2), ["first", "second"]);
});

Deno.test("an idle client adds to a queue that was created again with fewer partitions", async () => {
  const cluster = await VirtualCluster.start(1, { brokers: 3, managers: 1 });
  const { client } = cluster.program;
  const admin = new ClientProcess(cluster.deployment, "admin", cluster.random.fork()).client;
  await cluster.settle(admin.queue("mail", { partitions: 8 }).add("x"));
  const queue = client.queue("mail");
  await cluster.settle(queue.add("x"));
  await cluster.settle(admin.queue("mail").delete({ force: true }));
  await cluster.settle(admin.queue("mail", { partitions: 1 }).add("x"));
  await cluster.run(10_000);
  const adds = [queue.add("first"), queue.add("second")];
  const jobs = await cluster.settle(Promise.all(adds));
  assertEquals(jobs.map(({ address }) => address), ["mail/0/1", "mail/0/2"]);
});
