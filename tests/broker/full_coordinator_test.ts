/** This test checks that a coordinator whose disk is full leaves results to the brokers with space. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("a result is stored although the coordinator's disk has just become full", async () => {
  const options = { managers: 1, brokers: 3, diskMarginBytes: 0 };
  const cluster = await VirtualCluster.start(1, options);
  const { program: { client }, deployment: { brokers } } = cluster;
  const mail = client.queue("mail", { keepResultsMs: 3_600_000 });
  const [begun, end] = [Promise.withResolvers(), Promise.withResolvers()];
  mail.process(() => (begun.resolve(), end.promise));
  const job = await cluster.settle(mail.add(0));
  await cluster.settle(begun.promise);
  await cluster.run(2_000);
  const partition = coordinatorPartitionOf("mail");
  brokers.find(({ broker }) => broker.servedReplica(COORDINATOR_TOPIC, partition).replica.isLeader)
    .disk.fill(0);
  await cluster.run(150);
  const result = "x".repeat(10_000);
  end.resolve(result);
  await cluster.run(10_000);
  assertEquals(await cluster.settle(job.result()), result);
});
