/** These tests check, with servers on virtual time, what becomes of the value that a handler returns. */

import { assertEquals, assertRejects } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const QUIET = { onError() {} };
const start = (maxLevel?: number) => VirtualCluster.start(1, { brokers: 1, managers: 1 }, maxLevel);

Deno.test("a job whose result JSON would change is done, and only result() rejects", async () => {
  for (const maxLevel of [9, undefined]) {
    const cluster = await start(maxLevel);
    const queue = cluster.program.client.queue("mail");
    let runs = 0;
    queue.process(() => ({ runs: runs += 1, accepted: new Set(["ann"]) }));
    const job = await cluster.settle(queue.add(null));
    const error = await assertRejects(() => cluster.settle(job.result()), Error, "value.accepted");
    const { state, result } = await cluster.settle(job.status());
    assertEquals([error.code, state, result, runs], ["invalid_argument", "done", undefined, 1]);
  }
});

Deno.test("a job whose handler returns a list of promises is dead, even without results", async () => {
  const cluster = await start();
  const { client } = cluster.program;
  const forgetful = () => [1, 2].map(() => new Promise(() => {}));
  await cluster.settle(cluster.createTopic("bare"));
  client.queue("queue", { keepResultsMs: 0 }).process(forgetful, QUIET);
  client.process(["bare"], { group: "bare", ...QUIET }, forgetful);
  await cluster.settle(client.queue("queue", { keepResultsMs: 0 }).add(null));
  await cluster.settle(client.enqueue("bare", "1"));
  await cluster.run(5_000);
  for (const group of ["queue", "bare"]) {
    assertEquals((await cluster.settle(client.jobs(group).counts())).dead, 1, group);
  }
});

Deno.test("consumer.each commits no message whose handler has returned a list of promises", async () => {
  const cluster = await start();
  const { client } = cluster.program;
  await cluster.settle(cluster.createTopic("orders"));
  for (const order of ["tea", "rice"]) await cluster.settle(client.enqueue("orders", order));
  const each = client.consumer("billing", ["orders"])
    .each(({ offset }) => offset === 0 ? new Map() : [Promise.resolve()]);
  await assertRejects(() => cluster.settle(each), Error, "Promise.all");
  assertEquals((await cluster.settle(client.consumer("billing", ["orders"]).next())).offset, 1);
});
