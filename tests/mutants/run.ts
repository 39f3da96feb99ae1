/**
 * This script (`deno task mutants`) applies one mutant at a time to a copy of the repository and
 * searches for a test that kills it. It tries the mutant's test files, the mutant's seeds, the
 * other fast tests of its area, and finally default seeds of the simulator.
 *
 *     --only=a,b     runs only these mutants
 *     --from=NAME    starts at this mutant
 *     --named        runs only the test files that the mutants name
 *     --trust        skips the initial run of those files on the unmodified code
 */

import { parseArgs } from "@std/cli/parse-args";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { MUTANTS } from "./mutants.ts";
import type { Mutant, Seeds } from "./mutant.ts";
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
/** The time limit for a mutant's named tests. A timeout counts as a kill. */
const TIMEOUT_MS = 120_000;
/** The time limit for the fast tests of an area. */
const AREA_MS = 300_000;
/** The time limit for the initial run of all named tests on the unmodified code. */
const BASELINE_MS = 900_000;

/** The fast tests of each folder of lib, which run after the tests that a mutant names. */
const AREAS: Readonly<Record<string, readonly string[]>> = {
  "consensus/raft": ["tests/consensus/raft", "tests/consensus/embedded"],
  "consensus/storage": ["tests/consensus/storage", "tests/consensus/multiraft"],
  "consensus/multiraft": ["tests/consensus/multiraft", "tests/verify/sim"],
  "queue/broker": ["tests/queue/broker", "tests/verify/sim"],
  "queue/manager": ["tests/queue/manager", "tests/queue/broker"],
  "queue/client": ["tests/queue/client", "tests/queue/broker"],
};

const UNTIL_FOUND = "tests/verify/sim/until_found.ts";
/** The default seeds, of which there are at most 500 in total. */
const SEEDS: readonly Seeds[] = [
  { system: "kv", first: 1, count: 200 },
  { system: "queue", first: 1, count: 200 },
  { system: "cluster", first: 1, count: 50 },
];

/** Runs deno in the copy. Returns its output if it fails, and null if it succeeds. */
async function failureOf(args: readonly string[], timeoutMs = TIMEOUT_MS): Promise<string | null> {
  const { success, printed, timedOut } = await runDeno(args, { cwd: copy, timeoutMs });
  if (success) return null;
  return timedOut ? `no end within ${timeoutMs / 1_000} s` : printed;
}

/**
 * Returns the first failing test as `file: name`, or null if all pass. Throws if the mutant cannot
 * be loaded.
 */
async function failingTest(paths: readonly string[], timeoutMs: number, filter?: string) {
  const found = paths.filter((path) => existsSync(join(copy, path)));
  if (found.length === 0) return null;
  const args = ["test", "-A", "--no-check", "--parallel", "--fail-fast"];
  // Slow tests are omitted from the folders of an area, but run when a mutant names them.
  const areFiles = found.every((path) => path.endsWith(".ts"));
  const options = areFiles ? args : [...args, "--ignore=tests/**/*_slow_test.ts"];
  if (filter !== undefined) options.push(`--filter=${filter}`);
  const output = await failureOf([...options, ...found], timeoutMs);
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
    // A timeout of the seeds is inconclusive.
    if (output === null || output.startsWith("no end")) continue;
    const [line] = output.split("\n");
    const { seed = "unknown", found = line } = line.startsWith("{") ? JSON.parse(line) : {};
    return `${system} seed ${seed}: ${found}`;
  }
  return null;
}

async function killerOf(mutant: Mutant): Promise<string | null> {
  const area = AREAS[mutant.file.split("/").slice(1, 3).join("/")] ?? [];
  const named = await failingTest(mutant.killers, TIMEOUT_MS, mutant.filter);
  if (named !== null || options.named) return named;
  const seed = await failingSeed(mutant.seeds ?? []);
  if (seed !== null) return seed;
  const other = await failingTest(area, AREA_MS);
  // A timeout of a whole area is inconclusive, unlike a timeout of a named test.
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
Deno.exit(killed === mutants.length ? 0 : 1);
