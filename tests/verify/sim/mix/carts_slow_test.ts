/** This test checks that the workload `carts` meets the situations that its judges are about. */

import { assertEquals } from "@std/assert";
import { servers } from "../../../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const SITUATIONS = [
  "items",
  "items_after_restarts",
  "late_signals",
  "replacements_during_steps",
  "saves_of_cancelled_carts",
];
/** About one seed in fifty has a late signal. The search begins at one that is known to have it. */
const [FIRST_SEED, LAST_SEED] = [54, 250];
const SELECTION = {
  workloads: () => ["carts"],
  shape: () => servers(1),
  kinds: ["crash", "worker"],
  cluster: { hasOracles: false, limits: {} },
  loadMs: 6_000,
};

Deno.test("mix: the seeds of the workload carts meet each of its situations", async () => {
  let missing = SITUATIONS;
  for (let seed = FIRST_SEED; seed <= LAST_SEED && missing.length > 0; seed += 1) {
    const plan = drawPlan(seed, SELECTION);
    const { outcome, detail, operations } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    missing = missing.filter((situation) => !operations[situation]);
  }
  assertEquals(missing, []);
});
