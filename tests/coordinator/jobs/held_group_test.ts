/** These tests send commands to a group with early delivery just as its coordinator fails over. */

import { assertEquals } from "@std/assert";
import { namesOf } from "./model/drivers/driver.ts";
import { JobCluster } from "./model/job_cluster.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";

Deno.test("a cancellation that waits for a hold reports its job and frees the id", async () => {
  const names = namesOf({ isQueue: false });
  const cluster = await JobCluster.start(1, HIGHEST_LEVEL, names);
  const { client, virtual } = cluster;
  const add = () => client.enqueue(names.topic, "x", { id: "a" });
  const run = async () => {
    await cluster.createTopic(names.topic, 1);
    await client.jobs(names.group).configure({ topics: [names.topic] });
    const early = await cluster.deliverEarly();
    await add();
    await cluster.sleep(1_000);
    // With this, the hold and the entry together take longer than one attempt of a request.
    for (const { disk } of virtual.deployment.machines) disk.setSlow(200);
    early.leader()!.machine.stop("kill");
    const count = await client.jobs(names.group).cancel({ id: "a" });
    return [count, (await add()).duplicate];
  };
  assertEquals(await virtual.settle(run()), [1, false]);
});
