/** These tests check an unclean recovery on a disk that cannot hold all its logs twice. */

import { assertEquals } from "@std/assert";
import { destroyReplicas, recoverWithLoss } from "../support/unclean_recovery.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const PARTITIONS = [0, 1, 2, 3].map((partition) => ({ topic: "t", partition }));
const MESSAGES = 4;
const MESSAGE_BYTES = 250_000;
const LOG_BYTES = MESSAGES * MESSAGE_BYTES;

Deno.test("a survivor with room for only one more log recovers all its partitions", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 3 });
  const { deployment, program } = cluster;
  await cluster.settle(cluster.createTopic("t", PARTITIONS.length));
  const producer = program.client.producer();
  const value = new Uint8Array(MESSAGE_BYTES);
  for (const { partition } of PARTITIONS) {
    for (let sent = 0; sent < MESSAGES; sent += 1) {
      await cluster.settle(producer.send("t", { partition, value }));
    }
  }
  await cluster.run(3_000);
  const [survivor, ...lost] = deployment.brokers;
  survivor.disk.shrink(1.5 * LOG_BYTES);
  for (const partition of PARTITIONS) destroyReplicas(deployment, partition, lost);
  await cluster.settle(Promise.all(PARTITIONS.map((one) => recoverWithLoss(program, one))));
  const recovered = () => survivor.replicas().filter(({ group }) => group.endsWith("@2"));
  await cluster.until("all logs are copied", () => recovered().length === PARTITIONS.length);
  for (const { partition } of PARTITIONS) {
    await cluster.settle(producer.send("t", { partition, value: "after" }));
  }
  const sizes = [];
  const read = async () => {
    const consumer = program.client.consumer("readers", ["t"], { onLoss() {} });
    while (sizes.length < PARTITIONS.length * (MESSAGES + 1)) {
      sizes.push((await consumer.next()).value.length);
    }
    await consumer.stop();
  };
  await cluster.settle(read());
  assertEquals(sizes.filter((size) => size === MESSAGE_BYTES).length, PARTITIONS.length * MESSAGES);
});
