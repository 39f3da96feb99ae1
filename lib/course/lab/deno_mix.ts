/** This module implements the parts of `trilog sim` that only the mix and its presets have. */

import { TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/text/units.ts";
import { readTextFile, writeTextFile } from "../../terminal/deno_text_file.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { isFeature, planWith } from "../../verify/sim/mix/features.ts";
import type { Plan } from "../../verify/sim/mix/plan.ts";
import { describePlan, parsePlan, planJson } from "../../verify/sim/mix/plan_text.ts";
import { shrinkPlan } from "../../verify/sim/mix/shrink.ts";
import {
  selectionOf,
  type SimOverrides,
  type SimResult,
  simulate,
} from "../../verify/sim/simulate.ts";

/** The number of consecutive seeds after which a search for features gives up. */
const MAX_SKIPPED_SEEDS = 1_000_000;

export function readPlan(path: string): Plan {
  return parsePlan(readTextFile(path), path);
}

/** Returns the first seed from `first` on whose plan has the required features. */
export function nextSeedWith(
  first: number,
  required: readonly string[],
  overrides: SimOverrides,
): number {
  const refuse = (reason: string): never => {
    const advice = "`trilog sim --help` lists the workloads and the kinds of events";
    throw new TrilogError("usage", `Cannot select seeds: ${reason}. ${advice}`);
  };
  const unknown = required.flatMap((either) => either.split("|")).find((name) => !isFeature(name));
  if (unknown !== undefined) refuse(`there is no feature ${unknown}`);
  for (let seed = first; seed < first + MAX_SKIPPED_SEEDS; seed += 1) {
    if (planWith(seed, selectionOf(overrides), required) !== null) return seed;
  }
  return refuse(`no seed has ${required.join(" and ")} together`);
}

/** Shrinks a failed plan, prints it in plain words, and writes it to `path` if that is given. */
export async function explainPlan(
  terminal: Terminal,
  plan: Plan,
  failure: SimResult,
  path: string | undefined,
): Promise<void> {
  printError(terminal, "shrinking the failure");
  const shrunk = await shrinkPlan(plan, failure, (plan) => simulate(plan.seed, { plan }));
  const size = `${shrunk.plan.events.length} of ${counted(plan.events.length, "event")}`;
  await terminal.print(`smallest failure found in ${shrunk.runs} runs, with ${size}:`);
  for (const line of describePlan(shrunk.plan, shrunk.result.effects)) {
    await terminal.print(`  ${line}`);
  }
  await terminal.print(`first broken promise: ${shrunk.result.detail}`);
  if (path === undefined) return;
  writeTextFile(path, planJson(shrunk.plan));
  await terminal.print(`repeat the smallest failure with: trilog sim --plan ${path}`);
}
