/**
 * These tests run fixed seeds of the mix. Any change of the servers gives them other runs, so a
 * failure here may be a fault that the change has only exposed.
 */

import { assertGreater } from "@std/assert";
import { cleanRuns, seedsFrom } from "../clean_run.ts";
import { sweepCases } from "../../../runner/sweeps.ts";

const SEEDS_PER_TEST = 5;

for (const first of sweepCases([1, 6, 11, 16, 21, 26, 31, 36], (first) => first === 1)) {
  const last = first + SEEDS_PER_TEST - 1;
  Deno.test(`the seeds ${first} to ${last} of the mix keep every promise`, async () => {
    const { operations } = await cleanRuns(seedsFrom(first, SEEDS_PER_TEST), { system: "mix" });
    assertGreater(operations.acknowledged, 0);
  });
}
