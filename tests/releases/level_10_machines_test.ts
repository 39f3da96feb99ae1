/**
 * At level 10 this build's state machines must behave exactly as those of the release of that level.
 * A difference means that a change needs a new feature level.
 */

import { TENTH_LEVEL } from "../../lib/base/levels.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { seedsFrom } from "../verify/sim/clean_run.ts";
import { LEVEL_10_RELEASE } from "./builds.ts";
import { LEVEL_10_LOGS } from "./level_10_logs.ts";
import { simulateCluster } from "./simulated_loads.ts";
import { declareComparisons, generatedLoads, type Load } from "./twins.ts";

const WORKLOADS = ["singletons", "earmarks", "events", "tenants", "carts", "schedules"];

declareComparisons(TENTH_LEVEL, LEVEL_10_RELEASE, [
  ...generatedLoads(LEVEL_10_LOGS, seedsFrom(1, sweepSize({ sample: 2, full: 10 }))),
  ...WORKLOADS.map((workload): Load => [
    `the workload ${workload}`,
    GroupMachine,
    () => simulateCluster(1, [workload], TENTH_LEVEL),
  ]),
]);
