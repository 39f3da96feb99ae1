/** These tests check how replicas are placed, lost, moved, removed and rebuilt. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { copySync, existsSync } from "@std/fs";
import { join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import {
  readReplicaManifest,
  writeReplicaManifest,
} from "../../../lib/queue/broker/replicas/replica_manifest.ts";
import { DenoDisk } from "../../../lib/consensus/storage/deno_disk.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/identity.ts";
import { groupDirectory, HOSTING_FILE } from "../../../lib/consensus/storage/layout.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import type { ServedPartition } from "../../../lib/queue/broker/served_partition.ts";
import { resultOrCode } from "../../support/refusals.ts";
import { ATTEMPT_MS, CLUSTER, codeOf, NAMES, TestBrokers } from "./cluster.ts";
import { batchOf, sentBy } from "../partition/support.ts";

/** Waits until the leader reports exactly these brokers as the voters of its settled membership. */
async function waitForVoters(cluster: TestBrokers, ...names: string[]): Promise<void> {
  const wanted = cluster.ids(...names).sort().join();
  await cluster.until(
    `${names} are the voters`,
    () => [...cluster.managers.report("g")?.voters ?? []].sort().join() === wanted,
  );
}

/** Corrupts one byte of an entry in the oldest segment file of a replica. */
function corrupt(cluster: TestBrokers, name: string, directory: string): void {
  const root = join(cluster.directory(name), directory);
  const [segment] = [...Deno.readDirSync(root)].map((item) => item.name)
    .filter((item) => item.endsWith(".segment")).sort();
  const path = join(root, segment);
  const bytes = Deno.readFileSync(path);
  const at = bytes.indexOf("m".charCodeAt(0), 2_000);
  bytes[at] ^= 0xff;
  Deno.writeFileSync(path, bytes);
}

function isServed(partition: ServedPartition): boolean {
  return resultOrCode(() => partition.requireLeader("use")) === undefined;
}

/** Waits until these brokers have the newest assignments. */
async function waitForAssignments(cluster: TestBrokers, ...names: string[]): Promise<void> {
  const { managers } = cluster;
  const knows = (id: string) => managers.heartbeats.get(id)!.assignmentVersion === managers.version;
  await cluster.until("the assignments are known", () => cluster.ids(...names).every(knows));
}

Deno.test("a partition survives its leader's death, and the leadership returns after it has caught up", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(sentBy(7, 0));
  await cluster.kill("b1");
  assertEquals(await cluster.deliver(sentBy(7, 1)), 1);
  assertEquals(await cluster.deliver(sentBy(7, 2)), 2);
  cluster.start("b1");
  await cluster.waitForLeader("b1");
  assertEquals(await cluster.until("all", () => cluster.messages("b1")), ["0:m0", "1:m0", "2:m0"]);
});

Deno.test("brokers that are all killed and restarted without managers elect leaders and lose nothing", async () => {
  await using cluster = await TestBrokers.hosting(3);
  for (let batch = 0; batch < 10; batch += 1) await cluster.deliver(sentBy(7, batch));
  const listen = NAMES.map((name) => cluster.get(name).broker.address);
  await Promise.all(NAMES.map((name) => cluster.kill(name)));
  cluster.managers.isUnresponsive = true;
  NAMES.forEach((name, at) => cluster.start(name, listen[at]));
  assertEquals(await cluster.deliver(sentBy(7, 9)), 9);
  const kept = await cluster.until("a leader", () => cluster.messages(cluster.leaders()[0]));
  assertEquals(kept.length, 10);
});

Deno.test("a moved partition is removed from its old broker only with a tombstone", async () => {
  await using cluster = await TestBrokers.start(4);
  await cluster.host("b1", "b2", "b3");
  await cluster.deliver(batchOf(5));
  cluster.assign(["b4", "b2", "b3"], { initialMembers: cluster.ids(...NAMES) });
  await waitForVoters(cluster, "b2", "b3", "b4");
  await cluster.waitForLeader("b4");
  await cluster.level(5, "b4");
  assertEquals(cluster.hosted("b1")?.manifest.state, "open");
  const directory = join(cluster.directory("b1"), cluster.hosted("b1")!.directory);
  cluster.managers.addTombstone("g", cluster.id("b1"));
  await cluster.until("b1 removes it", () => cluster.hosted("b1") === undefined);
  assertEquals(existsSync(directory), false);
});

