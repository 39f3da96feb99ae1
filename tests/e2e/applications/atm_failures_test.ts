/**
 * These tests kill and suspend ATMs. They check that the majority continues, that no acknowledged
 * command is lost, and that all ATMs agree afterwards.
 */

import { assert, assertEquals } from "@std/assert";
import { AtmCluster, STABLE_LEADER_FLAGS, threeAtms } from "../../../tools/harness/atm_cluster.ts";
import { Customers } from "./atm_customers.ts";
import { processes } from "../../../tools/harness/harness.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

threeAtms.test("each of three ATMs is killed and restarted while money moves", async (cluster) => {
  const crowd = await Customers.start(cluster);
  for (const victim of new Set([await cluster.leader(), ...cluster.names])) {
    await crowd.progress(5);
    await cluster.kill(victim);
    await crowd.progress(20);
    await cluster.restart(victim);
    await cluster.leader();
  }
  await crowd.stopAndVerify();
});

// CI kills each of three ATMs above, and two of five nodes in kv_lease_test.ts.
if (IS_FULL_SWEEP) {
  processes.test("five ATMs continue without two of them, including the leader, and then without two others", async (harness) => {
    const cluster = await AtmCluster.start(harness, 5);
    const crowd = await Customers.start(cluster);
    const leader = await cluster.leader();
    const followers = cluster.others(leader);
    for (const victims of [[leader, followers[0]], [followers[1], followers[2]]]) {
      await crowd.progress(5);
      await cluster.kill(...victims);
      await crowd.progress(20);
      await cluster.restart(...victims);
      await cluster.leader();
    }
    await crowd.stopAndVerify();
  });
}

threeAtms.test("without a majority no money moves and every ATM reports that, and service resumes with a majority", async (cluster) => {
  await cluster.at("a1").sendOk("deposit alice 10");
  await cluster.waitUntilCaughtUp();
  await cluster.kill("a1", "a2");
  const teller = cluster.at("a3");
  const first = await teller.send("deposit alice 1");
  assert(["unavailable", "outcome_unknown"].includes(first.code), JSON.stringify(first));
  // By now the ATM has detected that it is alone, so it can guarantee that no money moved.
  assertEquals((await teller.send("withdraw alice 1")).code, "unavailable");
  assertEquals((await teller.send("balance alice")).code, "unavailable");
  await cluster.restart("a1", "a2");
  const repeat = first.code === "outcome_unknown" ? ` --request-id ${first.requestId}` : "";
  await teller.eventually(`deposit alice 1${repeat}`);
  await cluster.assertBalances({ alice: "11.00" });
});

processes.test("a proposed but unconfirmed command is outcome_unknown, and a retry at any ATM applies it once", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, STABLE_LEADER_FLAGS);
  const leader = await cluster.leader();
  const teller = cluster.at(leader);
  // A node's first command opens its session. If that step failed, the outcome would be certain.
  await teller.sendOk("deposit alice 10");
  await cluster.waitUntilCaughtUp();
  const followers = cluster.others(leader);
  for (const name of followers) cluster.process(name).signal("SIGSTOP");
  const { code, requestId, message } = await teller.send("deposit alice 1");
  assertEquals(code, "outcome_unknown", message);
  for (const name of followers) cluster.process(name).signal("SIGCONT");
  for (const name of [...followers, leader, ...followers]) {
    await cluster.at(name).eventually(`deposit alice 1 --request-id ${requestId}`);
  }
  await cluster.assertBalances({ alice: "11.00" });
  const { entries } = await teller.sendOk("history alice");
  assertEquals(entries.length, 2);
});

// CI suspends a leader under load in kv_history_test.ts.
if (IS_FULL_SWEEP) {
  threeAtms.test("a suspended leader is replaced, and catches up as a follower when it resumes", async (cluster) => {
    const crowd = await Customers.start(cluster);
    const stopped = await cluster.leader();
    await crowd.progress(5);
    cluster.process(stopped).signal("SIGSTOP");
    await crowd.progress(20);
    const successor = await cluster.leader(cluster.others(stopped));
    assert(successor !== stopped);
    await crowd.progress(20);
    cluster.process(stopped).signal("SIGCONT");
    await cluster.leader();
    await crowd.stopAndVerify();
  });
}

processes.test("a suspended follower disturbs no ATM, and catches up", async (harness) => {
  const cluster = await AtmCluster.start(harness, 3, STABLE_LEADER_FLAGS);
  const crowd = await Customers.start(cluster);
  const leader = await cluster.leader();
  const { term } = await cluster.at(leader).sendOk("status");
  const [stopped] = cluster.others(leader);
  cluster.process(stopped).signal("SIGSTOP");
  // The teller at this ATM times out only after the ATM's longest election timeout has passed.
  await Promise.all([crowd.progress(40), crowd.waitForFailures(1)]);
  cluster.process(stopped).signal("SIGCONT");
  await crowd.stopAndVerify();
  assertEquals((await cluster.at(leader).sendOk("status")).term, term, "no election was held");
});

threeAtms.test("killing all ATMs at once, twice over, loses nothing acknowledged", async (cluster) => {
  const crowd = await Customers.start(cluster);
  for (let round = 0; round < 2; round += 1) {
    await crowd.progress(30);
    await cluster.kill(...cluster.names);
    await cluster.restart(...cluster.names);
  }
  await crowd.progress(10);
  await crowd.stopAndVerify();
});
