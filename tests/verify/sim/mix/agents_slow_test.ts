/** This test checks that the workload `agents` meets the situations that its judges are about. */

import { assertEquals } from "@std/assert";
import { servers } from "../../../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const SITUATIONS = [
  "replayed_pages",
  "read_agents",
  "dead_agents",
  "lost_values",
  "values_moved",
  "value_uploaded",
];
const MAX_SEEDS = 40;
const SELECTION = {
  workloads: () => ["agents"],
  shape: () => servers(1),
  kinds: ["worker", "salvage"],
  cluster: { hasOracles: false, limits: {} },
  loadMs: 6_000,
};

Deno.test("mix: the seeds of the workload agents meet each of its situations", async () => {
  let missing = SITUATIONS;
  for (let seed = 1; seed <= MAX_SEEDS && missing.length > 0; seed += 1) {
    const plan = drawPlan(seed, SELECTION);
    const { outcome, detail, operations, reach } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    missing = missing.filter((name) => !operations[name] && !reach!.marks.includes(name));
  }
  assertEquals(missing, []);
});