Deno.test("while the partitions of a topic are deleted one by one, none of them accepts messages", async () => {
  await using cluster = await TestBrokers.start(1);
  const { managers } = cluster;
  const { hosting } = cluster.get("b1").broker;
  const groups = ["g1", "g2", "g3"];
  for (const raftGroupId of groups) cluster.assign(["b1"], { raftGroupId });
  for (const group of groups) await cluster.waitForLeader("b1", group);
  const served: number[] = [];
  const remove = hosting.delete.bind(hosting);
  hosting.delete = (hosted) => {
    served.push([...hosting.partitions()].filter(isServed).length);
    remove(hosted);
  };
  managers.assigned.clear();
  for (const group of groups) managers.addTombstone(group, cluster.id("b1"));
  await cluster.until("all are deleted", () => served.length === groups.length);
  assertEquals(served, [0, 0, 0]);
});

Deno.test("a tombstone of an earlier epoch, or older than the replica, removes nothing", async () => {
  await using cluster = await TestBrokers.start(1);
  const { managers } = cluster;
  cluster.assign(["b1"], { epoch: 2 });
  await cluster.waitForLeader("b1");
  const kept = async () => {
    await waitForAssignments(cluster, "b1");
    await cluster.run(50);
    assertEquals(cluster.hosted("b1")?.manifest.state, "open");
    await cluster.waitForLeader("b1");
    assertEquals(await codeOf(cluster.fetch("b1", 0, { epoch: 2 })), "no refusal");
  };
  managers.assigned.clear();
  managers.addTombstone("g", cluster.id("b1"), 1);
  await kept();
  // This simulates a lagging manager, which has the removal but not the later assignment of the
  // replica.
  const { address } = cluster.get("b1").broker;
  const replicaId = cluster.id("b1");
  await cluster.kill("b1");
  managers.tombstones = [{ raftGroupId: "g", epoch: 2, replicaId }];
  managers.version = 1;
  cluster.start("b1", address);
  await kept();
});

Deno.test("a wiped broker returns with a new identity and replaces its old replica as a learner", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(batchOf(5));
  const initialMembers = cluster.ids("b1", "b2", "b3");
  const old = cluster.id("b3");
  await cluster.kill("b3");
  cluster.wipe("b3");
  cluster.start("b3");
  await cluster.until("it registers again", () => cluster.managers.superseded.includes(old));
  assert(cluster.id("b3") !== old);
  cluster.assign(NAMES, { initialMembers });
  await waitForVoters(cluster, "b1", "b2", "b3");
  await cluster.level(5, "b3");
  const { directory } = cluster.get("b1").broker.process;
  assertEquals(directory.peerRecord(old).superseded, true);
});

Deno.test("a broker stops if another broker has taken its name", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.managers.superseded.push(cluster.id("b1"));
  const running = cluster.get("b1");
  const fatal = await cluster.until("it ends", () => running.fatal);
  assertEquals((fatal as TrilogError).code, "superseded");
  running.fatal = null;
});

Deno.test("a removed broker gets the same refusal from another broker as from a manager", async () => {
  await using cluster = await TestBrokers.hosting(2);
  const [removed, { address }] = [cluster.id("b2"), cluster.get("b2").broker];
  await cluster.kill("b2");
  cluster.managers.registered.delete(removed);
  cluster.managers.superseded.push(removed);
  cluster.managers.version += 1;
  const { directory } = cluster.get("b1").broker.process;
  await cluster.until("b1 hears of it", () => directory.peerRecord(removed).superseded);
  cluster.managers.isUnresponsive = true;
  const running = cluster.start("b2", address);
  const fatal = await cluster.until("it ends", () => running.fatal);
  assertStringIncludes((fatal as TrilogError).message, "it was removed from the cluster");
  running.fatal = null;
});

