/** This test checks that the system `transactions` passes, and that its runs exercise what they check. */

import { assert, assertEquals } from "@std/assert";
import { TRANSACTION_FAULT_KINDS } from "../../../lib/verify/sim/mix/workloads/streams/transactions/mod.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { cleanSweep, seedsFrom } from "./clean_run.ts";

const SEEDS = 40;

Deno.test("seeds of transactions keep every invariant and make progress after healing", async () => {
  const count = sweepSize({ sample: 4, full: SEEDS });
  await cleanSweep(
    seedsFrom(1, SEEDS),
    count,
    { system: "transactions" },
    ({ faultsFired, operations }, runs) => {
      const missing = TRANSACTION_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
      assertEquals(missing, [], "every kind of fault must really have happened");
      const { acknowledged, aborted } = operations;
      assert(acknowledged > 20 * runs && aborted > 3 * runs, JSON.stringify(operations));
    },
  );
});
