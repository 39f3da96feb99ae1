/** Compaction would delete unfinished jobs, so no path lets the two meet. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { compactionOf, configureTopicMethod, UNTIL_DONE } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const COMPACT = { name: "cleanup.policy", value: "compact" };

async function refused(call: Promise<unknown>): Promise<void> {
  const error = await assertRejects(() => call, TrilogError, "would delete unfinished jobs");
  assertEquals(error.code, "invalid_argument");
}

Deno.test("no topic becomes both compacted and until-done, and no queue reads a compacted one", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { client } = cluster.program;
  await cluster.settle((async () => {
    await refused(client.createTopic("both", { compact: true, untilDone: true }));
    await client.createTopic("table", { compact: true });
    await refused(client.alterTopic("table", { untilDone: true }));
    await client.createTopic("mail", { untilDone: true });
    await refused(client.managers.request(configureTopicMethod, {
      requestId: "compact",
      name: "mail",
      retentionBytes: null,
      retentionMs: null,
      options: [COMPACT],
      ifChecksum: null,
    }, 5_000));
    await refused(client.jobs("readers").configure({ topics: ["mail", "table"] }));
    await refused(client.queue("table").add(1, { key: "a" }));
    const worker = client.work("table", { group: "workers" });
    await refused(worker.next());
    await worker.stop();
    assertEquals(await client.jobGroups(), []);
  })());
});

Deno.test("a stored topic with both settings is not compacted", () => {
  assertEquals(compactionOf([COMPACT])?.lagMs, 0);
  assertEquals(compactionOf([COMPACT, { name: UNTIL_DONE, value: "true" }]), null);
});
