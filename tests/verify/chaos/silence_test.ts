/** These tests check how `trilog chaos` measures and judges the waits beside a silent server. */

import { assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { outcomeOf } from "../../../lib/verify/chaos/outcome.ts";
import { MAX_WAIT_MS, requireShortWaits, waitLines } from "../../../lib/verify/chaos/silence.ts";
import { WaitMeter } from "../../../lib/verify/waits/wait_meter.ts";
import { VirtualClock } from "../../support/virtual_time.ts";

Deno.test("the verdict has the longest wait of each client, and no line without a silence", async () => {
  const clock = new VirtualClock();
  const meter = new WaitMeter(clock);
  assertEquals(waitLines(meter), []);
  for (const [client, ms] of [["result", 300], ["add", 700], ["add", 100]]) {
    await clock.settle(meter.time(client, sleep(clock, ms)), 1_000);
  }
  requireShortWaits(meter, null);
  assertEquals(waitLines(meter)[1], "the longest waits: add 700ms, result 300ms");
});

Deno.test("an endless wait and a lost lock are inconclusive, and a wrong response is broken", async () => {
  const clock = new VirtualClock();
  const meter = new WaitMeter(clock);
  const errorAfter = (failure) => assertThrows(() => requireShortWaits(meter, failure));
  for (const [code, outcome] of [["lock_lost", "inconclusive"], ["no_such_job", "broken"]]) {
    assertEquals(await outcomeOf(errorAfter(new TrilogError(code, "")), true), outcome);
  }
  void meter.time("idle worker", new Promise(() => {}));
  await clock.run(MAX_WAIT_MS);
  assertStringIncludes(errorAfter(null).message, "idle worker 8s");
  assertEquals(await outcomeOf(errorAfter(null), true), "inconclusive");
});
