/** This check runs the README's three ATMs, and kills their leader. */

import { AtmCluster } from "../../tools/harness/atm_cluster.ts";
import { processes } from "../../tools/harness/harness.ts";

/** Under Wine, an answer can take seconds. */
const PATIENT = ["--election-timeout", "3s", "--raft-heartbeat", "500ms"];

processes.test("three ATMs keep every balance when their leader is killed and returns", async (harness) => {
  const bank = await AtmCluster.start(harness, 3, PATIENT);
  await bank.at("a1").eventually("deposit alice 100");
  const leader = await bank.leader();
  await bank.kill(leader);
  await bank.at(bank.others(leader)[0]).eventually("withdraw alice 30.50");
  await bank.restart(leader);
  await bank.waitUntilCaughtUp();
  await bank.assertBalances({ alice: "69.50" });
});
