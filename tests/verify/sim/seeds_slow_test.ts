/** These tests run many seeds of the simulator. `trilog sim` runs more. */

import { assert, assertEquals } from "@std/assert";
import { FAULT_KINDS, SYSTEMS } from "../../../lib/verify/sim/options.ts";
import { DENSE_FROM } from "../../../lib/verify/sim/seed_options.ts";
import { simulate } from "../../../lib/verify/sim/simulate.ts";
import { cleanSweep, seedsFrom } from "./clean_run.ts";
import { runDeno } from "../../../tools/harness/programs.ts";
import { IS_FULL_SWEEP, sweepCases, sweepSize } from "../../runner/sweeps.ts";

const SEEDS = 200;

/**
 * Returns `count` seeds. Half of them are dense, because some kinds of faults occur only in dense
 * seeds.
 */
function seeds(count: number): number[] {
  return seedsFrom(1, count / 2).flatMap((seed) => [seed, DENSE_FROM + seed]);
}

Deno.test("seeds keep every invariant, lose nothing and make progress after healing", async () => {
  const count = sweepSize({ sample: 6, full: SEEDS });
  await cleanSweep(
    seeds(SEEDS),
    count,
    {},
    ({ faultsFired, operations: { acknowledged, reads } }, runs) => {
      // Only the store can be restarted with another read setting, and only brokers quarantine a
      // replica.
      const kinds = FAULT_KINDS.filter((kind) => kind !== "reads" && kind !== "quarantine");
      const missing = [...kinds, "loss", "replay", "cut"].filter((kind) => !faultsFired[kind]);
      assertEquals(missing, [], "every kind of fault must really have happened");
      assert(acknowledged > 50 * runs, `only ${acknowledged} operations were acknowledged`);
      assert(reads > 20 * runs, `only ${reads} reads were answered`);
    },
  );
});

const OTHER_SEEDS = 30;

/** The other systems, each with the kind of fault that only it has. */
const OTHERS = [["kv", "reads"], ["queue", "quarantine"]] as const;

for (const [system, fault] of OTHERS) {
  Deno.test(`seeds of ${system} keep every invariant and make progress after healing`, async () => {
    const count = sweepSize({ sample: 2, full: OTHER_SEEDS });
    await cleanSweep(seeds(OTHER_SEEDS), count, { system }, ({ operations, faultsFired }, runs) => {
      const rare = Object.entries(operations).filter(([, count]) => count < runs);
      assertEquals(rare, [], "every kind of operation must really have happened");
      assert(faultsFired[fault] > 0, `no fault of the kind ${fault} happened`);
    });
  });
}

/** Seeds whose runs have many nodes, many groups and many kinds of faults. The first is short. */
const DETERMINISM_SEEDS = [11, 2, 12].slice(0, sweepSize({ sample: 1, full: 3 }));

/** The sample has one system of bare Raft groups, and the mix, which also runs all deployments. */
const DETERMINISM_SYSTEMS = sweepCases(SYSTEMS, (system) => ["queue", "mix"].includes(system));

Deno.test("the same seed gives the same run, also in another process", async () => {
  const main = `${import.meta.dirname}/../../../main.ts`;
  for (const system of DETERMINISM_SYSTEMS) {
    for (const seed of DETERMINISM_SEEDS) {
      const once = await simulate(seed, { options: { system } });
      // The run in another process also detects state that earlier runs have left in this one.
      if (IS_FULL_SWEEP) assertEquals(await simulate(seed, { options: { system } }), once);
      const words = ["sim", "--json", "--system", system, "--seed", `${seed}`];
      const { stdout } = await runDeno(["run", "-A", "--no-check", main, ...words]);
      assertEquals(JSON.parse(stdout), once);
    }
  }
});