Deno.test("retention deletes whole segments on all replicas, and a new replica gets all retained messages", async () => {
  await using cluster = await TestBrokers.start(4, 4_096);
  cluster.assign(NAMES, { settings: { retentionBytes: 16_384, retentionMs: 0 } });
  await cluster.waitForLeader("b1");
  for (let batch = 0; batch < 100; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const bounds = () => cluster.partition("b1")!.machine;
  await cluster.until("old messages go", () => bounds().startOffset > 2_000);
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "offset_out_of_range");
  // Retention may delete more messages between reading the start offset and the fetch.
  await cluster.until("the first message that is kept is read", async () => {
    const { startOffset } = bounds();
    const [first] = await cluster.messages("b1", startOffset).catch(() => [""]);
    return first.startsWith(`${startOffset}:`);
  });
  for (const name of NAMES) {
    const { store } = cluster.partition(name)!.replica;
    await cluster.until(`${name} drops them`, () => store.bytes() < 16_384 + 4 * 4_096);
  }
  cluster.assign(["b4", "b2", "b3"], { initialMembers: cluster.ids(...NAMES) });
  await waitForVoters(cluster, "b2", "b3", "b4");
  await cluster.waitForLeader("b4");
  const kept = bounds().startOffset;
  assertEquals(cluster.partition("b4")!.machine.startOffset, kept);
  assertEquals((await cluster.messages("b4", kept)).length, 5_000 - kept);
});

Deno.test("expired messages are deleted on all replicas, without further writes", async () => {
  await using cluster = await TestBrokers.start(3);
  const retain = async (retentionMs: number) => {
    cluster.assign(NAMES, { settings: { retentionBytes: 0, retentionMs } });
    await waitForAssignments(cluster, ...NAMES);
  };
  // No message may expire while the test writes or reads them.
  await retain(0);
  await cluster.waitForLeader("b1");
  for (let batch = 0; batch < 10; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const partitions = NAMES.map((name) => cluster.partition(name)!);
  const bytes = partitions[0].replica.store.bytes();
  await retain(1_000);
  for (const { machine, replica } of partitions) {
    await cluster.until("the messages are dropped", () => machine.startOffset === 500);
    await cluster.until("their room is free", () => replica.store.bytes() < bytes / 4);
  }
  assertEquals(await codeOf(cluster.fetch("b1", 0)), "offset_out_of_range");
  const { raft } = partitions[0].replica;
  const { lastIndex } = raft;
  await cluster.run(1_500);
  assertEquals(raft.lastIndex, lastIndex, "nothing more follows");
  await retain(0);
  await cluster.deliver(sentBy(7, 500, 1));
  assertEquals(await cluster.messages("b1", 500), ["500:m0"]);
});

Deno.test("a broker with a full disk refuses new messages, serves stored ones, and resumes by itself", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(50));
  const { disk } = cluster.get("b1");
  disk.full = true;
  // The first batch may have been accepted before the disk was found to be full. It then waits for
  // space.
  void cluster.produce("b1", sentBy(7, 0, 50)).catch(() => {});
  const refusal = () => codeOf(cluster.produce("b1", sentBy(8, 0, 50), "g", ATTEMPT_MS));
  await cluster.until("it refuses", async () => await refusal() === "disk_full");
  assertEquals((await cluster.messages("b1")).length, 50);
  disk.full = false;
  for (const producer of [7, 8]) {
    await cluster.until("it takes messages", () => cluster.produce("b1", sentBy(producer, 0, 50)));
  }
  assertEquals((await cluster.messages("b1")).length, 150);
});

Deno.test("the leader stays and serves if every disk is full, and is replaced if only its own is", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(sentBy(7, 0, 50));
  const disks = NAMES.map((name) => cluster.get(name).disk);
  for (const disk of disks) disk.full = true;
  void cluster.produce("b1", sentBy(7, 50, 50)).catch(() => {});
  const refusal = () => codeOf(cluster.produce("b1", sentBy(8, 0, 50), "g", 300));
  await cluster.until("it refuses", async () => await refusal() === "disk_full");
  // This is three times as long as a leader with a stalled disk is otherwise tolerated.
  await cluster.run(1_800);
  assertEquals(cluster.leaders(), ["b1"]);
  assertEquals((await cluster.messages("b1")).length, 50);
  disks[1].full = false;
  disks[2].full = false;
  const leader = await cluster.until("another leads", () => {
    const [name] = cluster.leaders();
    return name !== "b1" && name;
  });
  assertEquals(await cluster.deliver(sentBy(7, 50, 50)), 50);
  assertEquals((await cluster.messages(leader)).length >= 100, true);
  disks[0].full = false;
  await cluster.waitForLeader("b1");
  assertEquals(await cluster.deliver(sentBy(7, 50, 50)), 50);
});

