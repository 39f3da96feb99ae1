/**
 * These tests check brokers with full disks. Retention frees space, and neither starting nor
 * accepting peers needs any.
 */

import { assert, assertEquals } from "@std/assert";
import { codeOf, NAMES, TestBrokers } from "./cluster.ts";
import { batchOf, sentBy } from "../partition/support.ts";

const SEGMENT_BYTES = 8 * 1024;
const CAPACITY_BYTES = 160 * 1024;

/** Starts three brokers with small disks, and the partition `g` on all of them. */
async function withSmallDisks(): Promise<TestBrokers> {
  const cluster = await TestBrokers.start(3, SEGMENT_BYTES);
  // The coordinator partitions would take most of these disks.
  cluster.managers.createsCoordinators = false;
  await cluster.host(...NAMES);
  for (const name of NAMES) cluster.get(name).disk.capacityBytes = CAPACITY_BYTES;
  return cluster;
}

function retain(cluster: TestBrokers, retentionBytes: number): void {
  cluster.assign(NAMES, { settings: { retentionBytes, retentionMs: 0 } });
}

/** Produces until a broker refuses a batch because its disk is full. */
async function fill(cluster: TestBrokers): Promise<void> {
  await cluster.until("the disks are full", async () => {
    const [leader] = cluster.leaders();
    if (leader === undefined) return null;
    return await codeOf(cluster.produce(leader, batchOf(500), "g", 500)) === "disk_full";
  });
}

async function assertResumes(cluster: TestBrokers): Promise<void> {
  const before = await cluster.deliver(sentBy(9, 0, 5));
  await cluster.deliver(sentBy(9, 5, 5));
  // The leadership returns to a broker that has space again, and retention may delete more messages
  // meanwhile.
  const { startOffset, endOffset, first, kept } = await cluster.until("one look", async () => {
    const [leader] = cluster.leaders();
    const response = await cluster.fetch(leader, before);
    const first = await codeOf(cluster.fetch(leader, 0));
    return { ...response, first, kept: await cluster.messages(leader, response.startOffset) };
  });
  assert(startOffset > 0 && startOffset < before, `${startOffset} to ${endOffset}`);
  assertEquals(first, "offset_out_of_range");
  assertEquals(kept.length, endOffset - startOffset, "every message within the limit is there");
}

Deno.test("retention by size frees space on disks that are too full to store a trim command", async () => {
  await using cluster = await withSmallDisks();
  await fill(cluster);
  for (const name of NAMES) assert(cluster.partition(name)!.replica.store.bytes() > 80_000);
  retain(cluster, 4 * SEGMENT_BYTES);
  await assertResumes(cluster);
  for (const name of NAMES) {
    const kept = cluster.partition(name)!.replica.store.bytes();
    assert(kept >= 4 * SEGMENT_BYTES, `${name} kept ${kept} bytes, less than the limit`);
  }
});

Deno.test("lowering the retention of a topic frees space on a completely full disk", async () => {
  await using cluster = await withSmallDisks();
  retain(cluster, 100 * SEGMENT_BYTES);
  await fill(cluster);
  // The groups lose even their reserved space, because other users of the device take all that is
  // free.
  for (const name of NAMES) {
    const { disk } = cluster.get(name);
    disk.remove("groups/00000001/reserve");
    disk.capacityBytes = disk.usedBytes();
  }
  retain(cluster, 2 * SEGMENT_BYTES);
  await assertResumes(cluster);
});

Deno.test("a broker starts on a disk without a free byte, and accepts restarted peers", async () => {
  await using cluster = await withSmallDisks();
  await fill(cluster);
  // The reserved space that a group has released is for its votes. No other group uses it in this
  // test.
  const full = (name: string) => {
    const { disk } = cluster.get(name);
    return disk.usedBytes() + (disk.exists("groups/00000001/reserve") ? 0 : 32 * 1024);
  };
  cluster.get("b1").disk.capacityBytes = full("b1");
  const used = full("b2");
  await cluster.kill("b2");
  await cluster.kill("b3");
  cluster.start("b2", undefined, used);
  await cluster.until("b2 leads or follows", () => cluster.partition("b2")?.replica.raft.leader);
  const response = await cluster.until("what is there is served", async () => {
    const leads = (name: string) => cluster.partition(name)?.replica.isLeader;
    const leader = ["b1", "b2"].find(leads);
    return leader === undefined ? null : await cluster.fetch(leader, 0, { isolation: "committed" });
  });
  assert(response.startOffset === 0 && response.batches.length > 0);
  const { directory } = cluster.get("b1").broker.process;
  const seen = directory.peerRecord(cluster.id("b2")).highestStartCounter;
  assertEquals(Math.floor(seen / 2 ** 20), 2, "b1 has let the second start of b2 in");
  assert(directory.hasUnstored, "and has no room to note it");
  cluster.get("b1").disk.capacityBytes = Infinity;
  await cluster.until("it is noted when there is room", () => !directory.hasUnstored);
});

Deno.test("a topic is removed from a full disk although another one is waiting to be created there", async () => {
  await using cluster = await withSmallDisks();
  await fill(cluster);
  cluster.assign(NAMES, { raftGroupId: "a" });
  const { disk } = cluster.get("b1");
  await cluster.until("it cannot be made", () => disk.usedBytes() > CAPACITY_BYTES - 40_000);
  for (const name of NAMES) cluster.managers.addTombstone("g", cluster.id(name));
  await cluster.until(
    "the room is free, and the other topic is served",
    () => cluster.leaders("a").length === 1 && NAMES.every((name) => !cluster.hosted(name)),
  );
  await cluster.deliver(batchOf(3), "a");
});
