/**
 * Records the simulations of the lowest served level into `logs`. Run it before `SERVED_LEVEL` rises.
 *
 *     deno run -A tests/releases/record_logs.ts
 */

import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { record } from "./log_recorder.ts";
import { type Recording, writeRecordings } from "./recorded_logs.ts";
import { SIMULATED_LOADS } from "./simulated_loads.ts";

const recordings: Recording[] = [];
for (const load of SIMULATED_LOADS) recordings.push(await record(load));
writeRecordings(`level_${SERVED_LEVEL}`, recordings);
