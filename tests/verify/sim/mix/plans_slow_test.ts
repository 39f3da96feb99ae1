/**
 * These tests run the stored plans of the mix. Each once broke a promise, and is named after that
 * fault. If a mutant has the same name, it brings the fault back. If a change of the servers keeps
 * a plan from meeting its fault, renew the plan, or drop it if a directed test kills the mutant.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { parsePlan } from "../../../../lib/verify/sim/mix/plan_text.ts";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";

const FOLDER = join(import.meta.dirname!, "plans");

for (const name of [...Deno.readDirSync(FOLDER)].map(({ name }) => name).sort()) {
  Deno.test(`the stored plan ${name} keeps every promise`, async () => {
    const plan = parsePlan(Deno.readTextFileSync(join(FOLDER, name)), name);
    const { outcome, detail } = await simulate(plan.seed, { plan });
    assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  });
}
