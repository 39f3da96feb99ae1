/** This test checks that the system `producers` passes, and that its runs exercise what they check. */

import { assert, assertEquals } from "@std/assert";
import { PRODUCER_FAULT_KINDS } from "../../../lib/verify/sim/mix/workloads/streams/producers/mod.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { cleanSweep, seedsFrom } from "./clean_run.ts";

const SEEDS = 30;

Deno.test("seeds of producers store every delivered batch once and in order", async () => {
  const count = sweepSize({ sample: 6, full: SEEDS });
  await cleanSweep(
    seedsFrom(1, SEEDS),
    count,
    { system: "producers" },
    ({ faultsFired, operations }, runs) => {
      const missing = PRODUCER_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
      assertEquals(missing, [], "every kind of fault must really have happened");
      const { acknowledged, producers } = operations;
      assert(acknowledged > 100 * runs && producers > 3 * runs, JSON.stringify(operations));
    },
  );
});
