/** These tests check on virtual time what a member says about its end and about the other members. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { pay } from "./cluster.ts";
import { Bank } from "./machines.ts";
import { VirtualCluster } from "./virtual_cluster.ts";
import { ELECTION_TIMEOUT_MS } from "./virtual_options.ts";

const ENDS = {
  stop: (cluster, name) => cluster.call(name, (node) => node.stop()),
  removal: (cluster, name) => cluster.call(name, (node) => node.removeMember(name)),
  divergence: (cluster, name) => cluster.call(name, (node) => node.propose({ failsOn: name })),
  "disk failure"(cluster, name) {
    cluster.runs[name].disk.failSyncs(1);
    return cluster.call(name, (node) => node.propose(pay(1)));
  },
};

function failingBank(name) {
  const bank = new Bank();
  bank.apply = (command, context) => {
    if (command.failsOn === name) throw new Error("no space left");
    return command.failsOn ? null : Bank.prototype.apply.call(bank, command, context);
  };
  return bank;
}

for (const [way, end] of Object.entries(ENDS)) {
  Deno.test(`after a ${way}, the last call of onLeader has no leader, and the status agrees`, async () => {
    for (const seed of [1, 2, 3, 4]) {
      const cluster = await VirtualCluster.started(seed, failingBank);
      const [leader, follower] = cluster.byRole();
      const name = seed % 2 === 0 ? leader : follower;
      const { node, changes } = cluster.runs[name];
      await cluster.run(cluster.random.below(200));
      assertEquals([changes.at(-1), node.status().isRunning], [leader, true]);
      await end(cluster, name).catch(() => {});
      await cluster.settle(node.closed.catch(() => {}));
      assertEquals(changes.at(-1), null, `seed ${seed}`);
      const count = changes.length;
      await cluster.call(name, () => node.stop());
      await cluster.run(3_000);
      assertEquals(changes.length, count, "it is told only once");
      const { role, leader: known, isRunning, members } = node.status();
      assertEquals([role === "leader", known, isRunning], [false, null, false]);
      assert(members.every(({ lag, isReachable }) => lag === null && !isReachable));
    }
  });
}

Deno.test("a stopping leader is told before another member takes over", async () => {
  const cluster = await VirtualCluster.started(1);
  const [leader] = cluster.byRole();
  const { changes } = cluster.runs[leader];
  const seen = await cluster.call(leader, async (node) => {
    void node.stop();
    await null;
    return [changes.at(-1), node.status().role];
  });
  assertEquals(seen, [null, "follower"]);
});

Deno.test("onLeader is not called while the start waits to check its replay", async () => {
  const cluster = await VirtualCluster.started(1);
  const [first, leader, name] = cluster.byRole();
  await cluster.call(first, (node) => node.propose(pay(1)));
  await cluster.run(500);
  cluster.crash(name, "kill");
  await cluster.call(first, (node) => node.propose(pay(1)));
  await cluster.call(first, (node) => node.transferLeadership(leader));
  // The member hears the new leader, but cannot respond, so it never learns what is committed.
  cluster.links.refuse(name, leader);
  const startMs = cluster.nowMs;
  await cluster.start(name);
  assert(cluster.nowMs - startMs > ELECTION_TIMEOUT_MS, "the start has waited");
  await cluster.run(200);
  assertEquals(cluster.runs[name].changes, [leader]);
});

const OUTAGES = {
  "is killed": (cluster, name) => (cluster.crash(name, "kill"), () => cluster.start(name)),
  "loses power": (cluster, name) => (cluster.crash(name, "power"), () => cluster.start(name)),
  "is cut off": (cluster, name) => cluster.links.isolate(name, cluster.names),
  hangs({ runs }, name) {
    runs[name].process.pause();
    return () => runs[name].process.resume();
  },
};

for (const [outage, begin] of Object.entries(OUTAGES)) {
  Deno.test(`each status, metric and log shows a member that ${outage}, and its return`, async () => {
    const cluster = await VirtualCluster.started(5);
    const [leader, follower, lost] = cluster.byRole();
    const expectOnOthers = (unreachable, lines) => {
      for (const name of [leader, follower]) {
        const { node, lines: logged } = cluster.runs[name];
        for (const { name, isReachable } of node.status().members) {
          assertEquals(isReachable, name !== unreachable);
          const sample = `trilog_member_reachable{member="${name}"} ${Number(isReachable)}`;
          assertStringIncludes(node.metrics(), sample);
        }
        const found = logged.flatMap((line) =>
          /a member is (.+?) +.*member=(\w)/.exec(line)?.slice(1) ?? []
        );
        assertEquals(found, lines);
      }
    };
    await cluster.run(10_000);
    expectOnOthers(null, []);
    const end = begin(cluster, lost);
    await cluster.run(15_000);
    expectOnOthers(lost, ["unreachable", lost]);
    await end();
    await cluster.run(5_000);
    expectOnOthers(null, ["unreachable", lost, "reachable", lost]);
  });
}
