/** These tests check retention on brokers that cannot reach the managers. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { holdFiles } from "../consensus/storage/hooks.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("a broker without managers deletes by age only after it has reconnected", async () => {
  const liveness = { intervalMs: 1_000, timeToDeadMs: 600_000, takeoverMs: 10_000 };
  const options = { managers: 1, brokers: 1, retentionEveryMs: 500, liveness };
  const cluster = await VirtualCluster.start(1, options);
  const { deployment, program: { clock, client } } = cluster;
  const firstOffsets = () =>
    Promise.all(["raised", "unchanged"].map((topic) => client.offset(topic, 0, "earliest")));
  await cluster.settle((async () => {
    for (const topic of ["raised", "unchanged"]) {
      await client.createTopic(topic, { retentionMs: 10_000 });
      await client.enqueue(topic, "m");
    }
    const reconnect = deployment.links.isolate("b1", ["m1"]);
    await client.alterTopic("raised", { retentionMs: 3_600_000 });
    await sleep(clock, 20_000);
    assertEquals(await firstOffsets(), [0, 0]);
    reconnect();
    await sleep(clock, 20_000);
    assertEquals(await firstOffsets(), [0, 1]);
  })());
});

Deno.test("a file in use is no reason to delete by a retention time that may be outdated", async () => {
  const liveness = { intervalMs: 1_000, timeToDeadMs: 600_000, takeoverMs: 10_000 };
  const options = { managers: 1, brokers: 1, retentionEveryMs: 500, liveness };
  const cluster = await VirtualCluster.start(1, options);
  const { deployment, program: { clock, client } } = cluster;
  const fillSegment = () => client.enqueue("raised", "m".repeat(70_000));
  await cluster.settle((async () => {
    await client.createTopic("raised", { retentionMs: 10_000 });
    for (let count = 0; count < 3; count += 1) await fillSegment();
    deployment.links.isolate("b1", ["m1"]);
    await client.alterTopic("raised", { retentionMs: 3_600_000 });
    await sleep(clock, 20_000);
    await fillSegment();
    const release = holdFiles(deployment.brokers[0].disk, "rename", /\.segment\.tmp$/);
    const delayed = [fillSegment(), fillSegment()];
    await sleep(clock, 3_000);
    release();
    await Promise.all(delayed);
    assertEquals(await client.offset("raised", 0, "earliest"), 0);
  })());
});
