/**
 * These tests run a few generated workflows, insert one fault after a chosen step, and judge the run
 * as the mix does. CI tries one position for each fault, and a full sweep tries them all.
 */

import { assert, assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { MICROTASK_TURNS } from "../../../lib/verify/sim/deployment/deployment.ts";
import { servers } from "../../../lib/verify/sim/mix/cluster_plan.ts";
import { drawPlan } from "../../../lib/verify/sim/mix/generator.ts";
import { completeUpgrade, SERVER_COMMANDS } from "../../../lib/verify/sim/mix/operator/servers.ts";
import { MixSimulation } from "../../../lib/verify/sim/mix/simulation.ts";
import { PART_KINDS } from "../../../lib/verify/sim/mix/workloads/steps/settings.ts";
import { drawWorkflow } from "../../../lib/verify/sim/mix/workloads/steps/workflows.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

const SEED = 2;
const WORKFLOWS = 8;
const PROGRESS = ["acknowledged", "waits", "children", "signals"];

/** Returns a plan without faults, in which a signal is sent every 100 ms. */
function planAt(level: number) {
  const cluster = { isUpgraded: level < HIGHEST_LEVEL, newLevel: HIGHEST_LEVEL };
  const plan = drawPlan(SEED, { workloads: () => ["steps"], shape: () => servers(3), cluster });
  const [workload] = plan.workloads;
  const limits = { stepsPerJob: 1_000, stepBytesPerJob: Infinity, messagesPerStep: 1_000 };
  const shares = { send: 1, fail: 0.05, reject: 0.1 };
  const settings = { ...workload.settings, kinds: PART_KINDS, limits, shares };
  const events = Array.from({ length: 30 }, (_, number) => ({
    ...{ kind: "signal", atMs: 100 * number, number, by: "id", via: "library" },
    ...{ isEarlySignal: true, name: "paid", bytes: 0, readsTimeline: false },
  }));
  const workloads = [{ ...workload, settings }];
  return { ...plan, cluster: { ...plan.cluster, limits: {} }, workloads, events, loadMs: 6_000 };
}

/** Returns whether the history was long enough for the fault. */
async function check(position: number, fault, level = HIGHEST_LEVEL): Promise<boolean> {
  const plan = planAt(level);
  const simulation = new MixSimulation(plan, new Scheduler(MICROTASK_TURNS));
  const { world, scheduler } = simulation;
  const steps = simulation.workloads.get("steps");
  const setUp = steps.setUp.bind(steps);
  steps.setUp = async () => {
    const random = new Prng(SEED);
    for (let count = 0; count < WORKFLOWS; count += 1) {
      const root = drawWorkflow(random, plan.workloads[0].settings);
      assertEquals((await steps.application.add(root, "library")).outcome, "done");
    }
    if (level < HIGHEST_LEVEL) await SERVER_COMMANDS.rolling_restart.run({ pauseMs: 1_000 }, world);
    await completeUpgrade(world);
    await setUp();
  };
  let isReached = false;
  scheduler.afterEachStep(() => {
    const passed = PROGRESS.reduce((sum, name) => sum + world.operations.get(name), 0);
    if (isReached || world.isHealed || passed < position) return;
    isReached = true;
    scheduler.after(0, "fault", () => simulation.perform(fault));
  });
  await simulation.run();
  assertEquals(simulation.reach.actions.includes(fault.kind), isReached);
  assert(!("restore" in simulation.reach.excuses), "the restore must have lost nothing");
  return isReached;
}

function testAfterSteps(name: string, sample: number, fault, level?: number): void {
  Deno.test(`generated workflows keep their properties across ${name}`, async () => {
    assert(await check(sample, fault, level), "the fault must really have happened");
  });
  // The sweep is a test of its own, so that the trial of a mutant need not run it.
  if (!IS_FULL_SWEEP) return;
  Deno.test(`generated workflows tolerate ${name} after any step`, async () => {
    for (let position = 1; await check(position, fault, level); position += 1);
  });
}

testAfterSteps("a crash of all servers", 7, { kind: "outage", how: "kill", forMs: 400 });
testAfterSteps("a restore", 12, {
  ...{ kind: "restore", variant: "after_stop", sizes: { bytes: 1_000_000, items: 1_000 } },
  ...{ lostAfterMs: 0, forMs: 100, interruptions: [] },
});
testAfterSteps(
  "a rise of the level and a failover",
  9,
  { kind: "crash", node: 0, leaderOf: 0, promised: false, forMs: 1_000 },
  SERVED_LEVEL,
);
