/**
 * This test runs `trilog chaos` against a bank, a key-value store and a queue, and checks the
 * histories that the clients observed.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { portBlock, processes } from "../../tools/harness/harness.ts";

/** The time limit, which is longer than any run in this file. */
const TIMEOUT_MS = 180_000;

processes.test("money, keys and messages stay correct while servers are killed and isolated", async (harness) => {
  const page = harness.temporaryPath("run.html");
  const process = harness.start(
    ...["chaos", "--workload", "bank,register,queue", "--chaos", "kill,one-way"],
    ...["--duration", "3s", "--seed", "4", "--base-port", String(portBlock()), "--html", page],
  );
  await process.endInput();
  assertEquals(await process.status(TIMEOUT_MS), 0, process.text("stderr"));
  const verdict = process.text("stdout");
  assertMatch(verdict, /^KEPT: the money is conserved/m);
  assertMatch(verdict, /^KEPT: every read saw the latest write/m);
  assertMatch(verdict, /^KEPT: no message is lost, duplicated or out of order/m);
});
