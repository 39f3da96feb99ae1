/** Committed offsets need the coordinator partitions, which a new cluster may have to create first. */

import { assertEquals } from "@std/assert";
import { COORDINATOR_TOPIC, listGroupsMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

for (const downMs of [0, 60_000]) {
  Deno.test(`groups are listed and commit in a new cluster whose third broker is down for ${downMs} ms`, async () => {
    const cluster = await VirtualCluster.start(1, { managers: 1 });
    const { deployment, program: { client } } = cluster;
    deployment.brokers[2].stop("kill");
    await cluster.run(downMs);
    const request = { consistency: "linearizable" };
    const groups = async () =>
      (await cluster.settle(client.groups.request(listGroupsMethod, request, 10_000))).groups;
    assertEquals([await groups(), deployment.metadata.topics.has(COORDINATOR_TOPIC)], [[], false]);
    await cluster.settle(cluster.createTopic("t"));
    for (const value of ["a", "b"]) await cluster.settle(client.producer().send("t", { value }));
    const readAll = async (last) => {
      const [consumer, offsets] = [client.consumer("g", ["t"]), []];
      await consumer.each(({ offset }) => {
        if (offsets.push(offset) && offset === last) void consumer.stop();
      });
      return offsets;
    };
    assertEquals(await cluster.settle(readAll(1)), [0, 1]);
    await cluster.settle(client.producer().send("t", { value: "c" }));
    assertEquals(await cluster.settle(readAll(2)), [2]);
    assertEquals((await groups()).map(({ name }) => name), ["g"]);
  });
}
