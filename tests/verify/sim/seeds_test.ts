/** These tests run a few seeds of the simulator. `seeds_slow_test.ts` runs many. */

import { assert } from "@std/assert";
import { cleanRuns, seedsFrom } from "./clean_run.ts";

for (const system of ["atm", "kv", "queue"] as const) {
  Deno.test(`two seeds of ${system} keep every invariant and make progress after healing`, async () => {
    await cleanRuns(seedsFrom(1001, 2), { system });
  });
}

Deno.test("wall clocks that jump in both directions never make a leader's timestamps run ahead", async () => {
  await cleanRuns(seedsFrom(1, 3), { system: "kv", kinds: ["clock", "transfer"] });
});

Deno.test("diverged states are detected, and no client reads them", async () => {
  const { faultsFired } = await cleanRuns([2, 3], { system: "kv", kinds: ["diverge"] });
  assert(faultsFired["divergence caught"] > 0, "no state diverged");
});
