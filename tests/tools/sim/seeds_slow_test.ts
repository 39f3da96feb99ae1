/** Simulations in the default tests; `trilog sim` runs more. */

import { assert, assertEquals } from "@std/assert";
import { FAULT_KINDS, SYSTEMS } from "../../../lib/tools/sim/options.ts";
import { DENSE_FROM } from "../../../lib/tools/sim/seed_options.ts";
import { simulate } from "../../../lib/tools/sim/simulate.ts";
import { cleanRuns, seedsFrom } from "./clean_run.ts";
import { runDeno } from "../../programs.ts";

const SEEDS = 200;

/** Half of them are dense: some kinds of faults happen in those only. */
function seeds(count: number): number[] {
  return seedsFrom(1, count / 2).flatMap((seed) => [seed, DENSE_FROM + seed]);
}

Deno.test(`${SEEDS} seeds keep every invariant, lose nothing and go on after healing`, async () => {
  const { faultsFired, operations: { acknowledged, reads } } = await cleanRuns(seeds(SEEDS));
  // Only the store's reads have a setting to be restarted with; only brokers quarantine a replica.
  const kinds = FAULT_KINDS.filter((kind) => kind !== "reads" && kind !== "quarantine");
  const silent = [...kinds, "loss", "replay", "cut"].filter((kind) => !faultsFired[kind]);
  assertEquals(silent, [], "every kind of fault must really have happened");
  assert(acknowledged > 50 * SEEDS, `only ${acknowledged} operations were acknowledged`);
  assert(reads > 20 * SEEDS, `only ${reads} reads were answered`);
});

const OTHER_SEEDS = 30;

/** Each with the fault that only it has. */
const OTHERS = [["kv", "reads"], ["queue", "quarantine"]] as const;

for (const [system, fault] of OTHERS) {
  Deno.test(`${OTHER_SEEDS} seeds of ${system} keep every invariant and go on after healing`, async () => {
    const { operations, faultsFired } = await cleanRuns(seeds(OTHER_SEEDS), { system });
    const rare = Object.entries(operations).filter(([, count]) => count < OTHER_SEEDS);
    assertEquals(rare, [], "every kind of operation must really have happened");
    assert(faultsFired[fault] > 0, `no fault of the kind ${fault} happened`);
  });
}

/** Seeds whose runs use much of everything: many nodes, many groups, every kind of fault. */
const TWICE = [2, 12];

Deno.test("the same seed gives the same run, twice in one process and in another", async () => {
  const main = new URL("../../../main.ts", import.meta.url).pathname;
  for (const system of SYSTEMS) {
    for (const seed of TWICE) {
      const once = await simulate(seed, { options: { system } });
      assertEquals(await simulate(seed, { options: { system } }), once);
      const words = ["sim", "--json", "--system", system, "--seed", `${seed}`];
      const { stdout } = await runDeno(["run", "-A", "--no-check", main, ...words]);
      assertEquals(JSON.parse(stdout), once);
    }
  }
});
