/** An expiry applies until a job starts, and no longer once somebody has retried the dead job. */

import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import { Clocks } from "../../../lib/verify/sim/mix/clocks.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

Deno.test("a dead job that is retried after its expiry runs, with all its retries", async () => {
  for (const [maxLevel, expected] of [[9, ["expired", 2]], [undefined, ["done", 4]]]) {
    const cluster = await VirtualCluster.start(1, { brokers: 1, managers: 1 }, maxLevel);
    const queue = cluster.program.client.queue("texts", { retries: 1, backoffMs: 100 });
    let runs = 0;
    queue.process(() => (runs += 1) < 4 ? Promise.reject(new Error("503")) : 1, { onError() {} });
    const job = await cluster.settle(queue.add(null, { expiresInMs: 10_000 }));
    await cluster.run(20_000);
    assertEquals(await cluster.settle(queue.retry({ state: "dead" })), 1);
    await cluster.run(5_000);
    assertEquals([(await cluster.settle(job.status())).state, runs], expected);
  }
});

Deno.test("a snapshot and a backup keep the mark of a retried job", () => {
  const table = WorkTable.beginAt(0);
  const kinds = ["admit", "lease", "reject", "revive", "lease", "retry"];
  for (const [index, kind] of kinds.entries()) {
    const change = { kind, from: 0, to: 1, delivery: index - 1, untilMs: 0, priority: "normal" };
    table.apply(change, { index, timeMs: 1, level: 10 });
  }
  for (const copy of [table, WorkTable.restore(table.store()), WorkTable.of(table.save())]) {
    const { state, attempts, wasRevived } = copy.at(0);
    assertEquals([state, attempts, wasRevived], ["waiting", 1, true]);
  }
});

Deno.test("a prefetched job does not start after its expiry", async () => {
  const cluster = await VirtualCluster.start(1, { brokers: 1, managers: 1 });
  new Clocks(cluster.deployment).synchronize();
  await cluster.run(120_000);
  const { client, clock } = cluster.program;
  const queue = client.queue("codes");
  const ran = [];
  let expiresAtMs = 0;
  const worker = queue.process(async ({ data }) => {
    if (data === "slow") await sleep(clock, expiresAtMs + 50 - clock.wallMs());
    if (data !== "quick") ran.push(data);
  }, { concurrency: 1 });
  await cluster.settle(worker.ready.then(() => queue.add("quick")).then((job) => job.result()));
  // The quick jobs make the worker prefetch.
  const quick = Array.from({ length: 200 }, () => ({ data: "quick" }));
  const others = [{ data: "slow" }, { data: "code", expiresInMs: 700 }, { data: "last" }];
  expiresAtMs = clock.wallMs() + 700;
  const [code, last] = (await cluster.settle(queue.addMany([...quick, ...others]))).slice(-2);
  await cluster.run(expiresAtMs - 100 - clock.wallMs());
  assertEquals((await cluster.settle(code.status())).state, "running", "it is prefetched");
  await cluster.settle(last.result());
  await cluster.run(2_000);
  assertEquals([ran, (await cluster.settle(code.status())).state], [["slow", "last"], "expired"]);
});
