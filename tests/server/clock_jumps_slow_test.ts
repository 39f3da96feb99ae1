/** This test runs the first seeds of the search for data that a jump of the clocks ages. */

import { planOf, runJump } from "./clock_jumps.ts";

for (let seed = 0; seed < 12; seed += 1) {
  Deno.test(`clock jumps: seed ${seed}, ${JSON.stringify(planOf(seed))}`, () => runJump(seed));
}
