/**
 * These tests check what a cluster refuses, keeps doing and reports when disks are full. The
 * simulator's system `disks` checks that every cleanup policy frees space.
 */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { SPARE_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { reportsIn } from "../../lib/monitor/explain/collect_evidence.ts";
import { deleteBefore } from "../../lib/broker/retention/retention.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { codeOf } from "./cluster.ts";

const KIB = 1024;
const VALUE = new Uint8Array(32 * KIB);

async function start(brokers: number, segmentBytes: number) {
  const options = { managers: 1, brokers, segmentBytes, retentionEveryMs: 500 };
  const cluster = await VirtualCluster.start(1, options);
  const { program: { client }, deployment: { brokers: machines } } = cluster;
  const producer = client.producer({ deliveryMs: 3_000, lingerMs: 0 });
  const send = (key = "k", value = VALUE) => producer.send("t", { key: utf8(key), value });
  const sendMany = async (count: number, keyOf = (_: number) => "k") => {
    for (let at = 0; at < count; at += 1) await send(keyOf(at));
  };
  const partitionOn = (machine) => machine.broker.servedReplica("t", 0);
  const leader = () => machines.find((machine) => partitionOn(machine).replica.isLeader);
  const diskOf = async ({ name, broker }) => {
    const families = await broker.metricFamilies();
    return reportsIn(name, families).disk;
  };
  return { cluster, client, machines, send, sendMany, partitionOn, leader, diskOf };
}

Deno.test("a leader refuses new messages before the logs of a majority are blocked", async () => {
  const { cluster, client, machines, sendMany, partitionOn, leader } = await start(3, 256 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(64)));
  const followers = machines.filter((machine) => machine !== leader());
  for (const { disk } of followers) disk.fill(0);
  await assertRejects(() => cluster.settle(sendMany(64)), Error, "too many replicas are full");
  assertEquals(followers.map((machine) => partitionOn(machine).replica.diskFull), [false, false]);
});

Deno.test("a leader whose disk is full transfers the leadership until it has space", async () => {
  const { cluster, client, sendMany, leader, diskOf } = await start(3, 256 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(64)));
  const first = leader();
  first.disk.fill(0);
  await cluster.settle(sendMany(4));
  await cluster.run(20_000);
  assert(leader() !== first);
  assertEquals((await cluster.settle(diskOf(first))).isFull, true);
  first.disk.setCapacity(null);
  await cluster.until("the leadership returns", () => leader() === first);
});

Deno.test("a refusal transfers the leadership without waiting for the periodic check", async () => {
  const { cluster, client, sendMany, leader } = await start(3, 256 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(64)));
  const first = leader();
  first.server.fitness.stop();
  first.disk.fill(0);
  await cluster.settle(sendMany(4));
  assert(leader() !== first);
});

Deno.test("a store on a full disk refuses new keys, but renews locks and deletes keys", async () => {
  const { cluster, client, machines: [{ disk }], sendMany } = await start(1, 256 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(64)));
  await cluster.settle(client.kv.set("old", "value"));
  const lock = await cluster.settle(client.lock("lock", { ttlMs: 2_000 }));
  disk.fill(0);
  await cluster.run(10_000);
  assertEquals(await cluster.settle(codeOf(client.kv.set("new", "value"))), "disk_full");
  assert(await cluster.settle(client.kv.delete("old")));
  assert(!lock.signal.aborted);
  await cluster.settle(client.deleteTopic("t"));
  await cluster.settle(client.kv.set("new", "value"));
  await cluster.settle(lock.release());
});

Deno.test("finished jobs in the active segment are deleted on a full disk", async () => {
  const { cluster, client, machines, send, sendMany, partitionOn } = await start(3, 4096 * KIB);
  await cluster.settle(client.createTopic("t", { untilDone: true }).then(() => sendMany(64)));
  let handled = 0;
  const worker = client.process("t", { group: "g" }, () => void (handled += 1));
  await cluster.until("all jobs are done", () => handled === 64);
  await cluster.settle(worker.stop());
  await cluster.run(2_000);
  for (const { disk } of machines) disk.fill(0);
  await cluster.settle(codeOf(send()));
  const isEmpty = (machine) => partitionOn(machine).replica.store.bytes() < 128 * KIB;
  await cluster.until("every replica deletes them", () => machines.every(isEmpty));
  await cluster.settle(sendMany(8));
});

Deno.test("without a spare file, a lower limit frees space behind a delayed job", async () => {
  const { cluster, client, machines: [machine], sendMany, partitionOn } = await start(1, 128 * KIB);
  await cluster.settle(client.createTopic("t", { untilDone: true }));
  await cluster.settle(client.enqueue("t", "job", { delayMs: 3_600_000 }));
  await cluster.settle(sendMany(24));
  const partition = partitionOn(machine);
  const worker = client.process("t", { group: "g" }, () => {});
  await cluster.until("the job is copied", () => !partition.machine.compactedBatches.isEmpty);
  await cluster.settle(worker.stop().then(() => sendMany(48)));
  machine.disk.remove(SPARE_FILE);
  machine.disk.fill(0);
  await cluster.settle(client.alterTopic("t", { retentionBytes: 256 * KIB }));
  await cluster.until("the deletion cannot be written", () => {
    // Another program takes whatever the broker's other logs free.
    machine.disk.fill(0);
    return partition.replica.diskFull;
  });
  await cluster.until("space is freed", () => partition.replica.store.bytes() < 512 * KIB);
  assert(partition.machine.endOffset - partition.startOffset >= 8, "the limit is retained");
  await cluster.settle(sendMany(2));
});