Deno.test("a corrupt replica is quarantined, and is rebuilt without its old state", async () => {
  await using cluster = await TestBrokers.hosting(3);
  const identity = cluster.id("b2");
  cluster.assign(NAMES, { raftGroupId: "sound" });
  await cluster.waitForLeader("b1", "sound");
  for (let batch = 0; batch < 20; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  await cluster.level(1_000, "b2");
  const { directory } = cluster.hosted("b2")!;
  await cluster.kill("b2");
  corrupt(cluster, "b2", directory);
  cluster.start("b2");
  assertEquals(cluster.hosted("b2")?.manifest.state, "quarantined");
  assertEquals(cluster.partition("b2"), null);
  assert(cluster.partition("b2", "sound") !== null);
  await cluster.level(1_000, "b2");
  await waitForVoters(cluster, "b1", "b2", "b3");
  assertEquals(cluster.id("b2"), identity);
  assert(cluster.hosted("b2")!.manifest.rejoinFence.index > 0);
  assert(existsSync(join(cluster.directory("b2"), "set-aside-00000001")));
  await cluster.kill("b1");
  assertEquals(await cluster.deliver(sentBy(7, 1_000)), 1_000);
});

Deno.test("a leader that finds corruption while it serves repairs it and remains the leader", async () => {
  await using cluster = await TestBrokers.hosting(3, 4_096);
  for (let batch = 0; batch < 20; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  corrupt(cluster, "b1", cluster.hosted("b1")!.directory);
  const { term } = cluster.partition("b1")!.replica.status();
  const { batches } = await cluster.fetch("b1", 0);
  assert(batches.length > 0 && batches.length < 20, "those before the damage");
  assertEquals(cluster.hosted("b1")!.manifest.state, "open");
  const messages = await cluster.until("it is repaired", () => cluster.messages("b1"));
  assertEquals(messages.length, 1_000);
  assertEquals(cluster.partition("b1")!.replica.status().term, term);
  assertEquals(cluster.leaders(), ["b1"]);
});

Deno.test("a broker that stops leaves no journal whose corruption could prevent its start", async () => {
  await using cluster = await TestBrokers.start(0);
  cluster.journalBytes = 1024 * 1024;
  const { disk } = cluster.start("b1");
  await cluster.until("it registers", () => cluster.managers.heartbeats.size > 0);
  await cluster.host("b1");
  await cluster.deliver(sentBy(7, 0));
  assert(disk.exists("journal"));
  await cluster.kill("b1");
  assert(!disk.exists("journal"));
});

Deno.test("an interrupted creation or removal is completed by the next start", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(1));
  const { directory, manifest } = cluster.hosted("b1")!;
  await cluster.kill("b1");
  const disk = new DenoDisk(cluster.directory("b1"));
  writeReplicaManifest(disk, directory, { ...manifest, state: "deleting" });
  const empty = groupDirectory(7);
  disk.makeDirectory(empty);
  const unused = groupDirectory(8);
  disk.makeDirectory(unused);
  openSegmentLog(disk, {
    identity: { cluster: CLUSTER, group: "other@1" },
    directory: unused,
    bootstrap: null,
    segmentBytes: 4_096,
  }).close();
  cluster.managers.isUnresponsive = true;
  cluster.start("b1");
  assertEquals([...cluster.get("b1").broker.hosting.all()], []);
  assertEquals(disk.list("groups"), []);
});

