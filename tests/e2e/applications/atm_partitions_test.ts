/** These tests check ATMs during symmetric and one-way network partitions. */

import { assert, assertEquals } from "@std/assert";
import {
  AtmCluster,
  STABLE_LEADER_FLAGS,
  type TerminalResponse,
  threeAtms,
} from "../../../tools/harness/atm_cluster.ts";
import { Customers } from "./atm_customers.ts";
import { processes } from "../../../tools/harness/harness.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

/**
 * Asserts that an isolated ATM answers `unavailable`, which guarantees that no money moved. Its
 * first response may be `outcome_unknown`, because it may not have detected the partition yet.
 */
async function assertUnavailable(
  cluster: AtmCluster,
  name: string,
  lines: readonly string[] = ["withdraw alice 5", "balance alice"],
): Promise<TerminalResponse> {
  const first = await cluster.at(name).send("deposit alice 5");
  assert(["unavailable", "outcome_unknown"].includes(first.code), JSON.stringify(first));
  await Promise.all(lines.map(async (line) => {
    const { code, message } = await cluster.newTeller(name).send(line);
    assertEquals(code, "unavailable", `${line} at ${name}: ${message}`);
  }));
  return first;
}

/**
 * Asserts that a deposit succeeds at `majority` while `name` refuses. Returns the first response of
 * `name`.
 */
async function assertMajorityContinues(
  cluster: AtmCluster,
  majority: string,
  name: string,
  lines?: readonly string[],
): Promise<TerminalResponse> {
  const deposited = cluster.at(majority).eventually("deposit alice 1");
  return (await Promise.all([deposited, assertUnavailable(cluster, name, lines)]))[1];
}

/** All commands that need a majority. */
const QUORUM_COMMANDS = [
  "deposit alice 5",
  "withdraw alice 5",
  "transfer alice bob 5",
  "balance alice",
  "accounts",
  "history alice",
];

/** Opens two accounts and waits until all ATMs have them. */
async function open(cluster: AtmCluster): Promise<string> {
  await cluster.at("a1").eventually("deposit alice 100");
  await cluster.at("a1").eventually("deposit bob 100");
  await cluster.waitUntilCaughtUp();
  return await cluster.leader();
}

/**
 * Heals the network, resolves the command with the unknown outcome, and asserts that all ATMs
 * agree.
 */
async function healAndAgree(
  cluster: AtmCluster,
  alice: number,
  name: string,
  first: TerminalResponse,
) {
  cluster.links.heal();
  await cluster.leader();
  let expected = alice;
  if (first.code === "outcome_unknown") {
    await cluster.at(name).eventually(`deposit alice 5 --request-id ${first.requestId}`);
    expected += 5;
  }
  await cluster.waitUntilCaughtUp();
  await cluster.assertBalances({ alice: expected.toFixed(2), bob: "100.00" });
}

threeAtms.test("an isolated leader is replaced, answers unavailable, and becomes a follower after healing", async (cluster) => {
  const old = await open(cluster);
  const rest = cluster.others(old);
  cluster.links.separate([old], rest);
  const first = await assertMajorityContinues(cluster, rest[0], old, QUORUM_COMMANDS);
  assert(await cluster.leader(rest) !== old);
  await cluster.at(rest[1]).sendOk("withdraw alice 2");
  await healAndAgree(cluster, 99, old, first);
});

processes.test("an isolated follower disturbs no ATM, either during the partition or when it returns", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, STABLE_LEADER_FLAGS);
  const leader = await open(cluster);
  const [lonely, other] = cluster.others(leader);
  const { term } = await cluster.at(leader).sendOk("status");
  cluster.links.separate([lonely], [leader, other]);
  const [, first] = await Promise.all([
    cluster.at(other).sendOk("deposit alice 1"),
    assertUnavailable(cluster, lonely),
  ]);
  await healAndAgree(cluster, 101, lonely, first);
  const after = await cluster.at(leader).sendOk("status");
  assertEquals([after.leader, after.term], [leader, term], "no election was held");
});

// CI makes these two cuts under load, in the last test of this file.
if (IS_FULL_SWEEP) {
  threeAtms.test("a leader whose messages are lost is replaced", async (cluster) => {
    const old = await open(cluster);
    const rest = cluster.others(old);
    for (const name of rest) cluster.links.cut(old, name);
    const first = await assertMajorityContinues(cluster, rest[0], old);
    await cluster.at(rest[1]).sendOk("withdraw alice 2");
    await healAndAgree(cluster, 99, old, first);
  });

  threeAtms.test("a leader that gets no messages steps down and is replaced", async (cluster) => {
    const old = await open(cluster);
    const rest = cluster.others(old);
    for (const name of rest) cluster.links.cut(name, old);
    const first = await assertMajorityContinues(cluster, rest[0], old);
    assert(await cluster.leader(rest) !== old);
    await cluster.at(rest[1]).sendOk("withdraw alice 2");
    await healAndAgree(cluster, 99, old, first);
  });
}

processes.test("when five ATMs are split two to three with the leader in the minority, the majority continues", async (harness) => {
  const cluster = await AtmCluster.start(harness, 5);
  const old = await open(cluster);
  const [companion, ...three] = cluster.others(old);
  cluster.links.separate([old, companion], three);
  const first = await assertMajorityContinues(cluster, three[0], old);
  for (const name of three) await cluster.at(name).sendOk("deposit alice 1");
  await healAndAgree(cluster, 104, old, first);
});

threeAtms.test("the ledger matches to the cent after network partitions of every kind", async (cluster) => {
  const crowd = await Customers.start(cluster);
  const isolating: ((leader: string, others: string[]) => void)[] = [
    (leader, others) => cluster.links.separate([leader], others),
    (leader, others) => others.forEach((other) => cluster.links.cut(leader, other)),
    (leader, others) => others.forEach((other) => cluster.links.cut(other, leader)),
  ];
  for (const cut of isolating) {
    const leader = await cluster.leader();
    cut(leader, cluster.others(leader));
    await Promise.all([crowd.progress(20), crowd.waitForFailures(1)]);
    cluster.links.heal();
  }
  const bridging: ((leader: string, one: string) => void)[] = [
    (leader, one) => cluster.links.cut(one, leader),
    (leader, one) => cluster.links.cut(leader, one),
    (leader, one) => cluster.links.separate([leader], [one]),
  ];
  for (const cut of bridging) {
    const leader = await cluster.leader();
    cut(leader, cluster.others(leader)[0]);
    await crowd.progress(20);
    cluster.links.heal();
  }
  await crowd.stopAndVerify();
});
