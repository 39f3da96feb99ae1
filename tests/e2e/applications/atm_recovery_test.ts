/**
 * These tests check ATMs that restart with a lagging log, an empty disk or an outdated copy of
 * their data.
 */

import { assert, assertEquals } from "@std/assert";
import { copySync } from "@std/fs";
import {
  AtmCluster,
  type TerminalResponse,
  threeAtms,
} from "../../../tools/harness/atm_cluster.ts";
import { Customers } from "./atm_customers.ts";
import { eventually, processes } from "../../../tools/harness/harness.ts";

function installedSnapshot(cluster: AtmCluster, name: string): boolean {
  return cluster.process(name).text("stderr").includes("installed a snapshot");
}

/** Returns the members by name, according to the leader. */
async function members(
  cluster: AtmCluster,
  asked: string,
): Promise<Record<string, TerminalResponse>> {
  const { members } = await cluster.at(asked).sendOk("status");
  return Object.fromEntries(members.map((member: TerminalResponse) => [member.name, member]));
}

threeAtms.test("an ATM that missed a few entries catches up from the log", async (cluster) => {
  const leader = await cluster.leader();
  const [victim, other] = cluster.others(leader);
  await cluster.at(leader).sendOk("deposit alice 1");
  await cluster.kill(victim);
  await cluster.deposits(other, "alice", 200);
  await cluster.restart(victim);
  await cluster.waitUntilCaughtUp();
  assertEquals(installedSnapshot(cluster, victim), false);
  const { caughtUp } = await cluster.at(victim).sendOk("status");
  assert(caughtUp.entries >= 200, `it reports ${JSON.stringify(caughtUp)}`);
  await cluster.assertBalances({ alice: "3.00" });
  const { entries } = await cluster.at(victim).sendOk("history alice");
  assertEquals(entries.length, 201);
});

processes.test("an ATM that missed more than the log retains catches up from a snapshot, and votes", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, ["--segment-bytes", "16KiB"]);
  const leader = await cluster.leader();
  const [victim, other] = cluster.others(leader);
  await cluster.at(leader).sendOk("deposit alice 1 --request-id before");
  await cluster.waitUntilCaughtUp();
  await cluster.kill(victim);
  await cluster.deposits(other, "alice", 1_000);
  await cluster.restart(victim);
  await cluster.waitUntilCaughtUp();
  assert(installedSnapshot(cluster, victim), "the log alone would not have done");
  // The restored state has the same balances, history and request ids as the original.
  await cluster.assertBalances({ alice: "11.00" });
  const { entries } = await cluster.at(victim).sendOk("history alice");
  assertEquals(entries.length, 1_000);
  await cluster.at(victim).sendOk("deposit alice 1 --request-id before");
  await cluster.assertBalances({ alice: "11.00" });
  await cluster.kill(leader);
  await cluster.at(victim).eventually("deposit alice 1");
  await cluster.assertBalances({ alice: "12.00" }, [victim, other]);
});

threeAtms.test("a wiped ATM rejoins with a new identity, as a learner and then a voter, and its old identity is removed", async (cluster) => {
  const crowd = await Customers.start(cluster);
  const leader = await cluster.leader();
  const [victim, other] = cluster.others(leader);
  const before = await members(cluster, leader);
  await cluster.kill(victim);
  Deno.removeSync(cluster.node(victim).data, { recursive: true });
  await cluster.restart(victim);
  const after = await eventually("the new identity to be a voter", async () => {
    const now = await members(cluster, leader);
    const fresh = now[victim]?.replicaId !== before[victim].replicaId;
    return fresh && now[victim]?.role === "voter" && Object.keys(now).length === 3 ? now : null;
  });
  assertEquals(after[leader].replicaId, before[leader].replicaId);
  assertEquals(after[other].replicaId, before[other].replicaId);
  assert(cluster.hasLogged("admitted as a learner"), "it was a learner first");
  await crowd.stopAndVerify();
  // The ATM is a voter now, so it forms a majority with one other ATM.
  await cluster.kill(other);
  await cluster.at(victim).eventually("deposit p1 1");
});

threeAtms.test("a cluster whose majority was wiped serves no requests, rather than losing data", async (cluster) => {
  await cluster.at("a1").sendOk("deposit alice 100");
  await cluster.waitUntilCaughtUp();
  const cluster0 = (await cluster.at("a3").sendOk("status")).cluster;
  await cluster.kill("a1", "a2");
  for (const name of ["a1", "a2"]) {
    Deno.removeSync(cluster.node(name).data, { recursive: true });
    cluster.launch(name);
  }
  // The two empty ATMs have a majority of the names, but they are not the voters that hold the
  // data.
  for (const name of cluster.names) {
    assertEquals((await cluster.at(name).send("balance alice")).code, "unavailable");
  }
  assertEquals((await cluster.at("a3").sendOk("status")).cluster, cluster0);
});

threeAtms.test("an outdated copy of a data directory is refused by name, and the other ATMs continue", async (cluster) => {
  const leader = await cluster.leader();
  const [victim] = cluster.others(leader);
  const { data } = cluster.node(victim);
  await cluster.at(leader).sendOk("deposit alice 1");
  await cluster.waitUntilCaughtUp();
  await cluster.kill(victim);
  copySync(data, `${data}.copy`);
  await cluster.restart(victim);
  await cluster.at(leader).sendOk("deposit alice 1");
  await cluster.waitUntilCaughtUp();
  await cluster.kill(victim);
  Deno.removeSync(data, { recursive: true });
  copySync(`${data}.copy`, data);
  const process = cluster.launch(victim);
  const { text } = await process.line("stderr", /rolled_back/);
  assert(text.includes(victim), text);
  assertEquals(await process.status(), 1);
  await cluster.at(leader).sendOk("deposit alice 1");
  await cluster.assertBalances({ alice: "3.00" }, cluster.others(victim));
  // Without its directory, the ATM rejoins as a new node.
  Deno.removeSync(data, { recursive: true });
  await cluster.restart(victim);
  await eventually("the new identity to be a voter", async () => {
    const now = await members(cluster, leader);
    return now[victim]?.role === "voter" && Object.keys(now).length === 3 ? now : null;
  });
  await cluster.waitUntilCaughtUp();
  await cluster.assertBalances({ alice: "3.00" });
});
