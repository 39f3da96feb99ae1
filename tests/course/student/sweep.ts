/** This module runs scenarios as the grader's player does, but in this process. */

import { assignments } from "../../../lib/course/scenarios/assignments.ts";
import { ruleText } from "../../../lib/course/scenarios/course_rules.ts";
import type { Implementation } from "../../../lib/course/scenarios/implementation.ts";
import { playSeeds } from "../../../lib/course/scenarios/runs.ts";
import type { Scenario } from "../../../lib/course/scenarios/world.ts";
import type { Mistake } from "./mistakes.ts";
import { serviceWith } from "./student_kv.ts";
import { makeWith } from "./student_raft.ts";

export const DEFAULT_SEEDS = 5;

const HOST = { files: { raft: null, keyValue: null }, onBegin() {}, uncaught: () => null };

/** Returns the message of the first seed that fails, or null. */
export async function firstFailure(
  scenario: Scenario,
  implementation: Implementation,
  seeds: number,
  firstSeed = 1,
): Promise<string | null> {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed += 1) {
    const result = await playSeeds(scenario, { firstSeed: seed, seeds: 1 }, implementation, HOST);
    if (result.message !== null) return result.message;
  }
  return null;
}

export function studentWith(...switches: string[]): Implementation {
  return { make: makeWith(switches), KvServer: serviceWith(switches) };
}

/** Returns the message that a student with this mistake gets, and whether it names the rule. */
export async function verdictOn({ name, assignment, rule, scenario, variant = "" }: Mistake) {
  const found = assignments[assignment].find((one) => one.name === scenario);
  if (found === undefined) throw new Error(`${assignment} has no scenario "${scenario}"`);
  const message = await firstFailure(found, studentWith(name, variant), DEFAULT_SEEDS);
  // Without a broken rule, the scenario would have failed for some other reason.
  const namesRule = message !== null &&
    [" Rule: ", ruleText(rule)].every((t) => message.includes(t));
  return { message, namesRule };
}
