/** These tests simulate whole deployments. `deno task sim:night` runs more seeds. */

import { assert, assertEquals } from "@std/assert";
import {
  DEPLOYMENT_FAULT_KINDS,
  deploymentOptionsOf,
} from "../../../lib/verify/sim/deployment/options.ts";
import { cleanRun, cleanSweep, seedsFrom } from "./clean_run.ts";
import { IS_FULL_SWEEP, sweepSize } from "../../sweeps.ts";

const CLUSTER_SEEDS = 30;

/** CI runs these short seeds. The first two are regression seeds too, and so cost nothing more. */
const SAMPLE = [812_028, 3_012, 106, 114];
/** Few seeds fire `recover`, so the whole sweep includes one that does. */
const RARE_FAULTS = [358];

Deno.test("seeds of the whole cluster lose nothing and make progress after healing", async () => {
  // The three longest runs take as long as all others, so a sample grows by the shortest first.
  const lengthOf = (seed: number) => deploymentOptionsOf(seed).faultsMs;
  const others = seedsFrom(101, CLUSTER_SEEDS).sort((left, right) =>
    lengthOf(left) - lengthOf(right)
  );
  const seeds = [...new Set([...SAMPLE, ...RARE_FAULTS, ...others])];
  const count = sweepSize({ sample: SAMPLE.length, full: seeds.length });
  await cleanSweep(
    seeds,
    count,
    { system: "cluster" },
    ({ faultsFired, operations }, runs) => {
      assert(operations.acknowledged > 20 * runs, JSON.stringify(operations));
      // A sample that had every rare fault and operation would take three times as long.
      if (!IS_FULL_SWEEP) return;
      const missing = [...DEPLOYMENT_FAULT_KINDS, "loss", "cut"].filter((kind) =>
        !faultsFired[kind] && kind !== "early_loss"
      );
      assertEquals(missing, [], "every kind of fault must really have happened");
      // Few jobs die, and only in the seeds whose work group has few retries.
      const minimum = (name: string) =>
        ["usedUp", "letters"].includes(name) ? 20 * runs / CLUSTER_SEEDS : 20 * runs;
      const rare = Object.entries(operations).filter(([name, count]) => count < minimum(name));
      assertEquals(rare, [], "every kind of operation must really have happened");
    },
  );
});

/**
 * Options with a shorter fault phase and more frequent faults, under which the seeds of
 * {@link REGRESSIONS} run.
 */
const DENSE = { system: "cluster", faultsMs: 12_000, faultEveryMs: 600 } as const;

const REGRESSIONS = [
  [41, ["wipe", "partition", "move"], "a voter whose promotion was unreported was deleted"],
  [146, null, "an initial voter never bootstrapped after the partition was moved away"],
  [220, null, "the same, after two brokers were retired"],
  [4, ["new_address", "wipe"], "a member's new address was not dialled while there was no leader"],
  [4, ["lost_move"], "two replicas lost at the end of a move, and no recovery was allowed"],
] as const;

for (const [seed, kinds, fault] of REGRESSIONS) {
  Deno.test(`seed ${seed} of the cluster is clean: ${fault}`, async () => {
    await cleanRun(seed, kinds === null ? DENSE : { ...DENSE, kinds });
  });
}

Deno.test("a partition is recovered although the lost leader's last message arrived after the first check", async () => {
  await cleanRun(812_028, { system: "cluster" });
});

Deno.test("a rebuilt manager applies the first commands at the same feature level as the others", async () => {
  await cleanRun(3_012, { system: "cluster" });
});

const EARLY_SWEEPS = [
  ["servers", ["early_loss"]],
  ["cluster", ["early_loss", "crash", "power", "pause", "partition", "slow_disk", "disk_full"]],
] as const;

for (const [system, kinds] of EARLY_SWEEPS) {
  Deno.test(`early deliveries whose entries are lost keep their guarantees (${system})`, async () => {
    const count = sweepSize({ sample: 1, full: 20 });
    const options = { system, kinds, faultsMs: 12_000 };
    await cleanSweep(seedsFrom(8, 20), count, options, ({ operations }, runs) => {
      const { early, lostEntries, adopted } = operations;
      assert(early > 10 * runs && lostEntries > 0 && adopted > 0, JSON.stringify(operations));
    });
  });
}
