/** These tests check that the grader's time limits count processor time. */

import { assert, assertEquals } from "@std/assert";
import {
  usageInProcStat,
  usageInPs,
  usageOf,
} from "../../../lib/base/platform/deno_processor_time.ts";
import { playerUsage } from "../../../lib/course/grade/player_process.ts";
import { Watchdog } from "../../../lib/course/grade/watchdog.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";

/** Returns why and when a run with a limit of 10 s is stopped. */
async function expiryOf(usageAt: (nowMs: number) => object | null, totalMs = 600_000) {
  const scheduler = new Scheduler();
  let result = null;
  new Watchdog({
    clock: { monotonicMs: () => scheduler.nowMs, after: (ms, run) => scheduler.after(ms, "", run) },
    limitMs: 10_000,
    totalMs,
    usage: () => Promise.resolve(usageAt(scheduler.nowMs)),
    onExpiry: (expiry) => result = [expiry, Math.floor(scheduler.nowMs / 1_000)],
  }).restart(0);
  await scheduler.runUntil(1_000_000);
  return result;
}

const share = (ratio: number) => (nowMs: number) => ({
  processorMs: ratio * nowMs,
  isBlocked: false,
});

Deno.test("a run gets its processor time however busy the machine is, or is not judged", async () => {
  assertEquals(await expiryOf(share(1)), ["limit", 10]);
  assertEquals(await expiryOf(share(0.25)), ["limit", 40]);
  assertEquals(await expiryOf(share(0.25), 5_000), ["total", 20]);
  assertEquals(await expiryOf(share(0)), ["starved", 100]);
});

Deno.test("a run that waits for ever, or cannot be measured, is stopped in real time", async () => {
  assertEquals(await expiryOf(() => ({ processorMs: 0, isBlocked: true })), ["limit", 20]);
  assertEquals(await expiryOf(() => null), ["limit", 10]);
});

Deno.test("the processor time of a process is read from the system", async () => {
  assert((await usageOf(Deno.pid))!.processorMs > 0);
  const stat = "7 (a) b) T 1 7 7 0 -1 4194304 9 0 0 0 120 30 0 0 20";
  assertEquals(usageInProcStat(stat), { processorMs: 1_500, isBlocked: false });
  assertEquals(usageInPs("S+    1:02.50"), { processorMs: 62_500, isBlocked: true });
  assertEquals([usageInProcStat(""), usageInPs("")], [null, null]);
});

Deno.test("Python is not stuck while its simulator waits for a processor", async () => {
  const meter = { usageOf: (pid) => Promise.resolve({ processorMs: 0, isBlocked: pid !== 2 }) };
  assertEquals(await expiryOf(() => playerUsage(meter, 1, 2)), ["starved", 100]);
  assertEquals(await expiryOf(() => playerUsage(meter, 1, 3)), ["limit", 20]);
});
