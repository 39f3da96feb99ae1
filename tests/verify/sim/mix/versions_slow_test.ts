/** This test checks that the workload `versions` meets the situations that its judges are about. */

import { assertEquals } from "@std/assert";
import { servers } from "../../../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const SITUATIONS = [
  "restarts",
  "rollbacks",
  "raised_versions",
  "consumed_signals",
  "repeated_signals",
  "signals_across_restarts",
  "idle_cancellations",
  "draining_cancellations",
  "forced_cancellations",
  "cancelled_parents",
  "drained_steps",
  "endings_after_cancellations",
  "clean_ups",
  "clean_ups_of_dead_jobs",
  "retried_renewals",
  "retries_after_clean_ups",
];
const MAX_SEEDS = 60;
const SELECTION = {
  workloads: () => ["versions"],
  shape: () => servers(1),
  kinds: ["crash", "worker"],
  cluster: { hasOracles: false, limits: {} },
  loadMs: 6_000,
};

Deno.test("mix: the seeds of the workload versions meet each of its situations", async () => {
  let missing = SITUATIONS;
  for (let seed = 1; seed <= MAX_SEEDS && missing.length > 0; seed += 1) {
    const plan = drawPlan(seed, SELECTION);
    const { outcome, detail, operations } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    missing = missing.filter((situation) => !operations[situation]);
  }
  assertEquals(missing, []);
});
