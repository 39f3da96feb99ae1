/**
 * This script (`deno task suite previous-release`) runs the manual and the Python tests of an
 * earlier release against this build, with the libraries of that release and with the current ones.
 * It fails on a difference that `page_differences.ts` or `python_differences.ts` does not list, and
 * on a listed one that does not occur. Arguments select a part, the libraries, pages or test files:
 *
 *     deno task suite previous-release manual old
 *     deno task suite previous-release new docs/jobs/README.md test_outages.py
 */

import { binary } from "../../e2e/harness.ts";
import { refuse } from "../../runner/arguments.ts";
import { enterWorkspace } from "../../runner/workspace.ts";
import { hasSources } from "../builds.ts";
import type { Check, Outcome } from "./check.ts";
import { manual } from "./manual.ts";
import { python } from "./python.ts";
import { AGES, COMMIT, VERSION } from "./release.ts";

const PARTS = { manual, python };

/** Returns the checks that the arguments select. The name of a part stands for all of its files. */
async function checksOf(words: readonly string[]): Promise<Check[]> {
  const ages = AGES.filter((age) => words.includes(age));
  const names = words.filter((word) => !ages.some((age) => age === word));
  const unknown = new Set(names);
  const checks: Check[] = [];
  for (const [name, part] of Object.entries(PARTS)) {
    const all = await part.files();
    const named = all.filter((file) => names.includes(file));
    const isWhole = names.length === 0 || (names.includes(name) && named.length === 0);
    for (const known of [name, ...named]) unknown.delete(known);
    for (const age of ages.length > 0 ? ages : AGES) {
      checks.push(...part.checks(isWhole ? all : named, age));
    }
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

if (!hasSources(COMMIT)) throw new Error(`Cannot export ${VERSION}: this clone lacks ${COMMIT}`);
enterWorkspace();
const waiting = await checksOf(Deno.args);
await binary();
const counts = { passed: 0, failed: 0, skipped: 0 };
await Promise.all([1, 2].map(async () => {
  for (let check = waiting.shift(); check !== undefined; check = waiting.shift()) {
    const { state, details } = await outcomeOf(check);
    counts[state] += 1;
    console.log([`${check.name}: ${state}`, ...details].join("\n").replaceAll("\n", "\n    "));
  }
}));
console.log(Object.entries(counts).map(([state, count]) => `${count} ${state}`).join(", "));
if (counts.failed > 0 || counts.passed === 0) Deno.exitCode = 1;