Deno.test("a replica without its log or its notes is quarantined, and never restarts empty by itself", async () => {
  await using cluster = await TestBrokers.hosting(1);
  await cluster.produce("b1", batchOf(1));
  const { directory, manifest } = cluster.hosted("b1")!;
  await cluster.kill("b1");
  const path = join(cluster.directory("b1"), directory);
  Deno.writeFileSync(join(path, HOSTING_FILE), new Uint8Array(10));
  cluster.start("b1");
  assertEquals(cluster.hosted("b1")?.manifest.state, "quarantined");
  await cluster.kill("b1");
  Deno.removeSync(join(path, HOSTING_FILE));
  cluster.start("b1");
  assertEquals(cluster.hosted("b1")?.manifest.state, "quarantined");
  await cluster.kill("b1");
  const disk = new DenoDisk(cluster.directory("b1"));
  assertEquals(readReplicaManifest(disk, directory)?.state, "quarantined");
  writeReplicaManifest(disk, directory, manifest);
  for (const { name } of [...Deno.readDirSync(path)]) {
    if (name !== HOSTING_FILE) Deno.removeSync(join(path, name));
  }
  cluster.start("b1");
  assertEquals(cluster.hosted("b1")?.manifest.state, "quarantined");
  await cluster.until("it registers", () => cluster.managers.heartbeats.size > 0);
  await cluster.run(300);
  assertEquals(cluster.partition("b1"), null);
  assertEquals(readReplicaManifest(disk, directory)?.state, "quarantined");
});

Deno.test("an initial member without its group's directory does not bootstrap again, and is rebuilt", async () => {
  await using cluster = await TestBrokers.hosting(3);
  // b3 lags, and b2 has acknowledged everything.
  await cluster.kill("b3");
  for (let batch = 0; batch < 20; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  const { directory } = cluster.hosted("b2")!;
  await cluster.kill("b2");
  await cluster.kill("b1");
  Deno.removeSync(join(cluster.directory("b2"), directory), { recursive: true });
  cluster.start("b2");
  cluster.start("b3");
  assertEquals(cluster.hosted("b2")?.manifest.state, "quarantined");
  await cluster.until("both register", () => cluster.managers.heartbeats.size >= 2);
  await cluster.run(1_000);
  assertEquals(cluster.leaders(), [], "b2 must not vote for b3, whose log is short");
  const refusal = await cluster.fetch("b2", 0).then(() => "", (error) => error.message);
  assert(refusal.endsWith("its replica on b2 is quarantined"), refusal);
  cluster.start("b1");
  await cluster.level(1_000, "b1", "b2", "b3");
  await cluster.waitForLeader("b1");
  assertEquals((await cluster.messages("b1")).length, 1_000);
});

Deno.test("a replica that the managers have recorded as started never restarts empty by itself", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(batchOf(5));
  const replicas = cluster.ids(...NAMES);
  const { address } = cluster.get("b2").broker;
  const { commitIndex } = cluster.hosted("b1")!.partition!.replica.raft;
  await cluster.kill("b2");
  // This simulates a directory of an older format, whose identity file lists no groups.
  Deno.removeSync(join(cluster.directory("b2"), "groups"), { recursive: true });
  const disk = new DenoDisk(cluster.directory("b2"));
  const held = openDataDirectory(disk, { name: "b2", newReplicaId: () => "unused" });
  held.setGroups([]);
  held.close();
  cluster.managers.assign("g", {
    replicas,
    initialMembers: replicas,
    bootstrap: false,
    hadDurableFiles: true,
  });
  cluster.start("b2", address);
  await cluster.until("it is held as lost", () => cluster.hosted("b2") !== undefined);
  await cluster.level(5, "b2");
  await waitForVoters(cluster, "b1", "b2", "b3");
  const { rejoinFence } = cluster.hosted("b2")!.manifest;
  assert(rejoinFence.index > commitIndex, "its group let the former replica go, then took it in");
});

Deno.test("a replica that started earlier counts as lost, and a new one votes only above its fence", async () => {
  await using cluster = await TestBrokers.start(1);
  cluster.assign(["b1"], { bootstrap: false, hadDurableFiles: true });
  const lost = await cluster.until("it is held", () => cluster.hosted("b1") ?? null);
  assertEquals([lost.manifest.state, lost.partition], ["quarantined", null]);
  const fresh = {
    initialMembers: ["another"],
    bootstrap: false,
    membershipIndex: 7,
    leaderTerm: 3,
  };
  cluster.assign(["b1"], { raftGroupId: "g2", ...fresh });
  const made = await cluster.until("it is made", () => cluster.hosted("b1", "g2") ?? null);
  assertEquals([made.manifest.state, made.manifest.rejoinFence], ["open", { index: 7, term: 3 }]);
});

