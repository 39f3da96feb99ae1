/** These tests check that the audit of logs passes only if it has read what it requires. */

import { assertEquals } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../../lib/base/errors.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { OrderLogs } from "../../../../lib/verify/sim/mix/workloads/history/logs.ts";
import { MixWorld } from "../../../../lib/verify/sim/mix/world.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const ALL_LINES = "A job's log has all its lines";

/** Audits a job with one line, whose reads get these answers. Returns the broken promise or the excuses. */
async function audit(answers: (ErrorCode | string[])[], faultMs = Infinity) {
  const time = new VirtualTime(60_000);
  const { cluster: { memory: _, ...cluster }, ...plan } = drawPlan(1);
  const world = new MixWorld({ ...plan, cluster }, time.scheduler);
  const logs = new OrderLogs(world);
  logs.write({ address: "orders/0/0", log() {} } as never);
  world.disturbedMs = faultMs;
  const history = () => {
    const answer = answers.shift()!;
    if (typeof answer === "string") throw new TrilogError(answer, "Cannot read the log");
    return { lines: answer.map((text) => ({ text })) };
  };
  await time.settle(logs.audit({ job: () => ({ history }) } as never));
  const { failure, excuses } = world.judge;
  return (failure as Error | null)?.message.split(":")[0] ?? [...excuses.keys()];
}

Deno.test("mix: an audit repeats a read that has failed for the moment, and judges its answer", async () => {
  assertEquals(await audit(["unavailable", ["line 1"]]), ["failed_read"]);
  assertEquals(await audit(["unavailable", []]), ALL_LINES);
});

Deno.test("mix: an audit fails if its read is refused", async () => {
  assertEquals(await audit(["not_authorized"], 0), "The final state can be read");
  assertEquals(await audit(["no_such_job"]), ALL_LINES);
});

Deno.test("mix: a fault excuses no log line that was stored before it", async () => {
  assertEquals(await audit([[]], 1_000), ["dropped_log_lines"]);
  assertEquals(await audit([[]], 10_000), ALL_LINES);
});
