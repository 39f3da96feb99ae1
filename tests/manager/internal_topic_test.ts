/** These tests check that metrics exclude the internal topic. */

import { assertEquals } from "@std/assert";
import {
  COORDINATOR_PARTITIONS,
  createCoordinatorTopicMethod,
  metricsMethod,
} from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const deadlineMs = 10_000;

async function gauges(cluster: VirtualCluster, ...names: string[]): Promise<number[]> {
  const { managers } = cluster.program.client;
  const { families } = await cluster.settle(
    managers.request(metricsMethod, { asker: "test" }, deadlineMs),
  );
  return names.map((name) =>
    families.find((one) => one.name === `trilog_${name}`)!.samples[0].value
  );
}

Deno.test("the metrics of topics and partitions leave out the internal topic", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 });
  const { client: { managers } } = cluster.program;
  await cluster.settle(cluster.createTopic("orders", 2));
  await cluster.settle(managers.request(createCoordinatorTopicMethod, { topics: [] }, deadlineMs));
  assertEquals(await gauges(cluster, "topics", "partitions", "internal_partitions"), [
    1,
    2,
    COORDINATOR_PARTITIONS,
  ]);
  cluster.deployment.brokers[0].stop("kill");
  const brokers = () => cluster.deployment.metadata!.sortedBrokers();
  await cluster.until("a broker is declared dead", () => brokers().some(({ alive }) => !alive));
  const names = ["partitions_underreplicated", "internal_partitions_underreplicated"];
  assertEquals(await gauges(cluster, ...names), [2, COORDINATOR_PARTITIONS]);
});
