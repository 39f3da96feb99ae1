/** These tests run brokers whose partitions keep their history in files, on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { HISTORY_FILES_LEVEL } from "../../lib/base/stored_levels.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { verifyDirectory } from "../../lib/consensus/storage/recovery/inspect.ts";
import { deleteBefore } from "../../lib/broker/retention/retention.ts";
import { recoverPartitionMethod } from "../../lib/protocol/mod.ts";
import { CRASH_KINDS } from "../crashpoints/sweep.ts";
import { start } from "./salvage_world.ts";

const partitionOn = (machine) => machine.broker.servedReplica("t", 0);
const filesOn = (machine) => partitionOn(machine).replica.store.history.list();

async function startWith(overrides = {}) {
  const world = await start(16_384, { limits: { historyItems: 1 }, ...overrides });
  const { cluster, client, machine } = world;
  await cluster.settle(client.createTopic("t"));
  const producer = client.producer({ lingerMs: 1, compression: "none" });
  const sent: string[] = [];
  const send = () => {
    const text = `m${sent.length};`;
    sent.push(`${sent.length}:${text}`);
    return producer.send("t", { value: utf8(text.padEnd(1_000)) });
  };
  const sendUneven = async (batches: number) => {
    for (let at = 0; at < batches; at += 1) {
      await cluster.settle(Promise.all(at % 2 === 0 ? [send()] : [send(), send()]));
    }
    await cluster.run(1_000);
  };
  const restart = async (whileDown = () => {}) => {
    machine.stop("kill");
    whileDown();
    machine.start();
    await cluster.run(2_000);
  };
  return { ...world, sent, sendUneven, restart };
}

Deno.test("damaged and missing files are harmless and rebuilt, even on a full disk", async () => {
  const { machine: { disk }, sendUneven, filesOf, restart, messages, sent } = await startWith();
  await sendUneven(60);
  const [first, second, third] = filesOf(".history");
  await restart(() => {
    for (const path of [first, second]) disk.corrupt(path, 30, 0xff);
    disk.removeDurably(third);
    assertEquals(verifyDirectory(disk).map(({ harmless }) => harmless), [true, true, true]);
  });
  disk.fill(0);
  assertEquals(await messages(), sent);
  disk.heal();
  await restart();
  assertEquals(await messages(), sent);
  assert(verifyDirectory(disk).length < 3);
});

Deno.test("scrubbing rebuilds damaged and missing files that no client reads", async () => {
  const { cluster, machine: { disk }, sendUneven, filesOf, restart } = await startWith();
  await sendUneven(60);
  const paths = filesOf(".history");
  await restart(() => {
    for (const path of paths.slice(1)) disk.corrupt(path, 30, 0xff);
    disk.removeDurably(paths[0]);
  });
  await cluster.run(15_000);
  assertEquals([verifyDirectory(disk), filesOf(".history")], [[], paths]);
});

Deno.test("scrubbing reports a file that it cannot rebuild, and the partition keeps running", async () => {
  const { cluster, machine, sendUneven, filesOf, restart } = await startWith();
  await sendUneven(60);
  const origin = filesOf(".snapshot")[2];
  const paths = filesOf("").filter((path) => path.startsWith(origin.split("-")[0]));
  await restart(() => paths.forEach((path) => machine.disk.corrupt(path, 30, 0xff)));
  await cluster.run(15_000);
  const families = await cluster.settle(machine.broker.metricFamilies());
  assertEquals(families.find(({ name }) => name === "trilog_replica_corrupt")?.samples.length, 1);
  await sendUneven(1);
});

Deno.test("a salvage loses nothing if a file and its checkpoint are both damaged", async () => {
  const world = await startWith();
  const { machine: { disk }, filesOf } = world;
  await world.sendUneven(60);
  const origin = filesOf(".snapshot")[2];
  const paths = filesOf("").filter((path) => path.startsWith(origin.split("-")[0]));
  await world.restart(() => {
    for (const path of paths) disk.corrupt(path, 30, 0xff);
    assert(verifyDirectory(disk).some(({ harmless }) => !harmless));
  });
  await world.readUntilQuarantined();
  assertEquals((await world.salvage()).lostOffsets, []);
  await world.restart();
  assertEquals(await world.messages(), world.sent);
});

Deno.test("a follower and a recovered log get the files of the base, and trims delete them", async () => {
  const world = await startWith({ brokers: 3 });
  const { cluster, client, machine, sendUneven } = world;
  const others = cluster.deployment.brokers.slice(1);
  const leader = () => others.map(partitionOn).find(({ replica }) => replica.isLeader);
  await sendUneven(2);
  machine.stop("kill");
  await sendUneven(80);
  for (const offset of [20, 90]) await cluster.settle(deleteBefore(leader(), offset));
  await cluster.run(3_000);
  const expected = leader().machine.snapshot();
  machine.start();
  await cluster.run(5_000);
  assertEquals(partitionOn(machine).machine.snapshot(), expected);
  const [oldest] = filesOn(machine);
  assert(oldest.index < partitionOn(machine).replica.store.firstIndex() - 1);

  for (const other of others) other.stop("kill");
  const alive = () => [...cluster.deployment.metadata.brokers.values()].filter((one) => one.alive);
  await cluster.until("they are dead", () => alive().length === 1);
  const fields = { topic: "t", partition: 0, epoch: 1, survivor: machine.replicaId, quorums: [] };
  const request = { requestId: "r", endOffset: 0, ...fields };
  await cluster.settle(client.managers.request(recoverPartitionMethod, request, 10_000));
  await cluster.until("the next epoch", () => partitionOn(machine)?.epoch === 2);
  await world.untilLed();
  assertEquals(await world.messages(), world.sent.slice(90));
  await sendUneven(40);
  await cluster.settle(deleteBefore(partitionOn(machine), partitionOn(machine).machine.endOffset));
  await cluster.run(3_000);
  assert(filesOn(machine)[0].index > oldest.index);
  assertEquals(verifyDirectory(machine.disk), []);
});

/** Returns a world whose indexes are in memory, as below level 8, and a function that ends that. */
async function startOld() {
  const world = await startWith();
  const partitions = () => world.cluster.deployment.brokers.map(partitionOn);
  await world.cluster.until("all replicas", () => partitions().every(Boolean));
  const keepers = partitions().map(({ replica }) => replica.checkpoints.historyKeeper);
  const levels = keepers.map(({ options }) => options.level);
  for (const { options } of keepers) options.level = () => HISTORY_FILES_LEVEL - 1;
  await world.sendUneven(50);
  await world.cluster.run(3_000);
  assertEquals(filesOn(world.machine), []);
  const raise = () =>
    keepers.forEach((keeper, at) => {
      keeper.options.level = levels[at];
      keeper.resume();
    });
  return { ...world, raise };
}

