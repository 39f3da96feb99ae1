/** This test checks that the system `locks` passes, and that its runs exercise what they check. */

import { assert, assertEquals } from "@std/assert";
import { LOCK_FAULT_KINDS } from "../../../lib/verify/sim/mix/workloads/locks/mod.ts";
import { cleanSweep, seedsFrom } from "./clean_run.ts";
import { sweepSize } from "../../runner/sweeps.ts";

const SEEDS = 30;

Deno.test("seeds of locks keep every invariant and make progress after healing", async () => {
  const count = sweepSize({ sample: 4, full: SEEDS });
  await cleanSweep(
    seedsFrom(1, SEEDS),
    count,
    { system: "locks" },
    ({ faultsFired, operations }, runs) => {
      const missing = LOCK_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
      assertEquals(missing, [], "every kind of fault must really have happened");
      const { acknowledged, locks, fenced } = operations;
      assert(Math.min(acknowledged, locks, fenced) > 3 * runs, JSON.stringify(operations));
    },
  );
});