Deno.test("a group's directory that was copied while in use and then put back is rebuilt", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(sentBy(7, 0, 50));
  await cluster.level(50, "b2");
  const { directory } = cluster.hosted("b2")!;
  const path = join(cluster.directory("b2"), directory);
  copySync(path, `${path}-copy`);
  for (let batch = 1; batch < 10; batch += 1) await cluster.deliver(sentBy(7, batch * 50, 50));
  await cluster.level(500, "b2");
  await cluster.kill("b2");
  Deno.removeSync(path, { recursive: true });
  Deno.renameSync(`${path}-copy`, path);
  cluster.start("b2");
  await cluster.until(
    "its peers to report it",
    () => cluster.hosted("b2")?.manifest.state !== "open",
  );
  await cluster.level(500, "b2");
  await waitForVoters(cluster, "b1", "b2", "b3");
  assert(cluster.hosted("b2")!.manifest.rejoinFence.index > 0);
});

Deno.test("a quarantined sole voter returns at the first start at which its log is readable", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { program: { client }, deployment: { brokers: [machine] } } = cluster;
  const send = () => cluster.settle(client.producer().send("t", { value: new Uint8Array(2_000) }));
  await cluster.settle(client.createTopic("t"));
  await send();
  await cluster.run(3_000);
  const { path } = machine.disk.durableFiles().find(({ path }) => path.endsWith(".segment"))!;
  const restart = async (mask: number) => {
    machine.stop("kill");
    machine.disk.corrupt(path, 1_000, mask);
    machine.start();
    await cluster.run(3_000);
    return machine.broker.servedReplica("t", 0) !== undefined;
  };
  // The first restart empties the journal, whose replay would repair the segment.
  await restart(0);
  assertEquals([await restart(0xff), await restart(0), await restart(0xff)], [false, false, true]);
  assertEquals((await send()).offset, 1);
});

Deno.test("a sole voter returns at the first start at which its manifest is readable", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 });
  const { program: { client }, deployment: { brokers: [machine] } } = cluster;
  await cluster.settle(client.createTopic("t"));
  await cluster.run(3_000);
  const { path } = machine.disk.durableFiles().find(({ path }) => path.endsWith("/hosting"))!;
  const restart = async () => {
    machine.stop("kill");
    machine.disk.corrupt(path, 30, 0xff);
    machine.start();
    await cluster.run(3_000);
    return machine.broker.servedReplica("t", 0) !== undefined;
  };
  assertEquals([await restart(), await restart()], [false, true]);
});

Deno.test("a quarantined leader of an idle group is rebuilt", async () => {
  await using cluster = await TestBrokers.hosting(3);
  await cluster.deliver(batchOf(5));
  await cluster.level(5, "b1", "b2", "b3");
  await cluster.until("it rests", () => cluster.partition("b2")?.replica.quiescent);
  const { hosting } = cluster.get("b1").broker;
  hosting.quarantine(cluster.hosted("b1")!, new TrilogError("corrupt", "Cannot trust it: a test"));
  await cluster.level(5, "b1");
  await waitForVoters(cluster, "b1", "b2", "b3");
});

Deno.test("a new replica does not wait for the deletion of others", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const { hosting } = cluster.get("b1").broker;
  const create = hosting.create.bind(hosting);
  let wasOldOneHosted = false;
  hosting.create = (...given) => {
    wasOldOneHosted = cluster.hosted("b1") !== undefined;
    create(...given);
  };
  const replicas = cluster.ids("b1");
  cluster.managers.addTombstone("g", cluster.id("b1"));
  cluster.managers.assign("h", { topic: "other", replicas, initialMembers: replicas });
  await cluster.waitForLeader("b1", "h");
  await cluster.until("the old replica is deleted", () => cluster.hosted("b1") === undefined);
  assert(wasOldOneHosted);
});
