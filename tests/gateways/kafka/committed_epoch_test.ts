/** This test checks that a committed offset keeps its leader epoch on every path. */

import { assertEquals } from "@std/assert";
import {
  reserveGenerationMethod,
  storedOffsetMethod,
  storeOffsetMethod,
} from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

Deno.test("a commit keeps its leader epoch if it falls back to the partition of a new cluster", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  await cluster.settle(cluster.createTopic("orders"));
  const group = "billing";
  const reservation = { requestId: "reserve", group, topic: "orders" };
  const { born, generation } = await cluster.settle(
    client.managers.request(reserveGenerationMethod, reservation, 10_000),
  );
  // Without the option `group`, a request goes to the partition, as it does after a coordinator has
  // failed to respond.
  const options = { deadlineMs: 10_000 };
  const commit = { group, born, generation, offset: 0, metadata: "", member: "", leaderEpoch: 7 };
  await cluster.settle(client.partitionRequest("orders", 0, storeOffsetMethod, commit, options));
  const query = { group, born, generation: null };
  const { offset, leaderEpoch } = await cluster.settle(
    client.partitionRequest("orders", 0, storedOffsetMethod, query, options),
  );
  assertEquals([offset, leaderEpoch], [0, 7]);
});
