/** The mix must meet checkpoints that wait for a history, or its faults would say nothing about them. */

import { assert, assertEquals } from "@std/assert";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const RUNS = 3;
const MAX_SEEDS = 30;

Deno.test("mix: runs in which an early checkpoint waits for a history keep every promise", async () => {
  let runs = 0;
  for (let seed = 1; runs < RUNS; seed += 1) {
    assert(seed <= MAX_SEEDS, `only ${runs} of ${MAX_SEEDS} seeds have such a checkpoint`);
    const plan = drawPlan(seed, { workloads: () => ["history"] });
    if (plan.cluster.limits?.checkpointLogBytes === undefined) continue;
    const { outcome, detail, reach } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    if (reach!.marks.includes("checkpoint_awaited_history")) runs += 1;
  }
});