Deno.test("a full follower that is too far behind to confirm its checkpoint catches up", async () => {
  const { cluster, client, machines, sendMany, partitionOn, leader } = await start(3, 128 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(40)));
  const first = leader();
  const follower = machines.find((machine) => machine !== first);
  await cluster.run(200);
  follower.stop("kill");
  follower.disk.fill(0);
  await cluster.settle(sendMany(20));
  await cluster.settle(deleteBefore(partitionOn(first), 36));
  await cluster.run(500);
  const { endOffset } = partitionOn(first).machine;
  // After a restart, a replica has only the checksums that follow its newest checkpoint.
  for (const machine of machines) if (machine !== follower) machine.stop("kill");
  for (const machine of machines) machine.start();
  await cluster.until("the follower is full", () => partitionOn(follower)?.replica.diskFull);
  const { machine, replica } = partitionOn(follower);
  await cluster.until("it catches up", () => machine.endOffset === endOffset && !replica.diskFull);
});

async function checkDeletionWithRareCheckpoints({ restarts }) {
  const { cluster, client, machines: [machine], send, sendMany, partitionOn } = await start(
    1,
    256 * KIB,
  );
  await cluster.settle(client.createTopic("t", { untilDone: true }).then(() => send()));
  const { machine: { ids }, replica } = partitionOn(machine);
  for (let id = 0; id < 16_000; id += 1) {
    const hash = new Uint8Array(Uint32Array.of(id, 0, 0, 0).buffer);
    ids.remember(hash, 0, replica.logTimeMs() + 3_600_000, replica.logTimeMs());
  }
  await cluster.settle(sendMany(64));
  // The active segment is too small to be rolled for its own sake.
  let sent = 65;
  for (; replica.store.activeSegmentBytes() >= 64 * KIB; sent += 1) await cluster.settle(send());
  let handled = 0;
  const worker = client.process("t", { group: "g" }, () => void (handled += 1));
  await cluster.until("all jobs are done", () => handled === sent);
  await cluster.settle(worker.stop());
  await cluster.run(2_000);
  if (restarts) {
    machine.stop("kill");
    machine.start();
    await cluster.run(3_000);
  }
  const { store } = partitionOn(machine).replica;
  assert(store.bytes() > 1024 * KIB, "the log has no recent checkpoint");
  machine.disk.fill(0);
  await cluster.settle(codeOf(send()));
  await cluster.until("the jobs are deleted", () => store.bytes() < 128 * KIB);
  await cluster.settle(sendMany(8));
}

Deno.test("finished jobs are deleted on a full disk even if their ids make checkpoints rare", () =>
  checkDeletionWithRareCheckpoints({ restarts: false }));

Deno.test("a restart does not forget the checkpoint that a full disk makes due", () =>
  checkDeletionWithRareCheckpoints({ restarts: true }));

Deno.test("a checkpoint that a full disk has refused is taken later", async () => {
  const { cluster, client, machines: [machine], send, partitionOn } = await start(1, 256 * KIB);
  await cluster.settle(client.createTopic("t", { untilDone: true }).then(() => send()));
  const { store } = partitionOn(machine).replica;
  const { beginSnapshot } = store;
  store.beginSnapshot = () => {
    throw new TrilogError("disk_full", "Cannot write a checkpoint: the disk is full");
  };
  let [sent, handled] = [1, 0];
  for (; store.segmentStarts().length < 8; sent += 1) await cluster.settle(send());
  const worker = client.process("t", { group: "g" }, () => void (handled += 1));
  await cluster.until("all jobs are done", () => handled === sent);
  await cluster.settle(worker.stop());
  machine.disk.fill(0);
  await cluster.settle(codeOf(send()));
  await cluster.run(60_000);
  assert(store.segmentStarts().length < 16, "each attempt costs a segment, so they are rare");
  store.beginSnapshot = beginSnapshot;
  await cluster.until("the jobs are deleted", () => store.bytes() < 128 * KIB);
});

