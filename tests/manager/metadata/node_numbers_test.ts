/** This test checks the numbers that identify brokers in Kafka's protocol. */

import { assertEquals } from "@std/assert";
import { numberNodes } from "../../../lib/manager/metadata/brokers.ts";
import { removeBroker } from "../../../lib/manager/metadata/drains.ts";
import { clusterOf } from "./fixture.ts";

Deno.test("a broker's name keeps its number, even after a removal and a restart", () => {
  const cluster = clusterOf(2);
  const numbers = () =>
    cluster.run(numberNodes, {}).nodes.map(({ id, number }) => `${id}=${number}`).join(" ");
  assertEquals(numbers(), "b1=1 b2=2");
  cluster.run(removeBroker, { broker: "b1" });
  cluster.register("b0");
  assertEquals(numbers(), "b0=3 b1=1 b2=2");
  assertEquals(cluster.restored().state.nodeNumbers, cluster.machine.state.nodeNumbers);
});
