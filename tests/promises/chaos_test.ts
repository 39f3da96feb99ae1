/** `trilog chaos` breaks a bank, a store and a queue, and the checker judges what clients saw. */

import { assertEquals, assertMatch } from "@std/assert";
import { portBlock, processes } from "../e2e/harness.ts";

/** Longer than any run here. */
const PATIENCE_MS = 180_000;

processes.test("money, keys and messages are right while servers are killed and cut off", async (harness) => {
  const page = harness.temporaryPath("run.html");
  const process = harness.start(
    ...["chaos", "--workload", "bank,register,queue", "--chaos", "kill,one-way"],
    ...["--duration", "3s", "--seed", "4", "--base-port", String(portBlock()), "--html", page],
  );
  await process.endInput();
  assertEquals(await process.status(PATIENCE_MS), 0, process.text("stderr"));
  const verdict = process.text("stdout");
  assertMatch(verdict, /^KEPT: the money is conserved/m);
  assertMatch(verdict, /^KEPT: every read saw the latest write/m);
  assertMatch(verdict, /^KEPT: no message is lost, doubled or out of order/m);
});
