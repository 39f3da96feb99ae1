/** These tests check that a corrupt or lost replica is quarantined, repaired or rebuilt. */

import { assert, assertEquals } from "@std/assert";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { copySync, existsSync } from "@std/fs";
import { join } from "@std/path";
import { TrilogError } from "../../lib/base/errors.ts";
import {
  readReplicaManifest,
  writeReplicaManifest,
} from "../../lib/broker/replicas/replica_manifest.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { openDataDirectory } from "../../lib/consensus/storage/directory/identity.ts";
import { HOSTING_FILE } from "../../lib/consensus/storage/directory/layout.ts";
import { NAMES, TestBrokers } from "./cluster.ts";
import { batchOf, sentBy } from "../partition/support.ts";
import { waitForVoters } from "./waits.ts";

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
