/** The workload `approvals` meets the situations that its judges are about. */

import { assertEquals } from "@std/assert";
import { servers } from "../../../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const SITUATIONS = ["further_votes", "reminders", "large_results", "overlooked_children"];
const MIN_SEEDS = 8;
const MAX_SEEDS = 30;
const SELECTION = {
  workloads: () => ["approvals"],
  shape: () => servers(1),
  kinds: ["crash", "worker"],
  cluster: { hasOracles: false, limits: { stepBytesPerJob: 16 * 1024 } },
  loadMs: 6_000,
};

Deno.test("mix: the seeds of the workload approvals meet each of its situations", async () => {
  let missing = SITUATIONS;
  for (let seed = 1; seed <= (missing.length > 0 ? MAX_SEEDS : MIN_SEEDS); seed += 1) {
    const plan = drawPlan(seed, SELECTION);
    const { outcome, detail, operations } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    missing = missing.filter((situation) => !operations[situation]);
  }
  assertEquals(missing, []);
});
