/** This check runs the README's job with the TypeScript library. */

import { assertEquals } from "@std/assert";
import { Client } from "trilog/client";
import { processes } from "../../tools/harness/harness.ts";
import { QueueCluster } from "../../tools/harness/queue_cluster.ts";

processes.test("a job fails once, is retried, and returns its result", async (harness) => {
  const { bootstrap } = await QueueCluster.oneServer(harness);
  const client = await Client.connect({ bootstrap: [bootstrap] });
  try {
    const welcome = client.queue<string, string>("welcome", { retries: 5 });
    welcome.process((job) => {
      if (job.attempt === 1) throw new Error("The mail server is busy");
      return `Welcomed ${job.data}`;
    });
    assertEquals(await (await welcome.add("ann")).result(), "Welcomed ann");
  } finally {
    await client.close();
  }
});
