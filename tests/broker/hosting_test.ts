/** These tests check how replicas are placed, moved and removed, and how brokers are replaced. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { basename, join } from "@std/path";
import { TrilogError } from "../../lib/base/errors.ts";
import { writeReplicaManifest } from "../../lib/broker/replicas/replica_manifest.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { groupDirectory } from "../../lib/consensus/storage/directory/layout.ts";
import { openSegmentLog } from "../../lib/consensus/storage/segment_log.ts";
import type { ServedPartition } from "../../lib/broker/served_partition.ts";
import { resultOrCode } from "../support/refusals.ts";
import { CLUSTER, codeOf, NAMES, TestBrokers } from "./cluster.ts";
import { batchOf, sentBy } from "../partition/support.ts";
import { waitForAssignments, waitForVoters } from "./waits.ts";

function isServed(partition: ServedPartition): boolean {
  return resultOrCode(() => partition.requireLeader("use")) === undefined;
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
  cluster.onLog = (message) => {
    if (message === "removed a replica") {
      served.push([...hosting.partitions()].filter(isServed).length);
    }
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

Deno.test("a new replica does not wait for the deletion of others", async () => {
  await using cluster = await TestBrokers.hosting(1);
  const disk = new DenoDisk(cluster.directory("b1"));
  const directoriesAtRemoval: string[][] = [];
  cluster.onLog = (message) => {
    if (message === "removed a replica") directoriesAtRemoval.push(disk.list("groups"));
  };
  const replicas = cluster.ids("b1");
  cluster.managers.addTombstone("g", cluster.id("b1"));
  cluster.managers.assign("h", { topic: "other", replicas, initialMembers: replicas });
  await cluster.waitForLeader("b1", "h");
  await cluster.until("the old replica is deleted", () => cluster.hosted("b1") === undefined);
  assertEquals(directoriesAtRemoval, [[basename(cluster.hosted("b1", "h")!.directory)]]);
});
