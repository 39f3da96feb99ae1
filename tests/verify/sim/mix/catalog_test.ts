/** These tests check the declarations of the mix and the plans that its seeds draw. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { ACTIONS, ALL_ACTIONS, WORKLOADS } from "../../../../lib/verify/sim/mix/catalog.ts";
import { hasFeatures, planWith } from "../../../../lib/verify/sim/mix/features.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import { describePlan, parsePlan, planJson } from "../../../../lib/verify/sim/mix/plan_text.ts";
import { PRESETS } from "../../../../lib/verify/sim/mix/presets.ts";

/** The workload `disks` fills the disks for all others, so only its preset draws it. */
const PLANS = [
  drawPlan(1, PRESETS.disks),
  ...Array.from({ length: 1_500 }, (_, seed) => drawPlan(seed)),
];

Deno.test("mix: no two actions have the same kind", () => {
  assertEquals([...ACTIONS.keys()], ALL_ACTIONS.map(({ kind }) => kind));
});

Deno.test("mix: the seeds draw every workload and every action", () => {
  const drawn = new Set(PLANS.flatMap(({ events }) => events.map(({ kind }) => kind)));
  const workloads = new Set(PLANS.flatMap((plan) => plan.workloads.map(({ name }) => name)));
  assertEquals([...ACTIONS.keys()].filter((kind) => !drawn.has(kind)), []);
  assertEquals(workloads.size, WORKLOADS.length);
});

Deno.test("mix: skipping seeds early selects the same ones as drawing their plans", () => {
  for (const required of ["steps.cursor,one_server", "sqs|crash,via.http", "one_workload,limits"]) {
    const features = required.split(",");
    const plans = PLANS.slice(1, 300);
    assertEquals(
      plans.flatMap(({ seed }) => planWith(seed, {}, features) ?? []),
      plans.filter((plan) => hasFeatures(plan, features)),
    );
  }
});

Deno.test("mix: a plan is equal after it was stored, and each event has a sentence", () => {
  for (const plan of PLANS.slice(0, 300)) {
    assertEquals(parsePlan(planJson(plan), "plan"), plan);
    for (const line of describePlan(plan)) assert(!/undefined|NaN|\[object/.test(line), line);
  }
});

Deno.test("mix: a file that is no plan is refused with the reason", () => {
  const [plan] = PLANS;
  const refusals = {
    "it is not JSON": "{",
    'it has no list "users"': "null",
    "there is no event dance": planJson({ ...plan, events: [{ kind: "dance", atMs: 0 }] }),
    "needs the workload messages": planJson({
      ...plan,
      workloads: [],
      events: [{ kind: "send", atMs: 0 }],
    }),
  };
  for (const [reason, json] of Object.entries(refusals)) {
    assertThrows(() => parsePlan(json, "plan"), Error, reason);
  }
});
