/** This test checks that the metrics of a new single server are complete. */

import { assertEquals } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

Deno.test("a single server reports open jobs before its first periodic maintenance", async () => {
  const cluster = await VirtualCluster.start(1, {
    ...serversOptions(1),
    brokers: 1,
    hasOracles: false,
  });
  const queue = cluster.program.client.queue("mail");
  await cluster.settle(queue.add(null));
  await cluster.settle(new Promise((resolve) => queue.process(() => resolve(null))));
  const { broker } = cluster.deployment.brokers[0];
  const families = await cluster.settle(broker.metricFamilies());
  assertEquals(broker.coordinatorLink.isReady, false);
  assertEquals(families.find(({ name }) => name === "trilog_work_open_jobs")?.samples.length, 1);
});
