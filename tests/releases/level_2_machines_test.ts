/**
 * At level 2 this build's state machines must behave exactly as those of the release of that level,
 * because both run in one cluster during an upgrade. Simulated clusters run at level 2, and each
 * state machine has a twin from the release's sources that receives the same entries and snapshots.
 */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { SECOND_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { runSeed } from "../coordinator/jobs/model/random_run.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { hasSources, LEVEL_2_RELEASE } from "./builds.ts";
import { simulateCluster, Twins } from "./twins.ts";

const ALL_SEEDS = 8;
const SEEDS = sweepSize({ sample: 1, full: ALL_SEEDS });

const MACHINES = [
  [GroupMachine, "queue/groups/machine.ts"],
  [MetadataMachine, "queue/metadata/machine.ts"],
  [PartitionMachine, "queue/partition/machine.ts"],
] as const;

Deno.test(
  `at feature level 2 the state machines return and store the same as those of ${LEVEL_2_RELEASE}`,
  {
    ignore: !hasSources(LEVEL_2_RELEASE),
  },
  async () => {
    using twins = await Twins.start(LEVEL_2_RELEASE, MACHINES);
    const rarelyCompared = () =>
      MACHINES.map(([{ name }]) => name).filter((name) => !(twins.compared.get(name)! > 1_000));
    // The length of a seed's run changes with the product, so the sample grows until it suffices.
    for (const seed of seedsFrom(1, ALL_SEEDS)) {
      if (seed > SEEDS && rarelyCompared().length === 0) break;
      await simulateCluster(seed, SECOND_LEVEL);
      assertEquals(twins.differences.slice(0, 5), [], `seed ${seed}`);
    }
    // The workload `jobs` of the mix needs a later level.
    await runSeed(2, [SECOND_LEVEL, SECOND_LEVEL]);
    assertEquals(twins.differences.slice(0, 5), [], "the job model");
    assertEquals(rarelyCompared(), []);
  },
);

Deno.test("simulated clusters upgrade from feature level 2 under faults and transactions", async () => {
  for (const seed of seedsFrom(5, SEEDS)) {
    await simulateCluster(seed, SECOND_LEVEL, HIGHEST_LEVEL);
  }
});
