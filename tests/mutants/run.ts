/**
 * `deno task mutants`: applies one mutant at a time to a copy of the tree, and looks for what kills
 * it: the test files that it names, the seeds that it names, the other fast tests of its area, then
 * any seeds of the simulator. A whole run is noted in tests/README.md.
 *
 *     --only=a,b     these mutants
 *     --from=NAME    those from there on
 *     --named        only the test files that they name
 *     --trust        without running all killers first on the code as it is
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { MUTANTS } from "./mutants.ts";
import type { Mutant, Seeds } from "./mutant.ts";
import { noteResult } from "../readme_table.ts";
import { copyOfTree, mutated } from "./tree.ts";
import { runDeno } from "../programs.ts";

const options = parseArgs(Deno.args, {
  string: ["only", "from"],
  boolean: ["named", "trust"],
  unknown: (word) => {
    console.error(`Cannot test mutants: ${word} is unknown`);
    Deno.exit(2);
  },
});
/** A mutant whose tests do not end is killed by that. */
const LONGEST_MS = 120_000;
/** The fast tests of an area. */
const AREA_MS = 300_000;
/** All killers together, before the first mutant. */
const BASELINE_MS = 900_000;

/** What the fast tests of a folder of lib are, beyond those that a mutant names. */
const AREAS: Readonly<Record<string, readonly string[]>> = {
  "consensus/raft": ["tests/consensus/raft", "tests/consensus/embedded"],
  "consensus/storage": ["tests/consensus/storage", "tests/consensus/multiraft"],
  "consensus/multiraft": ["tests/consensus/multiraft", "tests/tools/sim"],
  "queue/broker": ["tests/queue/broker", "tests/tools/sim"],
  "queue/manager": ["tests/queue/manager", "tests/queue/broker"],
  "queue/client": ["tests/queue/client", "tests/queue/broker"],
};

const UNTIL_FOUND = "tests/tools/sim/until_found.ts";
/** At most 500 seeds in all. */
const SEEDS: readonly Seeds[] = [
  { system: "kv", first: 1, count: 200 },
  { system: "queue", first: 1, count: 200 },
  { system: "cluster", first: 1, count: 50 },
];

/** Output of a deno process in the copy; null where it passed. */
async function failureOf(args: readonly string[], longestMs = LONGEST_MS): Promise<string | null> {
  const { success, printed, timedOut } = await runDeno(args, { cwd: copy, longestMs });
  if (success) return null;
  return timedOut ? `no end within ${longestMs / 1_000} s` : printed;
}

/**
 * The first test that fails, as `file: name`; null where all pass. Throws where the mutant cannot be
 * loaded.
 */
async function failingTest(paths: readonly string[], longestMs: number, filter?: string) {
  const found = paths.filter((path) => existsSync(join(copy, path)));
  if (found.length === 0) return null;
  const args = ["test", "-A", "--no-check", "--parallel", "--fail-fast"];
  // Slow tests are omitted from the folders of an area, but run when a mutant names them.
  const areFiles = found.every((path) => path.endsWith(".ts"));
  const options = areFiles ? args : [...args, "--ignore=tests/**/*_slow_test.ts"];
  if (filter !== undefined) options.push(`--filter=${filter}`);
  const output = await failureOf([...options, ...found], longestMs);
  if (output === null || output.startsWith("no end")) return output;
  const errors = output.slice(output.indexOf("ERRORS"));
  const [, name, file] = /^(.+?) => \.\/([^:\s]+)/m.exec(errors) ?? [];
  if (name !== undefined) return `${file}: ${name}`;
  const [, uncaught] = /^\.\/(\S+) \(uncaught error\)/m.exec(errors) ?? [];
  if (uncaught !== undefined && !/SyntaxError|could not be parsed/.test(errors)) {
    return `${uncaught}: an error that no test caught`;
  }
  throw new Error(`the mutant does not run: ${output.slice(0, 2_000)}`);
}

async function failingSeed(seeds: readonly Seeds[]): Promise<string | null> {
  for (const { system, first, count } of seeds) {
    const words = [system, first, count, Infinity].map(String);
    const output = await failureOf(["run", "-A", "--no-check", UNTIL_FOUND, ...words]);
    // Seeds that need too long show nothing.
    if (output === null || output.startsWith("no end")) continue;
    const [line] = output.split("\n");
    const { seed = "unknown", found = line } = line.startsWith("{") ? JSON.parse(line) : {};
    return `${system} seed ${seed}: ${found}`;
  }
  return null;
}

async function killerOf(mutant: Mutant): Promise<string | null> {
  const area = AREAS[mutant.file.split("/").slice(1, 3).join("/")] ?? [];
  const named = await failingTest(mutant.killers, LONGEST_MS, mutant.filter);
  if (named !== null || options.named) return named;
  const seed = await failingSeed(mutant.seeds ?? []);
  if (seed !== null) return seed;
  const other = await failingTest(area, AREA_MS);
  // Much work that takes long shows nothing; a named test that does not end shows the mutant.
  if (other !== null && !other.startsWith("no end")) return other;
  return mutant.seeds === undefined ? await failingSeed(SEEDS) : null;
}

function chosen(): readonly Mutant[] {
  const from = options.from as string | undefined;
  const only = (options.only as string | undefined)?.split(",");
  const start = from === undefined ? 0 : MUTANTS.findIndex(({ name }) => name === from);
  if (start < 0) throw new Error(`there is no mutant ${from}`);
  return MUTANTS.slice(start).filter(({ name }) => only === undefined || only.includes(name));
}

const mutants = chosen();
const copy = copyOfTree();
let killed = 0;
try {
  if (!options.trust) {
    const killers = [...new Set(mutants.flatMap((mutant) => mutant.killers))];
    const failing = await failingTest(killers, BASELINE_MS);
    if (failing !== null) throw new Error(`a killer fails without any mutant: ${failing}`);
  }
  for (const mutant of mutants) {
    const startMs = performance.now();
    const killer = await mutated(copy, mutant, () => killerOf(mutant));
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    console.log(`${mutant.name}: ${killer ?? "SURVIVED"} (${seconds} s)`);
    if (killer !== null) killed += 1;
  }
} finally {
  Deno.removeSync(copy, { recursive: true });
}
const verdict = `${killed} of ${mutants.length} mutants killed`;
console.log(verdict);
if (mutants.length === MUTANTS.length) await noteResult("deno task mutants", verdict);
Deno.exit(killed === mutants.length ? 0 : 1);
