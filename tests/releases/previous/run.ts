/**
 * This script (`deno task suite previous-release`) runs the manual and some Python tests of the
 * previous release against this build, with the libraries of that release and with the current ones.
 * It also compiles the TypeScript programs of that manual strictly, with the current types.
 * It fails on a difference that `page_differences.ts` does not list, and on a listed one that does
 * not occur. Arguments select a part, the libraries, pages or test files:
 *
 *     deno task suite previous-release manual old
 *     deno task suite previous-release types
 *     deno task suite previous-release new docs/jobs/README.md test_pool.py
 */

import { binary } from "../../../tools/harness/harness.ts";
import { refuse } from "../../runner/arguments.ts";
import { enterWorkspace } from "../../../tools/harness/workspace.ts";
import { hasSources, PREVIOUS_COMMIT } from "../builds.ts";
import { type Check, type Outcome, STATES } from "./check.ts";
import { manual } from "./manual.ts";
import { python } from "./python.ts";
import { AGES, VERSION } from "./release.ts";
import { types } from "./types.ts";

const PARTS = { manual, python, types };

/** The old libraries come first, because their users upgrade nothing but the servers. */
const ORDER = [
  ["manual", "old"],
  ["python", "old"],
  ["python", "new"],
  ["manual", "new"],
  ["types", "new"],
] as const;

/**
 * Returns the checks that the arguments select, by part and age. The name of a part stands for all
 * of its files.
 */
async function checksOf(words: readonly string[]): Promise<Map<string, Check[]>> {
  const ages = AGES.filter((age) => words.includes(age));
  const names = words.filter((word) => !ages.some((age) => age === word));
  const unknown = new Set(names);
  const checks = new Map<string, Check[]>();
  for (const [name, age] of ORDER) {
    const part = PARTS[name];
    const named = (await part.files("old")).filter((file) => names.includes(file));
    const isWhole = names.length === 0 || (names.includes(name) && named.length === 0);
    for (const known of [name, ...named]) unknown.delete(known);
    if (ages.length > 0 && !ages.includes(age)) continue;
    if (!isWhole && named.length === 0) continue;
    checks.set(`${name} ${age}`, part.checks(isWhole ? await part.files(age) : named, age));
  }
  for (const name of unknown) refuse(`${name} is no part, page or test file of ${VERSION}`);
  return checks;
}

async function outcomeOf(check: Check): Promise<Outcome> {
  try {
    return await check.run();
  } catch (thrown) {
    return { state: "failed", details: [String(thrown)] };
  }
}

if (!hasSources(PREVIOUS_COMMIT)) {
  throw new Error(`Cannot export ${VERSION}: this clone lacks ${PREVIOUS_COMMIT}`);
}
enterWorkspace();
const selected = await checksOf(Deno.args);
const waiting = [...selected.values()].flat();
await binary();
const states = new Map<Check, Outcome["state"]>();
await Promise.all([1, 2].map(async () => {
  for (let check = waiting.shift(); check !== undefined; check = waiting.shift()) {
    const { state, details } = await outcomeOf(check);
    states.set(check, state);
    console.log([`${check.name}: ${state}`, ...details].join("\n").replaceAll("\n", "\n    "));
  }
}));
for (const [name, checks] of selected) {
  const counts = STATES.map((state) =>
    `${checks.filter((check) => states.get(check) === state).length} ${state}`
  );
  if (checks.length > 0) console.log(`${name}: ${counts.join(", ")}`);
}
const found = new Set(states.values());
if (found.has("failed") || !found.has("passed")) Deno.exitCode = 1;
