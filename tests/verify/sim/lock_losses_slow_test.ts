/** These tests run the system `locks` with one restore or one recovery that loses history. */

import { assert, assertEquals } from "@std/assert";
import type { LockFault } from "../../../lib/verify/sim/locks/faults.ts";
import { simulate } from "../../../lib/verify/sim/simulate.ts";

const SEED = 2;
const atMs = 3_000;

async function assertSurvives(fault: LockFault, event: string): Promise<void> {
  const options = { system: "locks", faultsMs: 6_000 } as const;
  const { outcome, detail, faultsFired } = await simulate(SEED, { options, faults: [fault] });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assert(faultsFired[event] > 0, "the fault must really have happened");
}

for (const how of ["with_data", "programs_first", "slow_clocks"] as const) {
  Deno.test(`no token repeats after a restore (${how})`, () => {
    const hasKeys = how !== "slow_clocks";
    return assertSurvives(
      { kind: "restore", atMs, how, hasKeys, lostAfterMs: 1_500, forMs: 1_500 },
      "rebuild",
    );
  });
}

Deno.test("no token repeats after a recovery with loss", () =>
  assertSurvives({ kind: "recover", atMs, survivor: 1, isolatedMs: 2_500, forMs: 100 }, "recover"));
