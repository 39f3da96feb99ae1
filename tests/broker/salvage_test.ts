/** These tests salvage the corrupt logs of a single broker, on virtual time. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../lib/protocol/mod.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { jobCountsOf } from "../../lib/client/jobs/work_groups.ts";
import { NEXT_EPOCH, start } from "./salvage_world.ts";
import { readEvidence } from "../server/virtual_servers.ts";
import { explainCorruption } from "../../lib/monitor/explain/findings/corruption_findings.ts";

Deno.test("a corrupt batch before a checkpoint is reported, is the only loss, and leaves no ready job", async () => {
  const world = await start();
  const { cluster, client, send, messages } = world;
  await cluster.settle(client.createTopic("t"));
  const worker = client.process("t", { group: "g" }, () => {});
  await cluster.run(3_000);
  await cluster.settle(worker.stop());
  const sent = await world.sendMany(40);
  await world.corrupt("m5;");
  await cluster.run(10_000);
  const [finding] = explainCorruption(await cluster.settle(readEvidence(cluster)));
  assertStringIncludes(finding.text, "The log of t/0 on");
  await world.readUntilQuarantined();
  const { lostOffsets, isCut } = await world.salvage();
  assertEquals([lostOffsets, isCut], [[{ from: 5, to: 6 }], false]);
  await cluster.run(10_000);
  assertEquals(explainCorruption(await cluster.settle(readEvidence(cluster))), []);
  assertEquals((await cluster.settle(jobCountsOf(client, "g"))).counts.ready, 39);
  await send("new");
  assertEquals(await messages(), [...sent.toSpliced(5, 1), `${NEXT_EPOCH}:new`]);
  const handled = new Set<number>();
  client.process("t", { group: "g" }, ({ offset }) => void handled.add(offset));
  await cluster.until("all intact jobs have run", () => handled.size === 40);
});

Deno.test("a log is cut at a corrupt entry after its newest checkpoint", async () => {
  const world = await start();
  await world.cluster.settle(world.client.createTopic("t"));
  const sent = await world.sendMany(40);
  await world.corrupt("m37;");
  const { lostOffsets, isCut, endOffset, droppedEntries } = await world.salvage();
  assertEquals([lostOffsets, isCut, endOffset, droppedEntries], [[], true, 37, 2]);
  await world.send("new");
  assertEquals(await world.messages(), [...sent.slice(0, 37), `${NEXT_EPOCH}:new`]);
});

Deno.test("a corrupt header costs no message, whenever the power fails during the salvage", async () => {
  const world = await start();
  const { cluster, machine } = world;
  await cluster.settle(world.client.createTopic("t"));
  const sent = await world.sendMany(40);
  await cluster.run(3_000);
  await world.corruptAt(world.filesOf(".segment")[1], 70);
  await world.request();
  const epoch = () => machine.broker.hosting.get(world.recordOf().raftGroupId).manifest.epoch;
  let failures = 0;
  for (; epoch() === 1; failures += 1) {
    await cluster.run(2 * failures);
    machine.stop("power");
    machine.start();
  }
  assert(failures > 3);
  await world.untilLed();
  assertEquals(await world.messages(), sent);
});

Deno.test("a salvage keeps aborted messages hidden if their outcome is corrupt", async () => {
  const world = await start();
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  const failure = Promise.withResolvers<void>();
  const abort = client.transaction(async (transaction) => {
    // The second message does not fit into the batch of the first, which is therefore sent.
    for (const _ of [1, 2]) await transaction.produce("t", { value: new Uint8Array(600_000) });
    await failure.promise;
  });
  await cluster.run(3_000);
  failure.reject(new Error("abort"));
  await cluster.settle(abort.catch(() => {}));
  await cluster.run(3_000);
  const path = world.filesOf(".segment").at(-1);
  const closeEnd = machine.broker.servedReplica("t", 0).replica.store.activeSegmentBytes();
  await cluster.settle(client.transaction((one) => one.produce("t", { value: utf8("committed") })));
  await world.sendMany(20);
  const before = await world.messages();
  assertEquals(before[0], "1:committed");
  await world.corruptAt(path, closeEnd - 5);
  machine.broker.hosting.quarantine(
    machine.broker.hosting.get(world.recordOf().raftGroupId),
    new Error("corrupt"),
  );
  assertEquals((await world.salvage()).lostOffsets, []);
  assertEquals(await world.messages(), before);
});

Deno.test("a large batch is lost as a whole if one of its pieces is corrupt", async () => {
  const world = await start(2 ** 20);
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t", { maxMessageBytes: 4 * 2 ** 20 }));
  await world.send("before");
  await world.send("large".padEnd(1_500_000) + "second piece", "k");
  await world.send("after");
  await world.corrupt("second piece");
  await world.readUntilQuarantined();
  assertEquals((await world.salvage()).lostOffsets, [{ from: 1, to: 2 }]);
  assertEquals(await world.messages(), ["0:before", "2:after"]);
});

Deno.test("the copies of compaction after a cut are kept", async () => {
  const world = await start(2 ** 20);
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t", { compact: true }));
  const sent = await world.sendMany(10);
  const { replica, machine: state } = machine.broker.servedReplica("t", 0);
  replica.store.roll();
  await world.send("newest");
  await cluster.until(
    "the originals are deleted",
    () => !state.compactedBatches.isEmpty && replica.store.firstIndex() > 10,
  );
  await world.corrupt("newest");
  assertEquals((await world.salvage()).lostOffsets, []);
  assertEquals(await world.messages(), sent);
});

Deno.test("the store returns to its state before a corrupt entry, and reuses no revision", async () => {
  const world = await start();
  const { cluster, client: { kv } } = world;
  await cluster.settle(kv.set("kept", "1"));
  await cluster.settle(kv.set("undone", "2"));
  const lost = await cluster.settle(kv.set("later", "3"));
  const record = () => world.recordOf(COORDINATOR_TOPIC, STORE_PARTITION);
  await world.corrupt("undone", record());
  await world.salvage(COORDINATOR_TOPIC, STORE_PARTITION);
  const exists = async (key: string) => await cluster.settle(kv.get(key)) !== null;
  assertEquals([await exists("kept"), await exists("undone"), await exists("later")], [
    true,
    false,
    false,
  ]);
  const next = await cluster.settle(kv.set("next", "4"));
  assert(next.revision > lost.revision);
  // Without any file the store continues empty.
  world.machine.stop("kill");
  for (const { path } of world.machine.disk.durableFiles()) {
    if (
      path.startsWith("groups/") && path.endsWith(".segment") &&
      new TextDecoder().decode(world.machine.disk.contentOf(path).durable).includes(
        `${record().raftGroupId}@`,
      )
    ) {
      world.machine.disk.removeDurably(path);
    }
  }
  world.machine.start();
  await world.salvage(COORDINATOR_TOPIC, STORE_PARTITION);
  assert((await cluster.settle(kv.set("last", "5"))).revision > next.revision);
});

Deno.test("a coordinator partition continues from its state before a corrupt entry", async () => {
  const world = await start(2 ** 20);
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  const runs: number[] = [];
  const work = async (count: number) => {
    const worker = client.process("t", { group: "g" }, ({ offset }) => void runs.push(offset));
    await cluster.until("the jobs have run", () => runs.length >= count);
    await cluster.settle(worker.stop());
    await cluster.run(3_000);
  };
  await world.send("first");
  await work(1);
  const number = coordinatorPartitionOf("g");
  const position = machine.broker.servedReplica(COORDINATOR_TOPIC, number).replica.store
    .activeSegmentBytes();
  await world.send("second");
  await work(2);
  await world.corruptAt(
    world.filesOf(".segment", world.recordOf(COORDINATOR_TOPIC, number)).at(-1),
    position + 70,
  );
  assert((await world.salvage(COORDINATOR_TOPIC, number)).isCut);
  await work(3);
  assertEquals(runs, [0, 1, 1]);
});

Deno.test("consumers and workers pass a cut at offset 0, and count only the jobs that existed", async () => {
  const world = await start(2 ** 20);
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t"));
  const idle = client.process("t", { group: "workers" }, () => {});
  await cluster.run(3_000);
  await cluster.settle(idle.stop());
  await world.sendMany(5);
  const first = client.consumer("readers", ["t"]);
  await cluster.settle(first.next());
  await cluster.settle(first.next());
  await cluster.settle(first.stop());
  await cluster.run(5_000);
  await world.corrupt("m0;");
  assertEquals((await world.salvage()).endOffset, 0);
  await world.send("new");

  const lossEnds: number[] = [];
  const onLoss = ({ to }: { to: number }) => void lossEnds.push(to);
  const second = client.consumer("readers", ["t"], { onLoss });
  const { offset } = await cluster.settle(second.next());
  assertEquals([offset, lossEnds], [NEXT_EPOCH, [NEXT_EPOCH]]);

  const handled: number[] = [];
  client.process("t", { group: "workers" }, ({ offset }) => void handled.push(offset));
  await cluster.until("the new job has run", () => handled.length > 0);
  const { counts } = await cluster.settle(jobCountsOf(client, "workers"));
  assertEquals([handled, counts.lost], [[NEXT_EPOCH], 5]);
});

Deno.test("a reader passes a corrupt first batch, whatever it does when it is behind", async () => {
  const world = await start();
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t"));
  await world.sendMany(40);
  await world.corrupt("m0;");
  await world.readUntilQuarantined();
  await world.salvage();
  for (const onBehind of ["fail", "latest"] as const) {
    const losses: number[][] = [];
    const reader = client.reader("t", 0, {
      from: 0,
      onBehind,
      onLoss: (...ends) => losses.push(ends),
    });
    const { value } = await cluster.settle(reader[Symbol.asyncIterator]().next());
    assertEquals([value.offset, losses], [1, [[0, 1]]]);
  }
});
