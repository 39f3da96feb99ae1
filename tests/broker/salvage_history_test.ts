/** These tests salvage logs that contain restarts, deletions, transactions and unfinished jobs. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { deleteBefore } from "../../lib/broker/retention/retention.ts";
import { NEXT_EPOCH, start } from "./salvage_world.ts";

Deno.test("a corrupt batch just before a restart does not cost the batches before it", async () => {
  const world = await start();
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  for (let at = 0; at < 10; at += 1) await world.send(`early${at};`);
  machine.stop("kill");
  machine.start();
  await world.sendMany(30);
  await world.corrupt("early9;");
  await world.readUntilQuarantined();
  assertEquals((await world.salvage()).lostOffsets, [{ from: 9, to: 10 }]);
});

Deno.test("a deletion that reaches beyond the cut still applies", async () => {
  const world = await start(2 ** 20);
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  // The transaction raises the partition to a level at which deletions name an offset.
  await cluster.settle(client.transaction((one) => one.produce("t", { value: utf8("first") })));
  await world.sendMany(10);
  await cluster.settle(deleteBefore(machine.broker.servedReplica("t", 0), 11));
  await world.corrupt("m7;");
  assertEquals((await world.salvage()).lostOffsets, []);
  await world.send("new");
  assertEquals(await world.messages(), [`${NEXT_EPOCH}:new`]);
});

Deno.test("a transaction whose abort follows the cut stays hidden, and blocks no reader", async () => {
  const world = await start(2 ** 22);
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t"));
  const failure = Promise.withResolvers<void>();
  const abort = client.transaction(async (transaction) => {
    // The second message does not fit into the batch of the first, which is therefore sent.
    const value = utf8("aborted".padEnd(600_000));
    for (const _ of [1, 2]) await transaction.produce("t", { value });
    await failure.promise;
  }, { id: "x" });
  await cluster.run(3_000);
  await world.send("corrupt");
  failure.reject(new Error("abort"));
  await cluster.settle(abort.catch(() => {}));
  await world.corrupt("corrupt");
  await world.salvage();
  await world.send("new");
  const beforeCommit = await world.messages();
  const value = utf8("committed");
  await cluster.settle(client.transaction((one) => one.produce("t", { value }), { id: "x" }));
  await cluster.run(3_000);
  assertEquals(await world.messages(), [`${NEXT_EPOCH}:new`, `${NEXT_EPOCH + 1}:committed`]);
  assertEquals(beforeCommit, [`${NEXT_EPOCH}:new`]);
});

for (const [lost, place, kept] of [[5, "in a gap", 39], [37, "at the cut", 37]] as const) {
  Deno.test(`a job that awaits a retry and is lost ${place} does not block its key`, async () => {
    const world = await start();
    const { cluster, client } = world;
    await cluster.settle(client.createTopic("t"));
    const done = new Set<number>();
    const work = (failing: number) =>
      client.process("t", { group: "g", ordered: true, backoffMs: 20_000 }, ({ offset }) => {
        if (offset === failing) throw new Error("fails");
        done.add(offset);
      });
    const worker = work(lost);
    await cluster.run(3_000);
    for (let at = 0; at < 40; at += 1) await world.send(`m${at};`, at < lost ? `k${at}` : "k");
    await cluster.run(1_000);
    await cluster.settle(worker.stop());
    await world.corrupt(`m${lost};`);
    await world.readUntilQuarantined();
    await world.salvage();
    await world.send("new", "k");
    work(-1);
    await cluster.until("the new job has run", () => done.has(NEXT_EPOCH));
    assertEquals(done.size, kept + 1);
  });
}

Deno.test("a salvaged log can be salvaged again, and its messages expire", async () => {
  const world = await start();
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t"));
  const sent = await world.sendMany(60);
  for (const text of ["m5;", "m20;"]) {
    await world.corrupt(text);
    await world.readUntilQuarantined();
    await world.salvage();
  }
  assertEquals(await world.messages(), sent.toSpliced(20, 1).toSpliced(5, 1));
  await cluster.settle(client.alterTopic("t", { retentionMs: 5_000 }));
  await cluster.run(20_000);
  assertEquals(await world.messages(), []);
});

Deno.test("a log whose newest segment is missing is reported as cut", async () => {
  const world = await start();
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  await world.sendMany(40);
  await cluster.run(12_000);
  const path = world.filesOf(".segment").at(-1);
  machine.stop("kill");
  machine.disk.removeDurably(path);
  machine.start();
  const { isCut, endOffset } = await world.salvage();
  assert(isCut && endOffset < 40);
});
