/** This test checks that a broker shuts down in order while it creates replicas. */

import { assertEquals } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("shutdown: a new replica that cannot be synced does not abort it", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const [machine] = cluster.deployment.brokers;
  machine.broker!.hosting.create({
    topic: "mail",
    partition: 0,
    raftGroupId: "p/1/0",
    epoch: 1,
    bootstrap: null,
    assignedVersion: 0,
    rejoinFence: { term: 0, index: 0 },
  });
  machine.disk.failSyncs(1);
  await cluster.settle(machine.stopGracefully());
  assertEquals(machine.running, false);
  machine.start();
  await cluster.settle(cluster.createTopic("mail"));
  const { client } = cluster.program;
  await cluster.settle(client.enqueue("mail", "first"));
  assertEquals(await cluster.settle(client.offset("mail", 0, "latest")), 1);
});
