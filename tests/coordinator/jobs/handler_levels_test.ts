/** This test runs a handler against servers that support only feature level 2, on virtual time. */

import { assertEquals } from "@std/assert";
import { SECOND_LEVEL } from "../../../lib/base/stored_levels.ts";
import { describeWork } from "../../../lib/client/jobs/work_groups.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

Deno.test("at feature level 2, a handler prefetches and fails jobs although its errors are not stored", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1 }, SECOND_LEVEL);
  const { client } = cluster.program;
  await cluster.settle(client.createTopic("jobs", { untilDone: true }));
  const producer = client.producer();
  await cluster.settle(
    Promise.all(Array.from({ length: 50 }, () => producer.send("jobs", { value: "x" }))),
  );
  let runs = 0;
  const worker = client.process("jobs", { group: "g", retries: 1, backoffMs: 10 }, ({ offset }) => {
    runs += 1;
    if (offset === 7) throw new Error("no route");
  });
  await cluster.until("all jobs have run", () => runs === 51, 8_000);
  await cluster.settle(worker.stop());
  const [{ finished, dead, open }] = (await cluster.settle(describeWork(client, "g")))!.lanes;
  assertEquals({ finished, dead, open }, { finished: 49, dead: 1, open: 0 });
});
