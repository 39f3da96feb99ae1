/** This test runs the first seeds of the search for data that a jump of the clocks ages. */

import { planOf, runJump } from "./clock_jumps.ts";
import { sweepCases } from "../runner/sweeps.ts";

const SEEDS = Array.from({ length: 12 }, (_, seed) => seed);
/** These seeds have the disruptions that clock_jumps_test.ts lacks. */
const SAMPLE = [3, 10];

for (const seed of sweepCases(SEEDS, (seed) => SAMPLE.includes(seed))) {
  Deno.test(`clock jumps: seed ${seed}, ${JSON.stringify(planOf(seed))}`, () => runJump(seed));
}
