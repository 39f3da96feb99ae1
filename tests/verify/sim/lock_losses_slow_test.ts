/** These tests run the system `locks` with one restore or one recovery that loses history. */

import { assertEquals } from "@std/assert";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { mixPlanOf, simulate } from "../../../lib/verify/sim/simulate.ts";

const SEED = 2;

async function assertSurvives(event: { kind: string }): Promise<void> {
  const drawn = mixPlanOf(SEED, { options: { system: "locks", faultsMs: 8_000 } })!;
  const settings = { holders: ["library", "library", "library"], names: ["a", "ab"], ttlMs: 1_200 };
  const plan = {
    ...drawn,
    cluster: { ...drawn.cluster, isUpgraded: false, hasOracles: true },
    users: [],
    workloads: [{ name: "locks", user: "", settings }],
    events: [{ atMs: 3_000, ...event }],
  };
  const { outcome, detail, faultsFired } = await simulate(SEED, { plan });
  assertEquals({ outcome, detail }, { outcome: "ok", detail: "" });
  assertEquals(faultsFired[event.kind], 1, "the fault must really have happened");
}

for (const variant of ["under_load", "programs_first", "slow_clocks"]) {
  Deno.test(`no token repeats after a restore (${variant})`, () => {
    const sizes = { bytes: 3_000, items: 4 };
    const times = { lostAfterMs: 1_500, forMs: 1_500 };
    return assertSurvives({ kind: "restore", variant, sizes, ...times, interruptions: [] });
  });
}

Deno.test("no token repeats after a recovery with loss", () => {
  const partition = { topic: COORDINATOR_TOPIC, number: 0 };
  return assertSurvives({
    kind: "recover",
    ...partition,
    survivor: 1,
    isolatedMs: 2_500,
    forMs: 100,
  });
});
