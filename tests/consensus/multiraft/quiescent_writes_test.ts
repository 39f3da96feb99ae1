/** These tests check requests that leave their group quiescent, and the failures that wake it. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { FrameKind } from "../../../lib/consensus/multiraft/frames.ts";
import { MAX_UNANNOUNCED_ENTRIES } from "../../../lib/consensus/multiraft/idle/quiescent_writes.ts";
import { perfectLink } from "../../../lib/verify/sim/network/network.ts";
import { before } from "../storage/hooks.ts";
import { type Node, Register, TestCluster } from "./cluster.ts";

class CheckedRegister extends Register {
  checksum(): number {
    return this.applied;
  }
}

async function quiescentCluster(
  { groups = ["g"], seed = 1, size = 3 } = {},
) {
  const cluster = new TestCluster(size, groups, seed, {
    compaction: "manual",
    hasQuiescentWrites: true,
    batchesFollower: true,
    quiesceAfterMs: 200,
    newMachine: () => new CheckedRegister(),
  });
  for (const group of groups) await cluster.elected(group);
  await cluster.untilQuiescent();
  const leader = cluster.leader(groups[0])!;
  return { cluster, leader, others: cluster.others(leader) };
}

/** Returns a function that tells whether any replica has woken since this call. */
function watchWaking({ nodes }: TestCluster): () => boolean {
  for (const { host } of nodes) host.takeWoken();
  return () => nodes.some(({ host }) => host.hasWoken);
}

function dropNotices({ host }: Node): void {
  const frame = host.frame.bind(host);
  host.frame = (from, group, body) => {
    if ((body as number[])[0] !== FrameKind.commitNotice) frame(from, group, body);
  };
}

Deno.test("occasional writes wake no replica, and all apply and mark them within a second", async () => {
  const groups = Array.from({ length: 20 }, (_, at) => `g${at}`);
  const { cluster } = await quiescentCluster({ groups });
  // A log gets one mark a second, and quiescing has taken one.
  await cluster.run(2_000);
  const hasWoken = watchWaking(cluster);
  const unmarked = new Set(cluster.nodes.flatMap(({ host }) => [...host.replicas()]));
  for (let count = 1; count <= 3; count += 1) {
    for (const group of groups) await cluster.put(cluster.leader(group)!, "text", group);
    for (const replica of unmarked) before(replica.store, "mark", () => unmarked.delete(replica));
    await cluster.run(1_000);
    assert(cluster.every(({ machine }) => (machine as Register).applied === count));
    assertEquals(unmarked.size, 0);
  }
  await cluster.run(5_000);
  assertEquals(hasWoken(), false);
});

Deno.test("a busy group wakes, and its entries do not keep the followers quiescent", async () => {
  const { cluster, leader } = await quiescentCluster();
  for (let at = 0; at <= MAX_UNANNOUNCED_ENTRIES; at += 1) {
    void cluster.replica(leader).propose(utf8("text"));
  }
  assert(!cluster.replica(leader).quiescent);
  await cluster.run(1);
  assert(cluster.every(({ quiescent }) => !quiescent));
});

Deno.test("lost entries are sent again", async () => {
  const { cluster, leader } = await quiescentCluster();
  cluster.isolate(leader);
  const proposal = cluster.replica(leader).propose(utf8("text"));
  await cluster.run(40);
  cluster.network.heal();
  await cluster.settle(proposal);
  await cluster.untilCaughtUp();
});

Deno.test("an isolated leader acknowledges nothing, and its entry is replaced", async () => {
  const { cluster, leader } = await quiescentCluster();
  cluster.isolate(leader);
  await assertRejects(() => cluster.put(leader, "lost"), TrilogError);
  await cluster.put(await cluster.successor(leader), "kept");
  cluster.network.heal();
  await cluster.untilCaughtUp();
  assertEquals([cluster.machine(leader).applied, cluster.machine(leader).value], [1, utf8("kept")]);
});

Deno.test("a write that was acknowledged before its notice survives a power failure", async () => {
  const { cluster, leader, others } = await quiescentCluster();
  await cluster.put(leader, "text");
  cluster.kill(leader, "power");
  cluster.reboot(others, "power");
  await cluster.elected();
  await cluster.untilCaughtUp();
  assertEquals(others.map((node) => cluster.machine(node).applied), [1, 1]);
});

Deno.test("the digests reveal a lost notice", async () => {
  const { cluster, leader, others } = await quiescentCluster();
  dropNotices(others[0]);
  await cluster.put(leader, "text");
  await cluster.untilCaughtUp();
});

Deno.test("a notice reveals a diverged state within a second", async () => {
  for (const role of ["leader", "follower"]) {
    const { cluster, leader, others } = await quiescentCluster();
    const victim = role === "leader" ? leader : others[0];
    cluster.machine(victim).applied += 5;
    await cluster.put(leader, "text");
    await assertRejects(() => cluster.run(1_000), TrilogError, "differs from");
    assertEquals(cluster.nodes.filter(({ fatal }) => fatal !== null).map(({ id }) => id), [
      victim.id,
    ]);
  }
});

