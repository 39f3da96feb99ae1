/**
 * This script measures how quickly the simulator finds known bugs. Run it as `deno run -A
 * tests/verify/sim/put_back.ts [--only=a,b] [--seconds=N] [--from=N] [--dense]`. It reintroduces
 * each bug in a copy of the source tree, and searches the regular seeds and the dense seeds for one
 * that fails, using at most `--seconds` of CPU time per search. It prints a row for each bug.
 * `--dense` searches only the dense seeds.
 */

import { parseArgs } from "@std/cli/parse-args";
import type { SystemName } from "../../../lib/verify/sim/options.ts";
import { DENSE_FROM } from "../../../lib/verify/sim/seed_options.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { copyOfTree, mutated } from "../../mutants/tree.ts";
import { runDeno } from "../../support/programs.ts";

interface Mistake {
  readonly system: SystemName;
  /**
   * Restricts the dense seeds to these kinds of faults, for a bug that the seeds' own faults rarely
   * reveal.
   */
  readonly faults?: readonly string[];
  /** The first seed of the search with those faults, in a system that has no dense seeds. */
  readonly seed?: number;
}

/** The search settings for each mutant, by its name. */
const MISTAKES: Readonly<Record<string, Mistake>> = {
  "snapshot-counts-by-index-only": { system: "atm" },
  "any-frame-keeps-a-group-quiescent": { system: "queue" },
  "fence-ignored": { system: "queue" },
  // Only after a connection reset is a new leader elected while the deposed leader still responds.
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
  "leader-lets-first-batch-be-overtaken": { system: "producers", faults: ["refuse"], seed: 1 },
  "machine-lets-first-batch-be-overtaken": { system: "producers", faults: ["refuse"], seed: 2 },
};

/** The wall-clock timeout is long, because a search is limited by its CPU time. */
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
  const script = ["run", "--quiet", "-A", "--no-check", "tests/verify/sim/until_found.ts"];
  const text = (await runDeno([...script, ...words], { cwd: copy, timeoutMs: DAY_MS })).stdout
    .trim();
  // A bug may crash the simulator itself, which also counts as finding it.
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
      const regular = args.dense ? null : await search(copy, { system }, 1);
      const kinds = faults?.join(", ") ?? "all of the seed's";
      tried += 1;
      if (dense.found !== null || (regular !== null && regular.found !== null)) found += 1;
      console.log([name, system, textOf(dense), kinds, textOf(regular), dense.found].join(" | "));
    });
  }
} finally {
  Deno.removeSync(copy, { recursive: true });
}
console.log(`${found} of ${tried} mistakes found within ${seconds} s each`);
