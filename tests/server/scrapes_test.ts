/** These tests check the metrics that brokers collect from the coordinators. */

import { assert, assertEquals } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions } from "./virtual_servers.ts";

for (const brokers of [1, 3]) {
  Deno.test(`a cluster of ${brokers} reports open jobs before its first maintenance`, async () => {
    const options = { ...serversOptions(brokers), brokers, hasOracles: false };
    const cluster = await VirtualCluster.start(1, options);
    const queue = cluster.program.client.queue("mail");
    await cluster.settle(queue.add(null));
    await cluster.settle(new Promise((resolve) => queue.process(() => resolve(null))));
    const { broker } = cluster.deployment.brokers
      .find(({ broker }) => broker.servedReplica("mail", 0)?.replica.isLeader);
    const families = await cluster.settle(broker.metricFamilies());
    assertEquals(broker.coordinatorLink["isPrepared"], false);
    assertEquals(families.find(({ name }) => name === "trilog_work_open_jobs")?.samples.length, 1);
  });
}

Deno.test("brokers report their disks although some coordinators have no majority", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 5, hasOracles: false });
  await cluster.settle(cluster.createTopic("logs", 10));
  await cluster.run(12_000);
  const { brokers } = cluster.deployment;
  for (const broker of brokers.slice(3)) broker.stop("kill");
  for (const { disk } of brokers) disk.fill(0);
  await cluster.run(6_000);
  const { contacts } = await cluster.settle(readEvidence(cluster));
  assertEquals(["b1", "b2", "b3"].filter((id) => contacts.get(id).lacksMetrics), []);
  assert(await cluster.settle(cluster.program.client.deleteTopic("logs")));
});
