/** The system `transactions` passes on the code as it is, and fails without each fix. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { TRANSACTION_FAULT_KINDS } from "../../../lib/tools/sim/transactions/options.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { copyOfTree, mutated } from "../../mutants/tree.ts";
import { runDeno } from "../../programs.ts";
import { cleanRun, cleanRuns, seedsFrom } from "./clean_run.ts";
import { TRANSACTION_MISTAKES } from "./transaction_mistakes.ts";

const SEEDS = 24;
/** A search goes on for this many seeds where a change of the code has altered the listed one. */
const SEARCHED_SEEDS = 60;
const SEARCH_MS = 900_000;

Deno.test(`${SEEDS} seeds of transactions keep every invariant and go on after healing`, async () => {
  const { faultsFired, operations } = await cleanRuns(seedsFrom(1, SEEDS), {
    system: "transactions",
  });
  const silent = TRANSACTION_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
  assertEquals(silent, [], "every kind of fault must really have happened");
  const { acknowledged, aborted } = operations;
  assert(acknowledged > 20 * SEEDS && aborted > 5 * SEEDS, JSON.stringify(operations));
});

for (const { mutant: name, seed, faults } of TRANSACTION_MISTAKES) {
  Deno.test(`seed ${seed} of transactions is clean, and a seed fails with the mutant ${name}`, async () => {
    await cleanRun(seed, { system: "transactions", kinds: faults });
    const mutant = MUTANTS.find((one) => one.name === name)!;
    const words = ["transactions", seed, SEARCHED_SEEDS, Infinity, ...faults].map(String);
    const search = ["run", "-A", "--no-check", "tests/tools/sim/until_found.ts", ...words];
    const cwd = copyOfTree();
    try {
      const { stdout } = await mutated(
        cwd,
        mutant,
        () => runDeno(search, { cwd, longestMs: SEARCH_MS }),
      );
      assertMatch(String(JSON.parse(stdout).found), /^invariant: transactions: /);
    } finally {
      Deno.removeSync(cwd, { recursive: true });
    }
  });
}
