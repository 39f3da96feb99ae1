/**
 * These tests check that processes that are short of CPU time keep their leaders and still replace
 * hung ones.
 */

import { assert, assertEquals } from "@std/assert";
import { type Node, TestCluster, withLeader } from "./cluster.ts";

/** Alternately runs nodes for `onMs` and pauses them for `offMs`, until `untilMs`. */
function starve(
  cluster: TestCluster,
  nodes: readonly Node[],
  [onMs, offMs]: readonly [number, number],
  untilMs: number,
): void {
  const { scheduler, random } = cluster;
  for (const node of nodes) {
    const run = () => {
      node.process.resume();
      if (scheduler.nowMs < untilMs) scheduler.after(onMs, "stop", stop);
    };
    const stop = () => {
      node.process.pause();
      scheduler.after(offMs, "run", run);
    };
    scheduler.after(random.next() * (onMs + offMs), "stop", stop);
  }
}

for (const duty of [[40, 60], [40, 160], [50, 400]] as const) {
  Deno.test(`processes that run ${duty[0]} ms of ${duty[0] + duty[1]} ms keep their leader`, async () => {
    const { cluster, leader } = await withLeader(3, { quiesceAfterMs: Infinity }, 5);
    const { term } = cluster.replica(leader).raft;
    starve(cluster, cluster.nodes, duty, cluster.nowMs + 60_000);
    let acknowledged = 0;
    while (cluster.nowMs < 58_000) {
      const at = cluster.leader();
      if (at === undefined) await cluster.run(10);
      else {
        await cluster.run(100);
        await cluster.put(at, "x").then(() => acknowledged += 1, () => {});
      }
    }
    await cluster.run(10_000);
    const terms = cluster.replica(await cluster.elected()).raft.term - term;
    assert(terms <= 1, `${terms} terms went by`);
    assert(acknowledged > 30, `${acknowledged} commands were acknowledged`);
  });
}

Deno.test("quiescent groups stay quiescent while their processes are starved", async () => {
  const groups = Array.from({ length: 20 }, (_, at) => `g${at}`);
  const cluster = new TestCluster(3, groups, 6);
  for (const group of groups) await cluster.elected(group);
  await cluster.untilQuiescent();
  const terms = () => groups.map((group) => cluster.replica(cluster.nodes[0], group).raft.term);
  const before = terms();
  starve(cluster, cluster.nodes, [40, 360], cluster.nowMs + 20_000);
  await cluster.run(25_000);
  assertEquals(terms(), before);
  assert(cluster.every(({ quiescent }) => quiescent));
});

Deno.test("a leader that hangs is replaced within the usual time although all were starved before", async () => {
  const { cluster, leader } = await withLeader(3, { quiesceAfterMs: Infinity }, 7);
  starve(cluster, cluster.nodes, [40, 60], cluster.nowMs + 5_000);
  await cluster.run(12_000);
  const hung = cluster.leader() ?? leader;
  hung.process.pause();
  const sinceMs = cluster.nowMs;
  await cluster.successor(hung);
  assert(cluster.nowMs - sinceMs < 1_000, `${cluster.nowMs - sinceMs} ms`);
});

Deno.test("while all are starved a hung leader is still replaced within the bound", async () => {
  const { cluster, leader, others } = await withLeader(3, { quiesceAfterMs: Infinity }, 8);
  starve(cluster, others, [40, 60], cluster.nowMs + 60_000);
  await cluster.run(5_000);
  leader.process.pause();
  const sinceMs = cluster.nowMs;
  await cluster.successor(leader, "g", 30_000);
  // The bound is four election timeouts at 40 % running time, plus the time for the votes.
  const tookMs = cluster.nowMs - sinceMs;
  assert(tookMs < 4 * 300 / 0.4 + 1_000, `${tookMs} ms`);
});
