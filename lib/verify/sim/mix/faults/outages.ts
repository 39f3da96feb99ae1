/** This module declares the faults in which all servers stop at once, or the managers are away. */

import { formatDuration } from "../../../../base/text/units.ts";
import type { Machine } from "../../deployment/machine.ts";
import { busiestCoordinator } from "../operator/placement.ts";
import { useShortTopic } from "../operator/topics.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";

const HOUR_MS = 3_600_000;
/** The servers continue one after the other within this time. */
const SPREAD_MS = 200;
/** Clients run for this long and are then suspended too, because hours of retries would be slow. */
const CLIENTS_RUN_MS = 4_000;

/** Lets `forMs` pass while no server runs. A long time is recorded as a sleep of all machines. */
async function passWithoutServers(world: MixWorld, forMs: number, mayEnd: boolean): Promise<void> {
  const untilMs = world.nowMs + forMs;
  const runMs = forMs < HOUR_MS ? forMs : CLIENTS_RUN_MS;
  await world.sleepUnlessHealed(runMs);
  if (world.nowMs >= untilMs || (mayEnd && world.isHealed)) return;
  world.history.periods.push({ kind: "sleep", subject: "", fromMs: world.nowMs, toMs: untilMs });
  world.scheduler.skip(untilMs - world.nowMs);
  world.clocks.synchronize();
}

const outage = sharedAction({
  role: "fault",
  summary: "all servers are down, for seconds or for hours",
  atMost: 2,
  outlivesSessions: true,
  draw: (random) => ({
    how: random.pick(["kill", "power"] as const),
    forMs: random.chance(0.5) ? random.between(200, 5_000) : random.between(61, 360) * 60_000,
  }),
  describe: ({ how, forMs }) =>
    `all servers ${how === "kill" ? "are killed" : "lose power"}, ` +
    `and start again after ${formatDuration(forMs)}`,
  run({ how, forMs }, world) {
    const random = world.newRandom("outage");
    for (const machine of world.deployment.machines.filter(({ running }) => running)) {
      const downMs = forMs + random.below(SPREAD_MS);
      world.crash(machine, how, downMs);
    }
    return world.throughout("outage", "", () => passWithoutServers(world, forMs, true));
  },
});

/** A machine that starts another process meanwhile must not keep the clock of the pause's end. */
function block(world: MixWorld, { process }: Machine, forMs: number): void {
  if (!process.alive) return;
  process.block(forMs);
  process.onKill(() => {
    process.block(world.nowMs - process.nowMs);
    world.clocks.synchronize();
  });
}

/**
 * The pause begins when a broker next creates a directory, because a real pause can begin in the
 * middle of synchronous work, which a `sleep` never does. Code that takes elapsed time for the
 * duration of its own work then measures hours.
 */
const pauseAll = sharedAction({
  role: "fault",
  summary: "all servers are paused for hours while a topic is created",
  atMost: 1,
  draw: (random) => ({ forMs: random.between(61, 360) * 60_000 }),
  describe: ({ forMs }) =>
    `the operator creates a topic, during which all servers are paused for ${
      formatDuration(forMs)
    }`,
  async run({ forMs }, world) {
    const { deployment: { brokers, machines } } = world;
    const random = world.newRandom("pause_all");
    let pause: Promise<void> | null = null;
    const disarm = () => brokers.forEach((broker) => broker.onOperation = null);
    const begin = (operation: string) => {
      if (operation !== "make_directory" || !world.isApplicationRunning) return;
      disarm();
      for (const machine of machines) block(world, machine, forMs + random.below(SPREAD_MS));
      // The broker reads its clock again within this event, at the end of the pause.
      world.clocks.synchronize();
      world.during("pause", "", forMs);
      pause = world.throughout("outage", "", () => passWithoutServers(world, forMs, false));
    };
    for (const broker of brokers) broker.onOperation = begin;
    world.atHealing(disarm);
    await useShortTopic(world, 3, 0);
    disarm();
    if (pause === null) return false;
    await pause;
    // A new topic must accept messages promptly.
    return useShortTopic(world, 3, 0);
  },
});

const managersDown = sharedAction({
  role: "fault",
  summary: "a majority of the managers or all of them are down, while the brokers run",
  weight: 3,
  atMost: 2,
  appliesTo: ({ cluster }) => cluster.growth === null && cluster.managers > 1,
  draw: (random, { cluster: { managers } }) => ({
    count: random.chance(0.25) ? managers : Math.ceil(managers / 2),
    forMs: random.pick([1_000, 5_000, 20_000]),
  }),
  describe: ({ count, forMs }) =>
    `${count} managers are killed, and start again after ${formatDuration(forMs)}`,
  run({ count, forMs }, world) {
    const managers = world.newRandom("managers_down").shuffled(world.deployment.currentManagers);
    for (const machine of managers.slice(0, count).filter(({ running }) => running)) {
      world.crash(machine, "kill", forMs);
    }
  },
});

/** Such a broker keeps serving its clients and its partitions, with metadata that grows old. */
const managersUnreachable = sharedAction({
  role: "fault",
  summary: "a broker is cut off from the managers, but not from other brokers and clients",
  weight: 3,
  atMost: 2,
  precedesCommand: true,
  spansCommands: true,
  appliesTo: ({ cluster }) => cluster.growth === null,
  draw: (random) => ({
    number: random.below(12),
    prefersCoordinator: random.chance(0.8),
    forMs: random.pick([2_000, 8_000, 30_000, 30_000, 30_000, 30_000]),
  }),
  describe: ({ forMs }) => `a broker cannot reach the managers for ${formatDuration(forMs)}`,
  run({ number, prefersCoordinator, forMs }, world) {
    const { deployment, memberBrokers: brokers } = world;
    const coordinator = prefersCoordinator ? busiestCoordinator(world) : null;
    const { name } = coordinator ?? brokers[number % brokers.length];
    const managers = deployment.currentManagers.map(({ name }) => name);
    world.during("partition", name, forMs, deployment.links.isolate(name, managers));
    return name;
  },
});

export const OUTAGES = {
  outage,
  managers_down: managersDown,
  managers_unreachable: managersUnreachable,
  pause_all: pauseAll,
};
