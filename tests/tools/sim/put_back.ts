/**
 * `deno run -A tests/tools/sim/put_back.ts [--only=a,b] [--seconds=N] [--from=N] [--dense]`: puts mistakes back
 * into a copy of the tree and looks for the seed of the simulator that finds each, among the usual
 * seeds and among the dense ones, with at most so many seconds of processor time for each. Prints a
 * row for each; a whole run is noted in tests/README.md. `--dense` looks among the dense seeds only.
 */

import { parseArgs } from "@std/cli/parse-args";
import type { SystemName } from "../../../lib/tools/sim/options.ts";
import { DENSE_FROM } from "../../../lib/tools/sim/seed_options.ts";
import type { AnyFaultKind } from "../../../lib/tools/sim/simulate.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { copyOfTree, mutated } from "../../mutants/tree.ts";
import { noteResult } from "../../readme_table.ts";
import { runDeno } from "../../programs.ts";
import { TRANSACTION_MISTAKES } from "./transaction_mistakes.ts";

interface Mistake {
  readonly system: SystemName;
  /** The only kinds of faults of its dense seeds, where it rarely shows among those of the seed. */
  readonly faults?: readonly AnyFaultKind[];
  /** Where the search with those faults begins, in a system that has no dense seeds. */
  readonly seed?: number;
}

/** By the name of the mutant: where its seeds are looked for. */
const MISTAKES: Readonly<Record<string, Mistake>> = {
  "snapshot-counts-by-index-only": { system: "atm" },
  "any-frame-keeps-a-group-quiescent": { system: "queue" },
  "fence-ignored": { system: "queue" },
  // Only after a reset is a successor elected while the deposed leader still answers.
  "fetch-without-a-barrier": { system: "queue", faults: ["reset"] },
  "lease-not-waited-for": { system: "kv" },
  "lease-without-end": { system: "kv", faults: ["reset", "pause"] },
  "commit-by-counting-old-term": { system: "atm" },
  "read-before-own-noop": { system: "kv", faults: ["transfer"] },
  "read-confirmed-by-earlier-round": { system: "atm" },
  "vote-before-sync": { system: "atm", faults: ["power", "transfer"] },
  "vote-forgotten-on-stepping-down": { system: "atm" },
  "vote-not-in-the-log": { system: "atm" },
  "acknowledgement-before-sync": { system: "atm" },
  "own-copy-counts-unsynced": { system: "atm" },
  "background-sync-skipped": { system: "atm" },
  "joint-commit-by-new-voters": { system: "atm" },
  "frame-reaches-another-group": { system: "queue", faults: ["quarantine", "transfer"] },
  "applied-twice-after-a-restore": { system: "atm" },
  "sessions-not-in-the-snapshot": { system: "atm" },
  "producers-not-in-the-snapshot": { system: "queue" },
  "diverged-replica-goes-on": { system: "kv" },
  "new-leader-answers-unconfirmed": { system: "kv", faults: ["diverge", "transfer"] },
  ...Object.fromEntries(
    TRANSACTION_MISTAKES.map((
      { mutant, ...rest },
    ) => [mutant, { system: "transactions", ...rest }]),
  ),
};

/** A search ends by its processor time, and not by the clock. */
const DAY_MS = 86_400_000;

interface Found {
  readonly seed: number;
  readonly seconds: number;
  readonly found: string | null;
}

const args = parseArgs(Deno.args, { string: ["only", "seconds", "from"], boolean: ["dense"] });
const seconds = Number(args.seconds ?? 60);
const only = (args.only as string | undefined)?.split(",");

async function search(copy: string, { system, faults }: Mistake, first: number): Promise<Found> {
  const words = [system, first, Infinity, seconds, ...faults ?? []].map(String);
  const script = ["run", "--quiet", "-A", "--no-check", "tests/tools/sim/until_found.ts"];
  const text = (await runDeno([...script, ...words], { cwd: copy, longestMs: DAY_MS })).stdout
    .trim();
  // A mistake may end the simulator itself: that shows it, too.
  return text === "" ? { seed: first, seconds: 0, found: "no result" } : JSON.parse(text);
}

function textOf(result: Found | null): string {
  if (result === null) return "not run";
  const { seed, seconds, found } = result;
  return found === null ? `not in ${seconds.toFixed(0)} s` : `${seed} (${seconds.toFixed(1)} s)`;
}

console.log("mistake | system | found by dense seed | its faults | found by usual seed | outcome");
const copy = copyOfTree();
let tried = 0;
let found = 0;
try {
  for (const [name, mistake] of Object.entries(MISTAKES)) {
    if (only !== undefined && !only.includes(name)) continue;
    const mutant = MUTANTS.find((one) => one.name === name);
    if (mutant === undefined) throw new Error(`there is no mutant ${name}`);
    await mutated(copy, mutant, async () => {
      const { system, faults } = mistake;
      const dense = await search(
        copy,
        mistake,
        Number(args.from ?? mistake.seed ?? DENSE_FROM + 1),
      );
      const usual = args.dense ? null : await search(copy, { system }, 1);
      const kinds = faults?.join(", ") ?? "all of the seed's";
      tried += 1;
      if (dense.found !== null || (usual !== null && usual.found !== null)) found += 1;
      console.log([name, system, textOf(dense), kinds, textOf(usual), dense.found].join(" | "));
    });
  }
} finally {
  Deno.removeSync(copy, { recursive: true });
}
if (only === undefined) {
  const command = "deno run -A tests/tools/sim/put_back.ts";
  await noteResult(command, `${found} of ${tried} mistakes found within ${seconds} s each`);
}
