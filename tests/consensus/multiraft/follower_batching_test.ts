/** These tests check that a busy leader serves one follower in batches, and when it stops doing so. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { type Node, Register, TestCluster } from "./cluster.ts";

/** A register with a checksum, so that a new leader waits until a follower confirms its state. */
class CheckedRegister extends Register {
  checksum(): number {
    return this.applied;
  }
}

/** Starts three nodes, and counts the AppendEntries requests with entries that each one is sent. */
async function batchingCluster(batchesFollower = true, seed = 1) {
  const appends = new Map<string, number>();
  const cluster = new TestCluster(3, ["g"], seed, {
    batchesFollower,
    newMachine: () => new CheckedRegister(),
    observer: () => ({
      stepped() {},
      ready({ messages }) {
        for (const { kind, to } of messages) {
          if (kind === "append_request") appends.set(to, (appends.get(to) ?? 0) + 1);
        }
      },
    }),
  });
  const leader = await cluster.elected();
  /** Writes one entry at a time, and returns the longest time that one took. */
  async function write(count: number, text = "x"): Promise<number> {
    appends.clear();
    let longestMs = 0;
    for (let written = 0; written < count; written += 1) {
      const startMs = cluster.nowMs;
      await cluster.put(leader, text);
      longestMs = Math.max(longestMs, cluster.nowMs - startMs);
    }
    return longestMs;
  }
  const appendsTo = ({ id }: Node) => appends.get(id) ?? 0;
  await write(100);
  const [deferred, immediate] = cluster.others(leader).sort((a, b) => appendsTo(a) - appendsTo(b));
  return { cluster, leader, immediate, deferred, write, appendsTo };
}

Deno.test("one follower of a busy leader receives batches, and has every entry soon after", async () => {
  const { cluster, leader, immediate, deferred, write, appendsTo } = await batchingCluster();
  await write(200);
  assertEquals(appendsTo(immediate), 200);
  assert(appendsTo(deferred) < 50, `${appendsTo(deferred)} requests`);
  await cluster.run(30);
  assertEquals(cluster.replica(deferred).raft.lastIndex, cluster.replica(leader).raft.lastIndex);
  await cluster.untilQuiescent();
});

Deno.test("a group that does not ask for batches sends every entry to both followers", async () => {
  const { immediate, deferred, appendsTo } = await batchingCluster(false);
  assertEquals([appendsTo(immediate), appendsTo(deferred)], [100, 100]);
});

Deno.test("an entry is on the disks of a majority when it is acknowledged", async () => {
  const { cluster, leader } = await batchingCluster();
  for (let written = 0; written < 50; written += 1) {
    const { id } = await cluster.put(leader, "x");
    const holders = cluster.nodes.filter((node) =>
      cluster.replica(node).status().synced >= id.index
    );
    assert(holders.length >= 2);
  }
});

Deno.test("rare entries and large entries go to both followers at once", async () => {
  const { cluster, leader, deferred, write, appendsTo } = await batchingCluster();
  await write(10, "x".repeat(100_000));
  assert(appendsTo(deferred) >= 10);
  await cluster.run(100);
  const { id } = await cluster.put(leader, "x");
  assertEquals(cluster.replica(deferred).raft.lastIndex, id.index);
});

for (const fault of ["dies", "is cut off", "becomes slow"] as const) {
  Deno.test(`the leader switches followers within a few milliseconds if one ${fault}`, async () => {
    // The fault begins at different points of the interval between two batches.
    for (let before = 0; before < 12; before += 3) {
      const { cluster, leader, immediate, deferred, write, appendsTo } = await batchingCluster();
      await write(before);
      if (fault === "dies") cluster.kill(immediate);
      else if (fault === "is cut off") cluster.isolate(immediate);
      else cluster.network.clog(leader.id, immediate.id, 15);
      const firstMs = await write(3);
      assert(firstMs < 11, `the switch took ${firstMs} ms of virtual time`);
      const laterMs = await write(100);
      assert(laterMs < 4, `a later write took ${laterMs} ms of virtual time`);
      assertEquals(appendsTo(deferred), 100);
    }
  });
}

