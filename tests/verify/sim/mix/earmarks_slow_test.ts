/** The workload `earmarks` makes successors adopt jobs, both those that have arrived and lost ones. */

import { assert, assertEquals } from "@std/assert";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const SEEDS = 12;

Deno.test("mix: in a quarter of the seeds of the workload earmarks, a successor adopts a job", async () => {
  const marks = [];
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const plan = drawPlan(seed, { kinds: ["lost_start"] });
    const { outcome, detail, reach } = await simulate(seed, { plan });
    assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
    marks.push(...reach.marks);
  }
  assert(marks.filter((mark) => mark === "earmark_adopted").length >= SEEDS / 4);
  assert(marks.includes("undelivered_job_released"));
});
