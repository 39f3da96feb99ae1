/** These tests start a server on a copy whose coordinator knows jobs that the queue's log lacks. */

import { assertEquals, assertRejects } from "@std/assert";
import { CopiedServer } from "./copied_server.ts";

const SETTINGS = { version: 1, leaseMs: 5_000, retries: 20, backoffMs: 10 };
const OPTIONS = { concurrency: 2, stopOnSignal: false, onError() {} };
const MISSING = ["suspended", "running", "also running", "ready"];

async function unpackTornCopy(server: CopiedServer): Promise<void> {
  const { cluster, machine } = server;
  const program = server.newProgram();
  const orders = program.client.workflow("orders", SETTINGS);
  orders.process(
    (job) => job.data.includes("running") ? new Promise(() => {}) : job.waitFor("go"),
    OPTIONS,
  );
  const add = async (id: string) => {
    await cluster.settle(orders.add(id, { id }));
    await cluster.run(20_000);
    return server.moment();
  };
  const old = await add("kept");
  let recent = old;
  for (const id of MISSING) recent = await add(id);
  const { directory } = machine.broker!.hosting.all()
    .find(({ manifest }) => manifest.topic === "orders");
  // A recent journal would supply the missing messages.
  const isOfQueue = ([path]) => path.startsWith(`broker/${directory}/`) || path.includes("journal");
  program.process.kill();
  machine.stop("kill");
  const others = recent.entries().filter((file) => !isOfQueue(file));
  server.unpack(new Map([...old.entries().filter(isOfQueue), ...others]));
}

for (const workerDelayMs of [0, 60_000]) {
  Deno.test(`jobs without a message end as lost if a worker comes after ${workerDelayMs} ms`, async () => {
    const server = await CopiedServer.start(1);
    const { cluster, machine } = server;
    await unpackTornCopy(server);
    machine.start();
    await server.untilReady();
    await cluster.run(workerDelayMs);
    const orders = server.newProgram().client.workflow("orders", SETTINGS);
    orders.process((job) => job.waitFor("go"), OPTIONS);
    await cluster.settle(orders.job({ id: "kept" }).signal("go"));
    await cluster.settle(orders.job({ id: "kept" }).result());
    for (const id of MISSING) {
      const error = await cluster.settle(assertRejects(() => orders.job({ id }).result()), 100_000);
      assertEquals([id, error.code, error.state], [id, "job_failed", "lost"]);
    }
    assertEquals((await cluster.settle(orders.counts())).lost, MISSING.length);
  });
}
