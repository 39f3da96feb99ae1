/** These tests recover a partition from a replica that lacks its last entries while parents run. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { destroyReplicas, recoverWithLoss } from "../../support/unclean_recovery.ts";
import { scenario } from "../jobs/results/scenario.ts";

const LOSSES = [
  ["the parents' coordinator", COORDINATOR_TOPIC, coordinatorPartitionOf("parents"), 1],
  ["the children's topic", "parts", 0, 2],
] as const;

for (const [name, topic, partition, survivor] of LOSSES) {
  Deno.test(`every parent ends after an unclean recovery of ${name}`, () =>
    scenario(async ({ world: { cluster }, client, wait }) => {
      const { deployment } = cluster;
      const [parents, parts] = ["parents", "parts"].map((name) =>
        client.queue(name, { steps: true, leaseMs: 2_000, retries: 20, backoffMs: 10 })
      );
      const options = { concurrency: 3, onError() {} };
      const workers = [
        parents.process(async (job) => {
          await job.sleep("turn", 1_000 + 50 * job.data);
          const outcomes = await job.children("all", [parts.child(0), parts.child(1)]);
          return outcomes.map(({ state }) => state);
        }, options),
        parts.process((job) => job.step("work", () => wait(30)), options),
      ];
      const jobs = [];
      while (jobs.length < 20) jobs.push(await parents.add(jobs.length));
      await wait(1_000);
      const lost = deployment.brokers.toSpliced(survivor, 1);
      const reconnect = deployment.links
        .isolate(deployment.brokers[survivor].name, lost.map(({ name }) => name));
      await wait(600);
      reconnect();
      destroyReplicas(deployment, { topic, partition }, lost);
      await recoverWithLoss(cluster.program, { topic, partition });
      jobs.push(await parents.add(0));
      const results = await Promise.all(jobs.map((job) => job.result({ timeoutMs: 200_000 })));
      assertEquals(results.flat().filter((state) => state !== "done" && state !== "lost"), []);
      assertEquals(results.at(-1), ["done", "done"]);
      await Promise.all(workers.map((worker) => worker.stop()));
    }));
}

Deno.test("a parent creates its children's queue again while only that queue's group is left", () =>
  scenario(async ({ client, wait }) => {
    const [parents, parts] = ["parents", "parts"].map((name) =>
      client.workflow(name, { version: 1, retries: 0, history: false })
    );
    const worker = parents.process((job) => job.children("all", [parts.child(0)]));
    await (await parents.add(0)).status().then(() => wait(5_000));
    await client.deleteTopic("parts", { acceptLoss: true });
    await wait(30_000);
    // Another program creates the topic, and has not yet started the group on it.
    await client.createTopic("parts");
    const job = await parents.add(0);
    await wait(10_000);
    assertEquals((await job.status()).state, "suspended");
    await worker.stop();
  }));
