/** This test checks that the system `producers` passes, and that its runs exercise what they check. */

import { assert, assertEquals } from "@std/assert";
import { PRODUCER_FAULT_KINDS } from "../../../lib/verify/sim/producers/options.ts";
import { cleanRuns, seedsFrom } from "./clean_run.ts";

const SEEDS = 8;

Deno.test(`${SEEDS} seeds of producers store every delivered batch once and in order`, async () => {
  const { faultsFired, operations } = await cleanRuns(seedsFrom(1, SEEDS), { system: "producers" });
  const missing = PRODUCER_FAULT_KINDS.filter((kind) => !faultsFired[kind]);
  assertEquals(missing, [], "every kind of fault must really have happened");
  const { acknowledged, producers } = operations;
  assert(acknowledged > 100 * SEEDS && producers > 10 * SEEDS, JSON.stringify(operations));
});
