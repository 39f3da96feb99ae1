/** These tests check the invariants of a start on a copy with many seeds. `COPY_SEEDS` sets their number. */

import {
  addressesDoNotRepeat,
  crashesAndMovesDoNotJump,
  jumpsFromAnyMixture,
} from "./invariants.ts";

const SEEDS = Number(Deno.env.get("COPY_SEEDS") ?? 10);

for (const check of [jumpsFromAnyMixture, addressesDoNotRepeat, crashesAndMovesDoNotJump]) {
  Deno.test(`copies with many seeds: ${check.name}`, async () => {
    for (let seed = 3; seed < 3 + SEEDS; seed += 1) {
      await check(seed).catch((cause) =>
        Promise.reject(new Error(`seed ${seed} fails`, { cause }))
      );
    }
  });
}
