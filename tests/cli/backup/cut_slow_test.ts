/**
 * These tests check what a backup contains when transactions, compaction and retention run
 * concurrently with it.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { dequeueMethod } from "../../../lib/protocol/registrations/broker_methods.ts";
import { rejectsWith } from "../../support/refusals.ts";
import {
  beforeRequests,
  EAGER_COMPACTION,
  type Program,
  tableOf,
  World,
} from "../../support/backup_world.ts";

/**
 * A message with these headers fills a batch, so that the next message causes the batch to be sent.
 */
const headers = [{ key: "padding", value: "x".repeat(66_000) }];

/** Opens a transaction with one stored message in a topic. Resolving `end` commits it. */
async function openTransaction(world: World, topic: string) {
  const end = Promise.withResolvers<void>();
  const done = world.newProgram().client.transaction(async (transaction) => {
    for (const value of ["open", "open too"]) await transaction.produce(topic, { value, headers });
    await end.promise;
  }, { timeoutMs: 900_000 });
  const isOpen = () =>
    [...world.leaderOf(topic)?.served.machine.transactions.open ?? []].length > 0;
  await world.cluster.until("the transaction is open", isOpen);
  return { end, done };
}

/** Starts a backup that pauses after its first batch, until its process is resumed. */
async function pausedBackup(world: World, pinMs = 300_000) {
  let isFirst = true;
  const onBatch = ({ process }: Program) => {
    if (isFirst) process.pause();
    isFirst = false;
  };
  const backup = world.startBackup({ limits: { fetchBytes: 1, pinMs }, onBatch });
  await world.cluster.until("the backup copies", () => !isFirst);
  return backup;
}

Deno.test("a backup has the messages behind an open transaction, even if that commits during the copy", async () => {
  const world = await World.start(1);
  await world.createTopic("out");
  await world.produce("out", "before");
  const { end, done } = await openTransaction(world, "out");
  await world.produce("out", "behind");
  await world.commit("readers", "out", 1);
  const backup = await pausedBackup(world);
  end.resolve();
  await world.settle(done);
  await world.cluster.run(200);
  backup.process.resume();
  assertEquals(await world.settle(backup.done), { topics: 1, messages: 2 });
  const restored = await World.restored(backup.file);
  assertEquals([...(await restored.read("out")).values], [[0, "before"], [2, "behind"]]);
  assertEquals((await restored.committed("readers", "out")).offset, 1);
  await restored.produce("out", "new");
  const dequeue = async (sequence: number) => {
    const request = { consumer: 1, requestId: `r${sequence}`, sequence };
    const asked = restored.client
      .partitionRequest("out", 0, dequeueMethod, request, { deadlineMs: 10_000 });
    return (await restored.settle(asked)).offset;
  };
  assertEquals(
    [await dequeue(0), await dequeue(1), await dequeue(2)],
    [0, 2, restored.jumped(3)],
    "HTTP consumers",
  );
});

/**
 * Tries to commit a transaction over `a` and `b` after the backup has read one partition's end
 * offset and before it reads the other's.
 */
async function commitDuringCut(world: World, disturb: () => Promise<unknown>, leaseMs = 10_000) {
  for (const topic of ["a", "b"]) await world.createTopic(topic);
  const backup = world.startBackup({ limits: { leasesMs: [leaseMs, 10_000], maxDelayMs: 10_000 } });
  const between = Promise.withResolvers<void>();
  let [isLeased, isWaiting] = [false, false];
  beforeRequests(backup, (method, topic) => {
    isLeased ||= method === protocol.delayCommitsMethod.name;
    if (!isLeased || method !== protocol.cutPartitionMethod.name || topic !== "b") return;
    isWaiting = true;
    return between.promise;
  });
  await world.cluster.until("the backup takes its cut", () => isWaiting);
  await world.cluster.run(100);
  await disturb();
  let isCommitted = false;
  const committed = world.client.transaction(async (transaction) => {
    for (const topic of ["a", "b"]) await transaction.produce(topic, { value: "both" });
  }, { id: "writer" }).then(() => isCommitted = true);
  await world.cluster.run(2_500);
  const wasDelayed = !isCommitted;
  between.resolve();
  await world.settle(Promise.all([backup.done, committed]));
  const restored = await World.restored(backup.file);
  return { wasDelayed, values: [await restored.values("a"), await restored.values("b")] };
}

Deno.test("a commit waits for the cut, so that no transaction is split", async () => {
  const result = await commitDuringCut(await World.start(2), () => Promise.resolve());
  assertEquals(result, { wasDelayed: true, values: [[], []] });
});

Deno.test("the cut is retaken if its lease expires", async () => {
  const result = await commitDuringCut(await World.start(3), () => Promise.resolve(), 500);
  assertEquals(result, { wasDelayed: false, values: [["both"], ["both"]] });
});

Deno.test("the cut is retaken if a transaction coordinator changes its leader", async () => {
  const world = await World.start(4);
  const result = await commitDuringCut(world, () => {
    const partition = coordinatorPartitionOf("writer");
    const machine = world.cluster.deployment.brokers.find(({ broker }) =>
      broker?.servedReplica(protocol.COORDINATOR_TOPIC, partition)?.replica.isLeader
    )!;
    world.cluster.deployment.crash(machine, "kill", 500);
    return world.cluster.run(2_000);
  });
  assertEquals(result, { wasDelayed: false, values: [["both"], ["both"]] });
});

