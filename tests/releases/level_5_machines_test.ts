/**
 * At level 5 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { FIFTH_LEVEL } from "../../lib/base/stored_levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { sweepCases, sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_5_RELEASE, PREVIOUS_RELEASE } from "./builds.ts";
import { LEVEL_5_LOGS } from "./level_5_logs.ts";
import { simulatedLoads } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, type Load, simulateCluster } from "./twins.ts";

const level = FIFTH_LEVEL;
const seeds = seedsFrom(1, sweepSize({ sample: 2, full: 10 }));

const simulated: Load[] = [
  ...simulatedLoads(level),
  [
    "histories and events",
    GroupMachine,
    () => simulateCluster(1, level, level, ["history", "events"]),
  ],
];

// CI runs the simulations only for the previous release, because they take half a minute.
declareComparisons(level, LEVEL_5_RELEASE, [
  ...generatedLoads(LEVEL_5_LOGS, seeds),
  ...sweepCases(simulated, () => PREVIOUS_RELEASE === LEVEL_5_RELEASE),
]);
