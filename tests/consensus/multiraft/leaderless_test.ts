/**
 * These tests check that a quiescent group never stays without a leader when replicas close or
 * frames are lost.
 */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { FrameKind, quiesceCodec } from "../../../lib/consensus/multiraft/frames.ts";
import { type Node, TestCluster, withLeader } from "./cluster.ts";

const GROUPS = ["g0", "g1", "g2"];

/** Returns three quiescent groups. The node at index `at` leads only group `g<at>`. */
async function oneGroupEach(seed = 1): Promise<TestCluster> {
  const cluster = new TestCluster(3, GROUPS, seed);
  for (const [at, group] of GROUPS.entries()) {
    const wanted = cluster.nodes[at];
    const leader = await cluster.elected(group);
    await cluster.put(leader, "first", group);
    if (leader !== wanted) cluster.replica(leader, group).transferLeadership(wanted.id);
    await cluster.until(`${wanted.id} leads ${group}`, () => leads(cluster, wanted, group));
  }
  await cluster.untilQuiescent();
  return cluster;
}

function leads(cluster: TestCluster, node: Node, group: string): boolean {
  return cluster.replica(node, group)?.isLeader === true;
}

/** Closes a replica while all outgoing frames of its process are dropped. */
async function closeUnannounced(cluster: TestCluster, node: Node, group: string): Promise<void> {
  const others = cluster.others(node);
  for (const { id } of others) cluster.network.cut(node.id, id);
  node.host.close(group);
  await cluster.run(1);
  cluster.network.heal();
}

async function electsAnother(cluster: TestCluster, former: Node): Promise<void> {
  await cluster.put(await cluster.successor(former, "g0", 3_000), "second", "g0");
}

function othersKeptTheirLeaders(cluster: TestCluster): void {
  for (const at of [1, 2]) assert(leads(cluster, cluster.nodes[at], GROUPS[at]), GROUPS[at]);
}

Deno.test("followers of a quiescent group are notified at once when their leader's replica is closed", async () => {
  const cluster = await oneGroupEach();
  const [former] = cluster.nodes;
  const terms = cluster.nodes.map((node) => cluster.replica(node, "g1").raft.term);
  const closedAtMs = cluster.nowMs;
  former.host.close("g0");
  await electsAnother(cluster, former);
  assert(cluster.nowMs - closedAtMs < 150, "no election timeout is waited for");
  othersKeptTheirLeaders(cluster);
  assertEquals(cluster.nodes.map((node) => cluster.replica(node, "g1").raft.term), terms);
});

Deno.test("a group that is deleted on one node after another elects no leader meanwhile", async () => {
  const cluster = await oneGroupEach();
  const [former, ...others] = cluster.nodes;
  former.host.close("g0", true);
  await cluster.run(200);
  for (const node of others) {
    assert(cluster.replica(node, "g0").quiescent);
    node.host.close("g0", true);
  }
  await cluster.run(1_000);
  othersKeptTheirLeaders(cluster);
});

Deno.test("a quiescent leader's process that restarts within a timeout leaves no group without a leader", async () => {
  const cluster = await oneGroupEach();
  const [former] = cluster.nodes;
  cluster.kill(former);
  await cluster.run(1);
  cluster.restart(former);
  assertEquals(cluster.replica(former, "g0").quiescent, false);
  for (const group of GROUPS) {
    const leader = await cluster.elected(group);
    await cluster.settle(cluster.replica(leader, group).propose(utf8("second")), 3_000);
  }
  await cluster.untilQuiescent();
});

Deno.test("followers notice missing coalesced heartbeats while other frames of the process arrive", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const cluster = await oneGroupEach(seed);
    const [former] = cluster.nodes;
    await closeUnannounced(cluster, former, "g0");
    await electsAnother(cluster, former);
    othersKeptTheirLeaders(cluster);
  }
});

