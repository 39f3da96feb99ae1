/** A few seeds for the fast tests; `seeds_slow_test.ts` runs many. */

import { assert } from "@std/assert";
import { cleanRun } from "./clean_run.ts";

Deno.test("ten seeds keep every invariant, lose nothing and go on after healing", async () => {
  for (let seed = 1001; seed <= 1010; seed += 1) {
    await cleanRun(seed);
  }
});

for (const system of ["kv", "queue"] as const) {
  Deno.test(`three seeds of ${system} keep every invariant and go on after healing`, async () => {
    for (let seed = 1001; seed <= 1003; seed += 1) {
      await cleanRun(seed, { system });
    }
  });
}

Deno.test("wall clocks that jump in both directions never make a leader's stamps run ahead", async () => {
  for (let seed = 1; seed <= 6; seed += 1) {
    const options = { system: "kv", kinds: ["clock", "transfer"] } as const;
    await cleanRun(seed, options);
  }
});

Deno.test("states that are made to diverge are caught, and no client reads them", async () => {
  let caught = 0;
  for (const seed of [2, 3]) {
    const options = { system: "kv", kinds: ["diverge"] } as const;
    const { faultsFired } = await cleanRun(seed, options);
    caught += faultsFired["divergence caught"] ?? 0;
  }
  assert(caught > 0, "no state diverged");
});