Deno.test("a notice tells the followers what the leader has synced", async () => {
  const { cluster, leader, others } = await quiescentCluster();
  await cluster.put(leader, "text");
  await cluster.untilCaughtUp();
  const { raft: { last }, rollbackCheck } = cluster.replica(leader);
  const claim = { index: last.index, term: last.term };
  assertEquals(cluster.replica(others[0]).rollbackCheck.claimsOf(leader.id).at(-1), claim);
  // This would throw `rolled_back` if the leader had not recorded its promise.
  rollbackCheck.onClaim(others[0].id, claim);
});

Deno.test("a write wakes its group while a member is down", async () => {
  const groups = Array.from({ length: 20 }, (_, at) => `g${at}`);
  const { cluster, leader, others } = await quiescentCluster({ groups });
  cluster.kill(others[0]);
  await cluster.run(2_000);
  assert(cluster.replica(leader, "g0").quiescent);
  await cluster.put(leader, "text", "g0");
  assert(!cluster.replica(leader, "g0").quiescent);
});

Deno.test("replicas converge although frames are lost, duplicated and reordered", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const { cluster } = await quiescentCluster({ seed });
    cluster.network.setOptions({
      ...perfectLink,
      loss: 0.05,
      replay: 0.1,
      replayDelayMs: 2_000,
      delayMs: [1, 40],
      reorder: true,
    });
    let acknowledged = 0;
    for (let at = 0; at < 30; at += 1) {
      const replica = cluster.replica(await cluster.elected());
      replica.propose(utf8("text")).then(() => acknowledged += 1, () => {});
      await cluster.run(cluster.random.next() * 1_200);
    }
    cluster.network.setOptions(perfectLink);
    await cluster.run(2_000);
    await cluster.untilCaughtUp();
    assert(acknowledged >= 25, `${acknowledged} writes were acknowledged`);
    assert(cluster.every(({ machine }) => (machine as Register).applied >= acknowledged));
  }
});

Deno.test("a trim that a write causes is confirmed and completed on every replica", async () => {
  for (const size of [3, 5]) {
    const { cluster, leader } = await quiescentCluster({ size });
    for (let at = 0; at < 3; at += 1) await cluster.put(leader, "x".repeat(40_000));
    await cluster.run(1_000);
    await cluster.untilQuiescent();
    await cluster.put(leader, "x".repeat(70_000));
    await cluster.run(1_000);
    await cluster.untilQuiescent();
    // The leader's own sync is the last input of the write.
    const { store } = cluster.replica(leader);
    const sync = store.sync.bind(store);
    store.sync = () => sleep(leader.clock, 30).then(sync);
    const trimming = size === 3 ? [leader] : cluster.nodes;
    const trims = trimming.map((node) => {
      const replica = cluster.replica(node);
      const base = replica.checkpoints.list().at(-1)!;
      replica.onApplied(() => replica.trimTo(base));
      return () => replica.store.firstIndex() > base.last.index;
    });
    await cluster.put(leader, "trim");
    await cluster.until(`${size}: the logs are trimmed`, () => trims.every((isDone) => isDone()));
  }
});

Deno.test("reads, alone and beside writes, do not wake their group", async () => {
  const { cluster, leader } = await quiescentCluster();
  const [replica, hasWoken] = [cluster.replica(leader), watchWaking(cluster)];
  for (let at = 0; at < 10; at += 1) {
    const { commitIndex } = replica.raft;
    if (at % 2 === 0) void replica.propose(utf8("text"));
    assertEquals(await cluster.settle(replica.readBarrier()), commitIndex);
    await cluster.run(at * 60);
  }
  await cluster.run(3_000);
  assertEquals(hasWoken(), false);
});

Deno.test("a quiescent leader repeats a lost round, and confirms no read while it is isolated", async () => {
  const { cluster, leader } = await quiescentCluster();
  cluster.isolate(leader);
  const read = cluster.replica(leader).readBarrier();
  await cluster.run(40);
  cluster.network.heal();
  await cluster.settle(read);
  await cluster.untilQuiescent();
  cluster.isolate(leader);
  await assertRejects(() => cluster.settle(cluster.replica(leader).readBarrier()), TrilogError);
});

Deno.test("reads see all acknowledged writes although frames are lost and reordered", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const { cluster } = await quiescentCluster({ seed });
    const faults = { loss: 0.05, replay: 0.1, replayDelayMs: 2_000, reorder: true };
    cluster.network.setOptions({ ...perfectLink, ...faults, delayMs: [1, 40] });
    let [acknowledged, confirmed] = [0, 0];
    for (let at = 0; at < 30; at += 1) {
      const leader = await cluster.elected();
      const [replica, expected] = [cluster.replica(leader), acknowledged];
      if (at % 2 === 0) replica.propose(utf8("text")).then(() => acknowledged += 1, () => {});
      if (await cluster.settle(replica.readBarrier().then(() => true, () => false))) {
        assert(cluster.machine(leader).applied >= expected);
        confirmed += 1;
      }
      await cluster.run(cluster.random.next() * 1_200);
    }
    assert(confirmed >= 25, `${confirmed} reads were confirmed`);
  }
});