Deno.test("a follower that is slower but never overdue becomes the deferred one", async () => {
  const { cluster, leader, immediate, deferred, write, appendsTo } = await batchingCluster();
  cluster.network.clog(leader.id, immediate.id, 1.8);
  await write(300);
  await write(100);
  assert(appendsTo(deferred) > 2 * appendsTo(immediate));
});

Deno.test("the follower with the longer log takes over from a dead leader, and loses nothing", async () => {
  const { cluster, leader, deferred } = await batchingCluster();
  const lags = () =>
    cluster.replica(deferred).raft.lastIndex < cluster.replica(leader).raft.lastIndex;
  do await cluster.put(leader, "last"); while (!lags());
  const acknowledged = cluster.machine(leader).applied;
  cluster.kill(leader, "power");
  await cluster.elected();
  await cluster.untilCaughtUp();
  assertEquals(cluster.machine(deferred).applied, acknowledged);
});

Deno.test("leadership can be transferred to the deferred follower without waiting for a batch", async () => {
  const { cluster, leader, deferred, write } = await batchingCluster();
  await cluster.run(100);
  await write(4);
  cluster.replica(leader).transferLeadership(deferred.id);
  await cluster.until("the deferred follower leads", () => cluster.replica(deferred).isLeader, 9);
});

Deno.test("a compaction does not make the deferred follower need a snapshot", async () => {
  const { cluster, leader, deferred, write } = await batchingCluster();
  await cluster.run(100);
  await write(4);
  const replica = cluster.replica(leader);
  assert(cluster.replica(deferred).raft.lastIndex < replica.appliedIndex);
  replica.step({ kind: "compacted", snapshot: replica.applied.meta });
  void replica.propose(utf8("x"));
  for (let elapsedMs = 0; elapsedMs < 40; elapsedMs += 1) {
    await cluster.run(1);
    assertEquals(replica.status().progress.map(({ state }) => state), ["replicate", "replicate"]);
  }
});

Deno.test("a read at the deferred follower does not wait for a batch", async () => {
  const { cluster, leader, deferred, write } = await batchingCluster();
  await cluster.run(100);
  await write(4);
  const { appliedIndex } = cluster.replica(leader);
  assert(cluster.replica(deferred).raft.lastIndex < appliedIndex);
  await cluster.settle(cluster.replica(deferred).readBarrier(), 6);
  assertEquals(cluster.replica(deferred).appliedIndex, appliedIndex);
});

for (const fault of ["dies", "hangs"] as const) {
  Deno.test(`if the leader ${fault}, the first follower that notices starts the failover`, async () => {
    let startedByDeferred = 0;
    for (let seed = 1; seed <= 8; seed += 1) {
      const { cluster, leader, immediate, deferred, write } = await batchingCluster(true, seed);
      const [ahead, behind] = [cluster.replica(immediate).raft, cluster.replica(deferred).raft];
      await cluster.run(100);
      await write(3);
      assert(behind.lastIndex < ahead.lastIndex);
      leader.process.pause();
      // Both followers see the connections of a dead process close at the same time.
      if (fault === "dies") {
        for (const { host } of [immediate, deferred]) host.unreachable(leader.id);
      }
      const campaigns = () => ahead.role !== "follower" || behind.role !== "follower";
      await cluster.until("a follower campaigns", campaigns);
      if (behind.role !== "follower") startedByDeferred += 1;
      await cluster.until("the longer log wins", () => ahead.role === "leader", 6);
    }
    assert(startedByDeferred > 0);
  });
}

Deno.test("a write that reaches a new leader at once does not wait for a heartbeat", async () => {
  const { cluster, leader, immediate, deferred, write } = await batchingCluster();
  await cluster.run(100);
  await write(3);
  assert(cluster.replica(deferred).raft.lastIndex < cluster.replica(immediate).raft.lastIndex);
  cluster.kill(leader);
  assertEquals(await cluster.successor(leader), immediate);
  await cluster.settle(cluster.replica(immediate).propose(utf8("x")), 10);
});
