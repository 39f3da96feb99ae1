/**
 * This script implements `deno task suite grader [PART...]`, which tests the grader itself.
 *
 * - `mistakes` prints each mistake with its message.
 * - `hidden` confirms that the mistakes of `rules` pass the other assignments on Raft.
 * - `variants` runs the correct variants with the seeds from `--seed` on, 200 unless `--seeds` says
 *   otherwise. It prints each finished seed, so a run can be divided or resumed. `--variant`,
 *   `--assignment` and `--only` take patterns that narrow it.
 * - `class` grades 30 submissions twice with the built program, once beside four busy loops.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { assignments } from "../../../lib/course/scenarios/assignments.ts";
import { RAFT_MISTAKES, SERVICE_MISTAKES } from "./mistakes.ts";
import { CLASS_SCENARIOS, writeClass } from "./mixed_class.ts";
import { DEFAULT_SEEDS, firstFailure, studentWith, verdictOn } from "./sweep.ts";
import { VARIANTS } from "./variants.ts";

const flags = parseArgs(Deno.args, {
  string: ["variant", "assignment", "only"],
  default: { seed: 1, seeds: 200, variant: "", assignment: "", only: "" },
});
const BINARY = join(import.meta.dirname!, "../../../dist/trilog");

function reportFailure(text: string): void {
  console.log(`FAILED ${text}`);
  Deno.exitCode = 1;
}

function scenariosExcept(...excluded: string[]) {
  return Object.entries(assignments)
    .filter(([name]) => !excluded.includes(name) && new RegExp(flags.assignment).test(name))
    .flatMap(([, scenarios]) => scenarios)
    .filter(({ name }) => new RegExp(flags.only).test(name));
}

async function mistakes(): Promise<void> {
  console.log("| mistake | assignment | scenario | message |\n| --- | --- | --- | --- |");
  for (const mistake of [...RAFT_MISTAKES, ...SERVICE_MISTAKES]) {
    const { name, assignment, scenario, rule } = mistake;
    const { message, namesRule } = await verdictOn(mistake);
    console.log(`| ${name} | ${assignment} | ${scenario} | ${message ?? "passed"} |`);
    if (!namesRule) reportFailure(`${name} is not reported as a violation of ${rule}`);
  }
  console.log(
    `${RAFT_MISTAKES.length} mistakes in Raft, ${SERVICE_MISTAKES.length} in the service`,
  );
}

async function hidden(): Promise<void> {
  for (const { name } of RAFT_MISTAKES.filter(({ assignment }) => assignment === "rules")) {
    for (const scenario of scenariosExcept("rules", "key-value")) {
      const message = await firstFailure(scenario, studentWith(name), DEFAULT_SEEDS);
      if (message !== null) reportFailure(`${name} is also found by ${scenario.name}: ${message}`);
    }
    console.log(`${name} has run the other assignments`);
  }
}

async function variants(): Promise<void> {
  const chosen = Object.entries(VARIANTS).filter(([name]) => new RegExp(flags.variant).test(name));
  const scenarios = scenariosExcept("rules");
  const firstSeed = Number(flags.seed);
  for (let seed = firstSeed; seed < firstSeed + Number(flags.seeds); seed += 1) {
    for (const [name, implementation] of chosen) {
      for (const scenario of scenarios) {
        const message = await firstFailure(scenario, implementation, 1, seed);
        if (message !== null) reportFailure(`${name}, ${scenario.name}, seed ${seed}: ${message}`);
      }
    }
    console.log(`seed ${seed}: ${chosen.length} variants have run ${scenarios.length} scenarios`);
  }
}

/** Returns the JSON lines and the CSV table. */
async function gradeClass(folder: string): Promise<[string, string]> {
  const only = CLASS_SCENARIOS.flatMap((name) => ["--only", name]);
  // Only the endless submission may reach the limit, even on a slow machine.
  const args = ["grade", ".", ...only, "--seeds", "1", "--limit", "10s", "--json"];
  const { stdout } = await new Deno.Command(BINARY, { args, cwd: folder }).output();
  return [new TextDecoder().decode(stdout), Deno.readTextFileSync(`${folder}/grades/grades.csv`)];
}

async function mixedClass(): Promise<void> {
  const folder = Deno.makeTempDirSync({ prefix: "trilog-class-" });
  writeClass(folder);
  const [json, csv] = await gradeClass(folder);
  console.log(csv);
  const rows = json.trim().split("\n").map((line) => JSON.parse(line));
  if (rows.length !== 30) reportFailure(`the grades have ${rows.length} rows`);
  for (const { name, marks } of rows) {
    const verdict = marks.every((mark) => mark.passed) ? "passes" : "fails";
    const outcome = marks.some((mark) => mark.notGraded) ? "ungraded" : verdict;
    if (!name.startsWith(outcome)) reportFailure(`${name}: ${outcome}`);
  }
  // A loop ends by itself, in case this script is killed.
  const args = ["eval", "for (const endMs = Date.now() + 600_000; Date.now() < endMs;);"];
  const loops = [1, 2, 3, 4].map(() => new Deno.Command(Deno.execPath(), { args }).spawn());
  try {
    const [busyJson, busyCsv] = await gradeClass(folder);
    if (busyJson === json && busyCsv === csv) {
      console.log("The grades are equal beside four busy loops.");
    } else reportFailure(`the grades differ beside four busy loops:\n${busyCsv}`);
  } finally {
    for (const loop of loops) loop.kill();
    Deno.removeSync(folder, { recursive: true });
  }
}

const PARTS = { mistakes, class: mixedClass, hidden, variants };
const names = flags._.length > 0 ? flags._.map(String) : Object.keys(PARTS);
if (!names.every((name) => Object.hasOwn(PARTS, name))) {
  console.error(`Cannot run ${names.join(", ")}: the parts are ${Object.keys(PARTS).join(", ")}`);
  Deno.exit(2);
}
for (const name of names) await PARTS[name as keyof typeof PARTS]();
