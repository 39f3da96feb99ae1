/** These tests check that a forward jump of all clocks ages nothing that was written after it. */

import { HIGHEST_LEVEL, TIME_STEPS_LEVEL } from "../../lib/base/levels.ts";
import { HOUR_MS, type JumpPlan, runJump } from "./clock_jumps.ts";

const SLEEP = { level: HIGHEST_LEVEL, jumpMs: 8 * HOUR_MS, correctedAfterMs: null };
const MISTAKE = { level: HIGHEST_LEVEL, jumpMs: 400 * 24 * HOUR_MS, correctedAfterMs: 20_000 };

const PLANS: Record<string, JumpPlan> = {
  "a single server sleeps": { ...SLEEP, servers: 1, disruption: "none" },
  "three servers sleep at a released level, and restart": {
    ...SLEEP,
    level: TIME_STEPS_LEVEL,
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
