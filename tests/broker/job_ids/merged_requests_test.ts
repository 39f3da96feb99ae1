/** These tests check the requests in which a client has merged the jobs of several calls. */

import { assertEquals } from "@std/assert";
import { encodeJob } from "../../../lib/client/jobs/enqueue.ts";
import { mergedRequest } from "../../../lib/client/jobs/job_ids.ts";
import { appendUniqueMethod } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

async function start() {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  await cluster.settle(cluster.createTopic("t"));
  return { cluster, client: cluster.program.client };
}

Deno.test(`concurrent jobs keep their order and find their duplicates`, async () => {
  const { cluster, client } = await start();
  await cluster.settle(client.enqueue("t", "first", { id: "first" }));
  // The second request has a duplicate, and the third has a single job.
  const ids = Array.from({ length: 201 }, (_, at) => at === 150 ? "7" : `${at}`);
  const added = await cluster.settle(
    Promise.all(ids.map((id) => client.enqueue("t", id, { id }))),
  );
  assertEquals(
    added,
    ids.map((_, at) => ({
      address: `t/0/${at === 150 ? 8 : at + Number(at < 150)}`,
      duplicate: at === 150,
    })),
  );
});

Deno.test("a merged request that is damaged or inconsistent stores nothing", async () => {
  const { cluster, client } = await start();
  const jobs = ["a", "b"].map((id, identity) => ({ ...encodeJob(id, { id }, 0), identity }));
  const { merged, ...request } = mergedRequest(jobs, 1);
  const codeOf = (changes, batch = request.batch) => {
    const changed = { ...request, batch, merged: { ...merged, ...changes } };
    const sent = client.partitionRequest("t", 0, appendUniqueMethod, changed, {
      deadlineMs: 5_000,
    });
    return cluster.settle(sent.then(({ offset }) => `stored at ${offset}`, ({ code }) => code));
  };
  const withoutIds = { idHashes: new Uint8Array(), dueAtMs: [], uniqueForMs: [] };
  assertEquals(await codeOf({ dueAtMs: [0] }), "malformed");
  assertEquals(await codeOf({ idHashes: merged.idHashes.subarray(1) }), "malformed");
  assertEquals(await codeOf({ producerIds: [merged.producerIds[0], 5] }), "malformed");
  assertEquals(await codeOf({ ...withoutIds, producerIds: [] }), "malformed");
  assertEquals(
    await codeOf({ ...withoutIds, producerIds: merged.producerIds.slice(1) }),
    "invalid_batch",
  );
  assertEquals(await codeOf({}, request.batch.with(-1, 0)), "invalid_batch");
  assertEquals(await codeOf({}), "stored at 0");
});
