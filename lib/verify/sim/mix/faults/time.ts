/** This module declares the passing faults of clocks, and the sleep of all machines. */

import { formatDuration } from "../../../../base/text/units.ts";
import type { Machine } from "../../deployment/machine.ts";
import { machineNamesOf, type Setting } from "../plan.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";
import { drawDuration, drawTarget, targetText } from "./machines.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
export const CLOCK_ERRORS_MS = [100_000, 2 * HOUR_MS, 9_600 * HOUR_MS, -100_000, -2 * HOUR_MS];

export function clockErrorText(errorMs: number): string {
  return `${formatDuration(Math.abs(errorMs))} ${errorMs > 0 ? "ahead" : "behind"}`;
}

export function hasThreeMachines({ cluster }: Setting): boolean {
  return (cluster.growth?.initialMembers ?? machineNamesOf(cluster).length) >= 3;
}

/** Returns whether the clocks that are wrong stay a minority if that of `machine` joins them. */
export function mayBeWrong({ clocks, members }: MixWorld, machine: Machine): boolean {
  return !clocks.wrong.includes(machine) && 2 * (clocks.wrong.length + 1) < members.length;
}

const clock = sharedAction({
  role: "fault",
  summary: "the wall clocks of a minority of the servers jump, and are corrected",
  appliesTo: hasThreeMachines,
  draw: (random, setting) => ({
    ...drawTarget(random, setting),
    byMs: random.pick(CLOCK_ERRORS_MS),
    forMs: drawDuration(random),
  }),
  describe: (fault, setting) =>
    `the clock of ${targetText(fault, setting)} is ${clockErrorText(fault.byMs)}, ` +
    `for ${formatDuration(fault.forMs)}`,
  run(fault, world) {
    const machine = world.injector.machineOf(fault);
    if (!mayBeWrong(world, machine)) return false;
    world.clocks.setError(machine, fault.byMs);
    world.during("clock", machine.name, fault.forMs, () => world.clocks.setError(machine, 0));
    return machine.name;
  },
});

const sleep = sharedAction({
  role: "fault",
  summary: "all servers and clients are suspended for minutes or hours",
  atMost: 2,
  draw: (random) => ({ forMs: random.pick([1.5, 1.5, 6, 20, 90, 480, 1_500]) * MINUTE_MS }),
  describe: ({ forMs }) => `all machines sleep for ${formatDuration(forMs)}`,
  run({ forMs }, world) {
    const fromMs = world.nowMs;
    world.history.periods.push({ kind: "sleep", subject: "", fromMs, toMs: fromMs + forMs });
    world.scheduler.skip(forMs);
    world.clocks.synchronize();
  },
});

/** The workloads whose judges allow for the minute and the hour in which a jump is distrusted. */
const JUMP_WORKLOADS: readonly string[] = ["jobs", "schedules", "messages"];

/** Unlike in a `sleep`, the servers' monotonic clocks stand still, so their wall clocks jump. */
const suspend = sharedAction({
  role: "fault",
  summary: "all machines sleep, and the servers notice only a jump of their wall clocks",
  atMost: 1,
  appliesTo: ({ workloads }) => workloads.every(({ name }) => JUMP_WORKLOADS.includes(name)),
  draw: (random) => ({ forMs: random.pick([0.5, 25, 25, 60]) * HOUR_MS }),
  describe: ({ forMs }) =>
    `all machines sleep for ${formatDuration(forMs)}, while the servers' monotonic clocks stop`,
  run(fault, world) {
    const { machines } = world.deployment;
    const readings = machines.map(({ clock }) => clock.monotonicMs());
    sleep.run(fault, world);
    for (const [at, machine] of machines.entries()) {
      // The extra millisecond keeps rounding from turning the clock back.
      machine.skipTime(readings[at] + 1 - machine.clock.monotonicMs());
    }
    world.clocks.synchronize();
  },
});

export const TIME_FAULTS = { clock, sleep, suspend };
