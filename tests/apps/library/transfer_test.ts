/** These tests check `transferLeadership` on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { failure, pay } from "./cluster.ts";
import { VirtualCluster } from "./virtual_cluster.ts";
import { addressOf, ELECTION_TIMEOUT_MS } from "./virtual_options.ts";

const transfer = (cluster, caller, target) =>
  cluster.call(caller, (node) => node.transferLeadership(target));

Deno.test("any member makes any voter the leader, with one election and no timeout", async () => {
  const cluster = await VirtualCluster.started(1);
  for (const caller of cluster.names) {
    for (const target of [..."abcca"]) {
      const [{ leader, term }, startMs] = [cluster.status(caller), cluster.nowMs];
      await cluster.call(
        caller,
        (node) => Promise.all([node.propose(pay(1)), node.transferLeadership(target)]),
      );
      const { role, term: newTerm } = cluster.status(target);
      assertEquals([role, newTerm], ["leader", term + Number(leader !== target)]);
      assert(cluster.nowMs - startMs < ELECTION_TIMEOUT_MS / 2);
    }
  }
});

Deno.test("a stranger, a learner and an unreachable member are refused, and the leader stays", async () => {
  const cluster = await VirtualCluster.started(2);
  const [leader, follower, lost] = cluster.byRole();
  const { term } = cluster.status(leader);
  await failure(transfer(cluster, follower, "z"), "invalid_argument", "it is not a member");

  await cluster.start("d", undefined, [..."abcd"]);
  void cluster.runs[leader].node.addMember("d", addressOf("d")).catch(() => {});
  const hasLearner = () => cluster.status(leader).members.some(({ role }) => role === "learner");
  await cluster.until("d has joined", hasLearner);
  cluster.crash("d", "kill");
  await failure(transfer(cluster, follower, "d"), "invalid_argument", "it is a learner");

  cluster.crash(lost, "kill");
  await cluster.run(100);
  for (const caller of [leader, follower]) {
    await failure(transfer(cluster, caller, lost), "unavailable", `${leader} cannot reach it`);
  }
  assertEquals([cluster.status(leader).role, cluster.status(leader).term], ["leader", term]);

  await cluster.start(lost);
  await transfer(cluster, follower, lost);
  assertEquals(cluster.status(lost).role, "leader");
});

Deno.test("a target that hangs delays commands for only one election timeout", async () => {
  const cluster = await VirtualCluster.started(3);
  const [leader, follower, hung] = cluster.byRole();
  cluster.runs[hung].process.pause();
  const transferring = cluster.runs[follower].node.transferLeadership(hung);
  transferring.catch(() => {});
  await cluster.run(ELECTION_TIMEOUT_MS + 100);
  for (let count = 0; count < 10; count += 1) {
    await cluster.call(leader, (node) => node.propose(pay(1), { timeoutMs: 100 }));
    await cluster.run(200);
  }
  await failure(cluster.settle(transferring), "outcome_unknown", "has not taken over in time");
});

Deno.test("a leader that is cut off does not report that it still leads", async () => {
  const cluster = await VirtualCluster.started(4);
  const [leader] = cluster.byRole();
  cluster.links.isolate(leader, cluster.names);
  await failure(transfer(cluster, leader, leader), "unavailable");
});

Deno.test("a transfer outlasts the loss of the leader that was asked", async () => {
  const cluster = await VirtualCluster.started(5);
  const [leader, follower, target] = cluster.byRole();
  cluster.crash(leader, "power");
  await transfer(cluster, follower, target);
  assertEquals(cluster.status(target).role, "leader");
});
