/**
 * These tests check that the system `transactions` passes on the current code, and fails if any of
 * the listed fixes is undone.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  LIBRDKAFKA_2_FROM,
  TRANSACTION_FAULT_KINDS,
  transactionOptionsOf,
} from "../../../lib/verify/sim/transactions/options.ts";
import { MUTANTS } from "../../mutants/mutants.ts";
import { copyOfTree, mutated } from "../../mutants/tree.ts";
import { runDeno } from "../../programs.ts";
import { sweepSize } from "../../sweeps.ts";
import { cleanRun, cleanSweep, seedsFrom } from "./clean_run.ts";
import { TRANSACTION_MISTAKES } from "./transaction_mistakes.ts";

const SEEDS = 24;
/**
 * The number of seeds that are searched if a code change has altered the run of the listed seed.
 */
const SEARCHED_SEEDS = 60;
const SEARCH_MS = 900_000;

Deno.test("seeds of transactions keep every invariant and make progress after healing", async () => {
  const count = sweepSize({ sample: 2, full: SEEDS });
  await cleanSweep(
    seedsFrom(1, SEEDS),
    count,
    { system: "transactions" },
    ({ faultsFired, operations }, runs) => {
      const missing = TRANSACTION_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
      assertEquals(missing, [], "every kind of fault must really have happened");
      const { acknowledged, aborted } = operations;
      assert(acknowledged > 20 * runs && aborted > 5 * runs, JSON.stringify(operations));
    },
  );
});

Deno.test("seeds of transactions with librdkafka 2 keep every invariant", async () => {
  const seeds = seedsFrom(LIBRDKAFKA_2_FROM, 64)
    .filter((seed) => transactionOptionsOf(seed).isLibrdkafka2);
  const count = sweepSize({ sample: 1, full: seeds.length });
  await cleanSweep(seeds, count, { system: "transactions" }, ({ operations }) => {
    assert(operations.acknowledged > 0 && operations.aborted > 0, JSON.stringify(operations));
  });
});

let copy: string | undefined;

for (const { mutant: name, seed, faults } of TRANSACTION_MISTAKES) {
  Deno.test(`seed ${seed} of transactions is clean without the mutant ${name}`, async () => {
    await cleanRun(seed, { system: "transactions", kinds: faults });
  });
}

const mutantCount = sweepSize({ sample: 0, full: TRANSACTION_MISTAKES.length });

for (const { mutant: name, seed, faults } of TRANSACTION_MISTAKES.slice(0, mutantCount)) {
  Deno.test(`a seed of transactions fails with the mutant ${name}`, async () => {
    const mutant = MUTANTS.find((one) => one.name === name)!;
    const words = ["transactions", seed, SEARCHED_SEEDS, Infinity, ...faults].map(String);
    const search = ["run", "-A", "--no-check", "tests/verify/sim/until_found.ts", ...words];
    const cwd = copy ??= copyOfTree();
    const { stdout } = await mutated(
      cwd,
      mutant,
      () => runDeno(search, { cwd, timeoutMs: SEARCH_MS }),
    );
    assertMatch(String(JSON.parse(stdout).found), /^invariant: transactions: /);
  });
}
