/** These tests check that a forward jump of all clocks ages nothing that was written after it. */

import { assertEquals } from "@std/assert";
import { HOUR_MS, type JumpPlan, runJump, startServers } from "./clock_jumps.ts";

const SLEEP = { jumpMs: 8 * HOUR_MS, correctedAfterMs: null };
const MISTAKE = { jumpMs: 400 * 24 * HOUR_MS, correctedAfterMs: 20_000 };

const PLANS: Record<string, JumpPlan> = {
  "a single server sleeps": { ...SLEEP, servers: 1, disruption: "none" },
  "three servers sleep, and restart": {
    ...SLEEP,
    servers: 3,
    disruption: "restart_in_hour",
  },
  "a server that was down after the sleep leads": {
    ...SLEEP,
    servers: 3,
    disruption: "one_misses_all",
  },
  "400 days are corrected after 20 seconds and a restart": {
    ...MISTAKE,
    servers: 1,
    disruption: "restart_in_minute",
  },
};

for (const [name, plan] of Object.entries(PLANS)) {
  Deno.test(`clock jumps: all data lasts for its lifetime when ${name}`, () => runJump(1, plan));
}

for (const servers of [1, 3]) {
  Deno.test(`clock jumps: a sleep ends like a delay, however soon ${servers} servers sleep`, async () => {
    const cluster = await startServers(1, servers);
    const queue = cluster.program.client.queue("q", { steps: true });
    queue.process((job) => job.data === "sleep" ? job.sleep("nap", HOUR_MS) : null);
    const add = () =>
      cluster.settle(Promise.all([queue.add("sleep"), queue.add("", { delayMs: HOUR_MS })]));
    const statesOf = (jobs) =>
      cluster.settle(Promise.all(jobs.map(async (job) => (await job.status()).state)));
    const before = [];
    for (const pauseMs of [10_000, 4_000, 500]) {
      before.push(...await add());
      await cluster.run(pauseMs);
    }
    for (const machine of cluster.deployment.machines) machine.jumpClock(9 * HOUR_MS);
    cluster.program.clock.jumpWall(9 * HOUR_MS);
    const after = await add();
    await cluster.run(70_000);
    assertEquals(await statesOf(before), before.map(() => "done"));
    assertEquals(await statesOf(after), ["suspended", "delayed"]);
  });
}
