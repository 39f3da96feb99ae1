/** Only a user who may cancel jobs can make a singleton job cancel one. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { idHashOf } from "../../../lib/client/jobs/job_ids.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { SEALED_EPOCH } from "../../../lib/protocol/batch/sealed_batch.ts";
import { successionHeader } from "../../../lib/protocol/jobs/singletons.ts";
import { appendUniqueMethod, produceMethod, takeIdMethod } from "../../../lib/protocol/mod.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { RawWorker } from "../../coordinator/workflows/raw_worker.ts";
import { failure } from "../../coordinator/jobs/results/scenario.ts";
import { SecuredCluster } from "./secured_cluster.ts";

const ADD = "POST /topics/orders/messages";
const FORGED = [
  { key: "trilog-id", value: utf8("x") },
  successionHeader({ kind: "replace", offset: 0 }),
];

/** The job `x` is at offset 0 of the queue `orders`, to which `web` may only produce. */
function withJob(test) {
  return SecuredCluster.run(async (cluster) => {
    const { client } = cluster.root;
    const jobs = client.jobs("orders");
    await jobs.configure({ topics: ["orders"], steps: true });
    const web = await cluster.addUser("web", "produce orders");
    await web.client.enqueue("orders", 1, { id: "x" });
    const states = async () => {
      await sleep(client.clock, 3_000);
      return (await jobs.list()).jobs.map(({ state }) => state);
    };
    await test({ cluster, web, jobs, states, worker: new RawWorker(client, "orders") });
  });
}

Deno.test("replace and follow need consume, in the library and over HTTP", () =>
  withJob(async ({ cluster, web, states }) => {
    const overHttp = async (singleton, request_id = "") =>
      JSON.parse(
        (await web.http(ADD, { text: "2", id: "x", singleton, request_id: singleton + request_id }))
          .body,
      );
    for (const singleton of ["replace", "follow"]) {
      await failure(web.client.enqueue("orders", 2, { id: "x", singleton }), "not_authorized");
      assertEquals((await overHttp(singleton)).code, "not_authorized");
    }
    assertEquals([(await overHttp("skip")).duplicate, await states()], [true, ["ready"]]);

    await cluster.setGrant(web, "consume orders", true);
    const first = await overHttp("replace", "again");
    assertEquals([first.address, await overHttp("replace", "again")], ["orders/0/1", first]);
    assertEquals(await states(), ["ready"]);
  }));

Deno.test("skip takes the id of a dead job, which a user without consume cannot remove", () =>
  withJob(async ({ web, jobs, states, worker }) => {
    await worker.report(await worker.take(), { outcome: "reject" });
    const { duplicate } = await web.client.enqueue("orders", 2, { id: "x", singleton: "skip" });
    assertEquals([duplicate, await states()], [false, ["dead", "ready"]]);
    const running = await worker.take();
    assertEquals(await jobs.retry({ state: "dead" }), 1);
    assertEquals(await worker.take(), undefined);
    await worker.report(running, { outcome: "done" });
    assertEquals((await worker.take()).offset, 0);
  }));

Deno.test("a header cancels nothing, and no sender can seal its own batch", () =>
  withJob(async ({ web: { client }, jobs }) => {
    const batchWith = (producerEpoch) => {
      const builder = new BatchBuilder();
      builder.add(null, utf8("2"), client.clock.wallMs(), FORGED);
      const producerId = FIRST_SINGLE_BATCH_PRODUCER_ID + 7;
      return builder.finish({ producerId, producerEpoch, baseSequence: 0 });
    };
    const send = (method, fields) =>
      client.partitionRequest("orders", 0, method, fields, { deadlineMs: 5_000 });
    const unique = {
      batch: batchWith(SEALED_EPOCH),
      idHash: idHashOf("y"),
      dueAtMs: 0,
      uniqueForMs: 1,
    };
    const refusal = "out_of_order_sequence";
    await failure(send(produceMethod, { batch: unique.batch, acks: "quorum" }), refusal);
    await failure(send(appendUniqueMethod, { ...unique, following: [], merged: null }), refusal);
    await failure(send(takeIdMethod, { ...unique, singleton: "skip" }), "invalid_argument");

    await send(takeIdMethod, { ...unique, batch: batchWith(0), singleton: "skip" });
    await client.enqueue("orders", 3, { headers: FORGED });
    await sleep(client.clock, 3_000);
    // The header only makes its own job wait.
    const { ready, delayed, cancelled } = await jobs.counts();
    assertEquals([ready, delayed, cancelled], [1, 2, 0]);
  }));