Deno.test("a round of compaction that does not fit is reported, and runs once it fits", async () => {
  const { cluster, client, machines: [machine], send, sendMany, partitionOn, diskOf } = await start(
    1,
    4096 * KIB,
  );
  await cluster.settle(client.createTopic("t", { compact: true }));
  await cluster.until("the replica opens", () => partitionOn(machine) !== undefined);
  const partition = partitionOn(machine);
  // Without its settings, the partition keeps all messages in one segment.
  const { compaction } = partition;
  partition.compaction = () => null;
  await cluster.run(1_000);
  await cluster.settle(sendMany(96, (at) => `k${at % 64}`));
  machine.disk.fill(0);
  await cluster.settle(codeOf(send()));
  partition.compaction = compaction;
  await cluster.until("a round is tried", () => partition.compactionNeedsBytes > 0);
  const { blockedCompactions: [blocked] } = await cluster.settle(diskOf(machine));
  assert(blocked.topic === "t" && partition.machine.compactedBatches.isEmpty);
  // Other writes that have been waiting take some of the new space.
  machine.disk.fill(blocked.missingBytes + 512 * KIB);
  await cluster.until("the round runs", () => partition.machine.compactedBatches.last !== null);
  await cluster.settle(send());
  assertEquals((await cluster.settle(diskOf(machine))).blockedCompactions, []);
});

for (const brokers of [1, 3]) {
  Deno.test(`batches that arrive together at ${brokers} brokers leave the spare file`, async () => {
    const { cluster, client, machines, sendMany } = await start(brokers, 256 * KIB);
    await cluster.settle(client.createTopic("t").then(() => sendMany(64)));
    await cluster.settle(client.createTopic("wide", { partitions: 12 }));
    const producers = Array.from({ length: 12 }, () => client.producer({ deliveryMs: 1_000 }));
    const sendToAll = (value: Uint8Array) =>
      cluster.settle(Promise.allSettled(
        producers.map((producer, partition) => producer.send("wide", { value, partition })),
      ));
    await sendToAll(utf8("first"));
    await cluster.run(1_000);
    for (const { disk } of machines) disk.fill(256 * KIB);
    await sendToAll(new Uint8Array(64 * KIB));
    for (const { disk: { sizeBytes, targetBytes } } of machines.map(({ broker }) => broker.space)) {
      assert(sizeBytes > targetBytes - 64 * KIB, `${sizeBytes} of ${targetBytes} bytes are left`);
    }
  });
}

Deno.test("a disk that stays full keeps room for the store's log", async () => {
  const { cluster, client, machines, sendMany } = await start(3, 4096 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(40)));
  const lock = await cluster.settle(client.lock("l".repeat(1_000), { ttlMs: 2_000 }));
  for (const { disk } of machines) disk.fill(0);
  // These commands are larger than renewals, so they stand for those of a much longer time.
  const deleteKeys = () => Array.from({ length: 16 }, () => client.kv.delete("k".repeat(1_000)));
  for (let round = 0; round < 64; round += 1) {
    await cluster.settle(Promise.all(deleteKeys()));
    await cluster.run(100);
  }
  assert(!lock.signal.aborted);
  await cluster.settle(lock.release());
});

Deno.test("a new topic on a full disk leaves room for the first worker", async () => {
  const { cluster, client, machines: [{ disk }], send, sendMany } = await start(1, 256 * KIB);
  await cluster.settle(client.createTopic("t", { untilDone: true }).then(() => sendMany(320)));
  disk.fill(0);
  await cluster.settle(codeOf(client.createTopic("wide", { partitions: 100 })));
  await cluster.run(2_000);
  let handled = 0;
  const worker = client.process("t", { group: "g" }, () => void (handled += 1));
  await cluster.until("all jobs are done", () => handled === 320);
  await cluster.run(5_000);
  await cluster.settle(send().then(() => worker.stop()));
});

Deno.test("the spare file keeps its size while a full disk keeps a replica from opening", async () => {
  const { cluster, client, machines: [machine], send, sendMany } = await start(1, 4096 * KIB);
  const { disk } = machine;
  await cluster.settle(client.createTopic("t").then(() => sendMany(34)));
  // The start must rewrite this last batch, which is larger than the spare file.
  await cluster.settle(send("k", new Uint8Array(900 * KIB)));
  machine.stop("kill");
  const spareBytes = () => disk.contentOf(SPARE_FILE).cached.length;
  const before = spareBytes();
  disk.fill(0);
  machine.start();
  await cluster.run(3_000);
  assert(machine.broker.hosting.hasUnopened);
  assert(spareBytes() > before / 2, `${spareBytes()} of ${before} bytes are left`);
  disk.setCapacity(null);
  await cluster.until("the replica opens", () => !machine.broker.hosting.hasUnopened);
});

Deno.test("a small broker on a large disk reserves room for its coordinators, and keeps it", async () => {
  const { cluster, client, machines: [{ disk }], sendMany } = await start(1, 4096 * KIB);
  disk.fill(100 * 1024 * KIB);
  await cluster.settle(client.createTopic("t").then(() => sendMany(40)));
  const spareBytes = () => disk.contentOf(SPARE_FILE).cached.length;
  await cluster.run(3_000);
  assertEquals(spareBytes(), 4096 * KIB);
  disk.fill(1024 * KIB);
  await cluster.settle(sendMany(8));
  await cluster.run(3_000);
  assertEquals(spareBytes(), 4096 * KIB);
});