Deno.test("the cut waits until a decided commit has reached all of its partitions", async () => {
  const world = await World.start(5);
  for (const topic of ["a", "b"]) await world.createTopic(topic);
  await world.produce("b", "first");
  const { participant } = world.leaderOf("b")!.served;
  const close = participant.close.bind(participant);
  const late = Promise.withResolvers<void>();
  participant.close = (ended) => late.promise.then(() => close(ended));
  await world.settle(world.client.transaction(async (transaction) => {
    for (const topic of ["a", "b"]) await transaction.produce(topic, { value: "both" });
  }));
  const backup = world.startBackup();
  await world.cluster.run(2_000);
  late.resolve();
  await world.settle(backup.done);
  const restored = await World.restored(backup.file);
  assertEquals([await restored.values("a"), await restored.values("b")], [["both"], [
    "first",
    "both",
  ]]);
});

async function compactedWorld(seed: number): Promise<World> {
  const world = await World.start(seed);
  await world.createTopic("table", { options: EAGER_COMPACTION });
  await world.produce("table", "a=1", "b=1", "c=1");
  return world;
}

Deno.test("a key that is overwritten during the copy stays in the backup, also under a new leader", async () => {
  const world = await compactedWorld(6);
  const backup = await pausedBackup(world);
  await world.produce("table", "b=2", "c=");
  world.cluster.deployment.crash(world.leaderOf("table")!.machine, "kill", 500);
  await world.cluster.run(8_000);
  backup.process.resume();
  await world.settle(backup.done);
  const restored = await World.restored(backup.file);
  assertEquals(tableOf(await restored.values("table")), { a: "1", b: "1", c: "1" });
  await world.cluster.run(15_000);
  assert(!(await world.values("table")).includes("b=1"), "compaction resumes after the backup");
});

Deno.test("a pin expires without its backup, which then fails and leaves no file", async () => {
  const world = await compactedWorld(7);
  const backup = await pausedBackup(world, 2_000);
  await world.produce("table", "b=2");
  await world.cluster.run(25_000);
  assert(!(await world.values("table")).includes("b=1"), "compaction resumes");
  backup.process.resume();
  await rejectsWith(
    "offset_out_of_range",
    () => world.settle(backup.done),
    "pin, which protects messages from deletion, has expired",
  );
  assertEquals([existsSync(backup.file), existsSync(`${backup.file}.tmp`)], [false, false]);
});

Deno.test("a slow backup renews its pins", async () => {
  const world = await compactedWorld(8);
  const backup = world.startBackup({ limits: { fetchBytes: 1, pinMs: 2_000 } });
  const slow = Promise.withResolvers<void>();
  beforeRequests(backup, (method) => method === protocol.backupFetchMethod.name && slow.promise);
  await world.cluster.run(25_000);
  slow.resolve();
  assertEquals(await world.settle(backup.done), { topics: 1, messages: 3 });
});

Deno.test("jobs that are finished during the copy keep their messages in the backup", async () => {
  const world = await World.start(9, { segmentBytes: 4_096 });
  await world.createTopic("jobs", { options: { [protocol.UNTIL_DONE]: "true" } });
  await world.produce("jobs", ...Array.from({ length: 8 }, (_, at) => String(at).repeat(3_000)));
  const backup = await pausedBackup(world);
  const worker = world.client.work("jobs", { group: "workers" });
  for (let left = 8; left > 0; left -= 1) {
    await world.settle((await world.settle(worker.next()))!.done());
  }
  await world.cluster.run(3_000);
  backup.process.resume();
  assertEquals(await world.settle(backup.done), { topics: 1, messages: 8 });
  const isTrimmed = () => world.leaderOf("jobs")!.served.startOffset > 0;
  await world.cluster.until("finished messages go after the backup", isTrimmed);
});

Deno.test("deleted messages do not return, and a group beyond the end is clamped with a warning", async () => {
  const world = await World.start(10);
  await world.createTopic("t");
  const producer = world.client.producer({ lingerMs: 50, compression: "gzip" });
  await world.settle(Promise.all([..."abcdef"].map((value) => producer.send("t", { value }))));
  await world.commit("ahead", "t", 99, "remark");
  await world.settle(deleteBefore(world.leaderOf("t")!.served, 4));
  const backup = world.startBackup();
  assertEquals(await world.settle(backup.done), { topics: 1, messages: 2 });
  assertStringIncludes(backup.warnings.join(), "group ahead is beyond the end of t/0");
  const restored = await World.restored(backup.file);
  assertEquals(await restored.read("t"), { startOffset: 4, values: new Map([[4, "e"], [5, "f"]]) });
  assertEquals(await restored.committed("ahead", "t"), {
    offset: restored.jumped(6),
    metadata: "remark",
  });
});

Deno.test("a file that could not be restored is not renamed to its final name", async () => {
  const world = await compactedWorld(12);
  const backup = world.startBackup();
  const add = backup.writer.add.bind(backup.writer);
  backup.writer.add = (part) => {
    if (part.kind !== "origin") add(part.kind === "topic" ? { ...part, partitions: 5_000 } : part);
  };
  await rejectsWith("invalid_argument", () => world.settle(backup.done), "5,000 partitions");
  assertEquals(existsSync(backup.file), false);
});
