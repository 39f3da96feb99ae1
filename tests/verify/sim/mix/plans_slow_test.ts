/**
 * These tests run the stored plans of the mix. Most once broke a promise, and are named after that
 * fault. If a mutant has the same name, it brings the fault back. If a change of the servers keeps
 * a plan from meeting its fault, renew the plan, or drop it if a directed test kills the mutant.
 *
 * A plan that `evidence.ts` names must also still use its exception. Those whose names begin with
 * `known-limit` exist only for that purpose.
 */

import { assert, assertEquals } from "@std/assert";
import { simulate } from "../../../../lib/verify/sim/simulate.ts";
import { exceptionsShownBy } from "./evidence.ts";
import { readPlan, storedPlanNames } from "./stored_plans.ts";

for (const name of storedPlanNames()) {
  Deno.test(`the stored plan ${name}.json keeps every promise`, async () => {
    const plan = readPlan(name);
    const { outcome, detail, reach } = await simulate(plan.seed, { plan });
    assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
    for (const exception of exceptionsShownBy(name)) {
      assert(
        exception in reach!.excuses,
        `The plan no longer uses the exception ${exception}. Store another one with ` +
          `\`count_excuses.ts --save ${exception}\`, or remove the exception if no seed uses it.`,
      );
    }
  });
}
