/**
 * These tests check that quiescent groups cost nothing, and still react to commands and failures.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { perfectLink } from "../../../lib/verify/sim/network/network.ts";
import { TestCluster } from "./cluster.ts";
import { answerText } from "./answer_text.ts";

const GROUPS = Array.from({ length: 20 }, (_, at) => `g${at}`);

async function quietCluster(seed = 1, quiesceAfterMs = 1_000): Promise<TestCluster> {
  const cluster = new TestCluster(3, GROUPS, seed, { quiesceAfterMs });
  for (const group of GROUPS) await cluster.put(await cluster.elected(group), "first", group);
  await cluster.untilQuiescent();
  return cluster;
}

Deno.test("quiescent groups cost one coalesced heartbeat per pair of processes and nothing per group", async () => {
  const cluster = await quietCluster();
  const stepsBefore = cluster.scheduler.steps;
  await cluster.run(10_000);
  assert(cluster.every((replica) => replica.quiescent), "all still rest");
  const perSecond = (cluster.scheduler.steps - stepsBefore) / 10;
  // There are three tickers with 10 ticks per second, and at most six directions with 10 heartbeats
  // and replies each.
  assert(perSecond < 200, `${perSecond} events a second`);
});

Deno.test("no new term begins while groups are quiescent", async () => {
  const cluster = await quietCluster();
  const terms = () =>
    cluster.nodes.map((node) => GROUPS.map((group) => cluster.replica(node, group).raft.term));
  const before = terms();
  await cluster.run(30_000);
  assertEquals(terms(), before);
});

Deno.test("a command wakes its group and no other", async () => {
  const cluster = await quietCluster();
  const leader = cluster.leader("g3")!;
  await cluster.put(leader, "second", "g3");
  for (const group of GROUPS.filter((name) => name !== "g3")) {
    assert(cluster.nodes.every((node) => cluster.replica(node, group).quiescent), group);
  }
  await cluster.untilCaughtUp("g3");
  assertEquals(cluster.machine(leader, "g3").applied, 2);
});

Deno.test("when a process dies, the quiescent groups that it led elect new leaders", async () => {
  for (const silently of [false, true]) {
    const cluster = await quietCluster(silently ? 2 : 3);
    const victim = cluster.leader("g0")!;
    const led = GROUPS.filter((group) => cluster.leader(group) === victim);
    if (silently) victim.process.pause();
    else cluster.kill(victim);
    const untilMs = cluster.nowMs + 3_000;
    for (const group of led) await cluster.successor(victim, group, untilMs - cluster.nowMs);
    assert(led.length > 0);
  }
});

Deno.test("a partitioned leader steps down in all its quiescent groups", async () => {
  const cluster = await quietCluster();
  const victim = cluster.leader("g0")!;
  cluster.isolate(victim);
  const leadsNothing = () => victim.host.replicas().every(({ isLeader }) => !isLeader);
  await cluster.until("it leads nothing", leadsNothing, 3_000);
});

Deno.test("a restarted follower of a quiescent group finds its leader again", async () => {
  const cluster = await quietCluster();
  const follower = cluster.nodes.find((node) => !cluster.replica(node, "g0").isLeader)!;
  cluster.kill(follower);
  await cluster.run(1_000);
  cluster.restart(follower);
  await cluster.untilQuiescent();
  assertEquals(textOf(cluster.machine(follower, "g0").value), "first");
});

Deno.test("quiescent groups stay available despite lost, duplicated and reordered frames", async () => {
  for (let seed = 1; seed <= 5; seed += 1) {
    const cluster = await quietCluster(seed);
    const link = { loss: 0.2, replay: 0.1, replayDelayMs: 50, reorder: true };
    cluster.network.setOptions({ ...link, delayMs: [0.1, 20] });
    await cluster.run(5_000);
    cluster.network.setOptions(perfectLink);
    for (const group of GROUPS) await cluster.put(await cluster.elected(group), "second", group);
    await cluster.untilQuiescent();
    assert(cluster.every(({ machine }) => answerText(machine.query(utf8(""))) === "second"));
  }
});

Deno.test("a leader whose follower has no replica any more wakes its other groups once", async () => {
  const cluster = await quietCluster(1, 50);
  const leader = cluster.leader("g0")!;
  const led = GROUPS.filter((group) => cluster.leader(group) === leader);
  assert(led.length > 1);
  const [follower] = cluster.others(leader);
  // The replica is closed as if its group had ended, so the leader is not notified.
  follower.host.close("g0", true);
  const other = cluster.replica(leader, led[1]);
  const wakings = new Set([other.awakeSinceMs]);
  const untilMs = cluster.nowMs + 1_000;
  await cluster.scheduler.runUntil(untilMs, () => {
    wakings.add(other.awakeSinceMs);
    return false;
  });
  assertEquals([wakings.size, other.quiescent], [2, true]);
  assertEquals(cluster.replica(leader, "g0").quiescent, false);
});

Deno.test("a leader that has woken quiesces again only after new responses", async () => {
  const cluster = await quietCluster(1, 50);
  const leader = cluster.leader("g0")!;
  const replica = cluster.replica(leader, "g0");
  await cluster.settle(replica.readBarrier());
  await cluster.until("it rests, with recent answers", () => replica.quiescent);
  for (const node of cluster.others(leader)) node.process.pause();
  // Any input wakes it; this one changes nothing else.
  replica.step({ kind: "campaign" });
  await cluster.run(100);
  assertEquals(replica.quiescent, false);
});

Deno.test("a restarted learner finds a quiescent leader that has joined in its absence", async () => {
  const cluster = await quietCluster();
  let { voters, nodes } = cluster.membership;
  const add = async (id: string, isVoter: boolean) => {
    const node = cluster.add(id);
    nodes = { ...nodes, [id]: { name: id, address: node.address } };
    if (isVoter) voters = [...voters, id];
    for (const group of GROUPS) {
      const leader = cluster.replica(await cluster.elected(group), group);
      await cluster.settle(leader.changeMembers({ voters, learners: ["n4"], nodes }));
    }
    await cluster.run(500);
    return node;
  };
  const learner = await add("n4", false);
  cluster.kill(learner);
  const joined = await add("n5", true);
  for (const group of GROUPS) {
    cluster.replica(await cluster.elected(group), group).transferLeadership(joined.id);
  }
  await cluster.run(3_000);
  assert(joined.host.replicas().some(({ isLeader, quiescent }) => isLeader && quiescent));
  cluster.restart(learner);
  // A broker learns the addresses of the others from the managers.
  learner.host["options"].transport.setAddress(joined.id, joined.address);
  for (const group of GROUPS) await cluster.untilCaughtUp(group);
});
