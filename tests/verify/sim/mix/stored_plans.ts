/** The stored plans of the mix are the files in `plans`, each named without its extension. */

import { basename, join } from "@std/path";
import type { Plan } from "../../../../lib/verify/sim/mix/plan.ts";
import { parsePlan, planJson } from "../../../../lib/verify/sim/mix/plan_text.ts";

const FOLDER = join(import.meta.dirname!, "plans");

export function storedPlanNames(): string[] {
  return [...Deno.readDirSync(FOLDER)].map(({ name }) => basename(name, ".json")).sort();
}

export function readPlan(name: string): Plan {
  return parsePlan(Deno.readTextFileSync(join(FOLDER, `${name}.json`)), name);
}

export function storePlan(name: string, plan: Plan): void {
  Deno.writeTextFileSync(join(FOLDER, `${name}.json`), planJson(plan));
}