Deno.test("followers notice that the digest no longer includes one of several groups", async () => {
  const cluster = await oneGroupEach();
  const [former, second] = cluster.nodes;
  cluster.replica(second, "g1").transferLeadership(former.id);
  await cluster.until("one node leads two groups", () => leads(cluster, former, "g1"));
  await cluster.untilQuiescent();
  await closeUnannounced(cluster, former, "g0");
  await electsAnother(cluster, former);
  assert(leads(cluster, former, "g1"), "the other group keeps its leader");
});

Deno.test("a leader's replica that is closed just after it woke leaves no follower quiescent", async () => {
  const cluster = await oneGroupEach();
  const [former] = cluster.nodes;
  cluster.replica(former, "g0").readBarrier().catch(() => {});
  await closeUnannounced(cluster, former, "g0");
  await electsAnother(cluster, former);
});

Deno.test("a group does not quiesce with a follower whose replica is gone, and wakes no other groups", async () => {
  for (const silently of [false, true]) {
    const cluster = await oneGroupEach();
    const [leader, follower] = cluster.nodes;
    if (silently) await closeUnannounced(cluster, follower, "g0");
    else follower.host.close("g0");
    await cluster.until("its leader wakes", () => !cluster.replica(leader, "g0").quiescent, 1_000);
    await cluster.run(1_000);
    const sinceMs = cluster.nowMs;
    await cluster.run(5_000);
    assert(!cluster.replica(leader, "g0").quiescent, "it stays awake");
    assert(leads(cluster, leader, "g0"), "a majority is left");
    assert(cluster.every(({ group, awakeSinceMs }) => group !== "g1" || awakeSinceMs <= sinceMs));
    await cluster.put(leader, "second", "g0");
  }
});

Deno.test("a process without the group responds to a request to quiesce", async () => {
  const cluster = await oneGroupEach();
  const [leader, follower] = cluster.nodes;
  await cluster.put(leader, "second", "g0");
  await cluster.untilCaughtUp("g0");
  await closeUnannounced(cluster, follower, "g0");
  await cluster.run(3_000);
  assert(!cluster.replica(leader, "g0").quiescent, "the leader stays awake");
  assert(cluster.every(({ group, quiescent }) => group === "g0" || quiescent), "the others rest");
});

Deno.test("members quiesce again under a new leader after a quiescent leader was removed", async () => {
  const cluster = await oneGroupEach();
  const [former, ...others] = cluster.nodes;
  const { nodes } = cluster.membership;
  const voters = others.map(({ id }) => id);
  const target = { voters, learners: [], nodes };
  await cluster.settle(cluster.replica(former, "g0").changeMembers(target));
  await electsAnother(cluster, former);
  const rest = () => others.every((node) => cluster.replica(node, "g0").quiescent);
  await cluster.until("those that stayed rest", rest);
});

Deno.test("a request to quiesce that one follower misses leaves the group with a leader", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const cluster = await oneGroupEach(seed);
    const [leader, follower] = cluster.nodes;
    await cluster.put(leader, "second", "g0");
    const restsSoonMs = cluster.quiesceAfterMs - 30;
    await cluster.run(restsSoonMs);
    cluster.network.cut(leader.id, follower.id);
    await cluster.run(60);
    cluster.network.heal();
    await cluster.untilQuiescent();
    assert(leads(cluster, leader, "g0"), "the leader stays");
    await cluster.put(leader, "third", "g0");
  }
});

Deno.test("a leader that sends quiesce to a process without the replica is notified that it is gone", async () => {
  const { cluster, leader, others: [follower] } = await withLeader();
  await cluster.untilCaughtUp();
  const stateOf = () =>
    cluster.replica(leader).status().progress.find(({ id }) => id === follower.id)!.state;
  assertEquals(stateOf(), "replicate");
  // This has the same effect as a lost `gone` frame.
  follower.host.close("g", true);
  const { term, last } = cluster.replica(leader).status();
  const rest = quiesceCodec.encode({ term, lastIndex: last.index });
  follower.host.frame(leader.id, "g", [FrameKind.quiesce, rest]);
  await cluster.run(5);
  assertEquals(stateOf(), "probe");
});