/** Crashes the migration after a number of disk operations. Returns false if it has fewer. */
async function crashesAt(point: number): Promise<boolean> {
  const { cluster, machine, raise, messages, sent } = await startOld();
  const { directory } = machine.broker.hosting.get(partitionOn(machine).raftGroupId);
  const oldBytes = partitionOn(machine).replica.checkpoints.newestBytes;
  let count = 0;
  machine.onOperation = (_, path) => {
    if (!path.includes(count === 0 ? ".history" : directory) || (count += 1) !== point) return;
    cluster.deployment.crash(machine, CRASH_KINDS[point % CRASH_KINDS.length], 50);
  };
  raise();
  await cluster.until("the migration begins", () => count > 0);
  await cluster.run(3_000);
  machine.onOperation = () => {};
  assertEquals(await messages(), sent);
  assert(partitionOn(machine).replica.checkpoints.newestBytes < oldBytes, `at ${point}`);
  assertEquals(verifyDirectory(machine.disk).filter(({ harmless }) => !harmless), []);
  return count >= point;
}

Deno.test("the migration survives a crash after each of its disk operations", async () => {
  let point = 1;
  while (await crashesAt(point)) point += 1;
  assert(point > 20);
});

Deno.test("the migration waits for room on the disk", async () => {
  const { cluster, machine, raise, messages, sent } = await startOld();
  machine.onOperation = (_, path) => path.includes(".history") && machine.disk.fill(0);
  raise();
  await cluster.run(5_000);
  assert(filesOn(machine).length <= 1);
  assertEquals(await messages(), sent);
  machine.onOperation = () => {};
  machine.disk.heal();
  await cluster.until("it has continued", () => filesOn(machine).length >= 3);
  assertEquals(await messages(), sent);
});
