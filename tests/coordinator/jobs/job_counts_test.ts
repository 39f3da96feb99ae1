/** These tests check the counts of jobs in a cluster on virtual time, across crashes. */

import { assertEquals } from "@std/assert";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { describeWork } from "../../../lib/client/jobs/work_groups.ts";
import { jobCountsMethod } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

/** Sends ten jobs to two partitions, of which a worker completes one and then leaves. */
async function withBacklog(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start(1);
  const { client } = cluster.program;
  await cluster.settle(cluster.createTopic("jobs", 2));
  const producer = client.producer();
  const send = (at: number) => producer.send("jobs", { value: "job", partition: at % 2 });
  await cluster.settle(send(0));
  await cluster.settle((async () => {
    for await (const job of client.work("jobs", { group: "g", prefetch: 1 })) {
      await job.done();
      break;
    }
  })());
  await cluster.settle(Promise.all(Array.from({ length: 9 }, (_, at) => send(at + 1))));
  return cluster;
}

async function readyJobs(cluster: VirtualCluster): Promise<number[]> {
  const { counts, partitions } = await cluster.settle(
    callCoordinatorOf(cluster.program.client, "g", jobCountsMethod, { group: "g" }, 30_000),
  );
  assertEquals([counts.completed, counts.unscanned], [1, 0]);
  return [counts.ready, ...partitions.map(({ counts }) => counts.ready)];
}

function restartAll(cluster: VirtualCluster): void {
  for (const machine of cluster.deployment.machines) {
    machine.stop("kill");
    machine.start();
  }
}

Deno.test("the counts of a group without workers survive a crash of all servers", async () => {
  const cluster = await withBacklog();
  assertEquals(await readyJobs(cluster), [9, 4, 5]);
  restartAll(cluster);
  await cluster.run(5_000);
  assertEquals(await readyJobs(cluster), [9, 4, 5]);
  const { lanes } = (await cluster.settle(describeWork(cluster.program.client, "g")))!;
  const released = lanes.map(({ next, waiting, open }) => [next, waiting, open]);
  assertEquals(released, [[1, 0, 4], [0, 0, 5]]);
});
