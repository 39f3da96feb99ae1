/**
 * This module declares the faults that stay when the others heal. A plan has at most one. Work must
 * continue under it, and `explain` must name it.
 */

import { limits } from "../../../../base/limits.ts";
import type { Prng } from "../../../../base/prng.ts";
import type { Machine } from "../../deployment/machine.ts";
import { busiestCoordinator } from "../operator/placement.ts";
import { machineNamesOf, type Setting } from "../plan.ts";
import { logarithmic } from "../weights.ts";
import { type Action, sharedAction } from "../workload.ts";
import type { LastingFault, MixWorld } from "../world.ts";
import { fullDisks, mayStoreBacklog, storeBacklog } from "./full_disks.ts";
import { drawSlowness, slownessText } from "./machines.ts";
import { CLOCK_ERRORS_MS, clockErrorText, hasThreeMachines, mayBeWrong } from "./time.ts";

/** The delay in stored plans that state none. */
const SLOW_SYNC_MS = 2_000;

interface Aim {
  /** Whether the leader of the busiest internal partition replaces the first of the drawn servers. */
  readonly prefersCoordinator: boolean;
}

/** Returns the brokers in a random order. The failure of a single manager stops more than its work. */
function drawBrokers(random: Prng, { cluster }: Setting): string[] {
  const { managers, brokers } = cluster;
  return random.shuffled(machineNamesOf(cluster).slice(managers, managers + brokers));
}

function lasting<Fields extends { readonly servers: readonly string[] }>(
  declaration: Pick<Action<Fields>, "summary" | "draw" | "describe" | "setUp" | "appliesTo">,
  create: (machines: Machine[], fields: Fields, world: MixWorld) =>
    | Omit<LastingFault, "servers">
    | null,
): Action<Fields & Aim> {
  return sharedAction<Fields & Aim>({
    role: "fault",
    appliesTo: hasThreeMachines,
    ...declaration,
    draw: (random, setting) => ({
      ...declaration.draw(random, setting, undefined),
      prefersCoordinator: random.chance(0.6),
    }),
    describe(fields, setting) {
      const first = fields.prefersCoordinator ? "a busy coordinator" : fields.servers[0];
      return declaration.describe({ ...fields, servers: fields.servers.with(0, first) }, setting);
    },
    run(fields, world) {
      const coordinator = fields.prefersCoordinator ? busiestCoordinator(world) : null;
      const servers = coordinator === null || fields.servers.includes(coordinator.name)
        ? fields.servers
        : fields.servers.with(0, coordinator.name);
      const machines = world.members.filter(({ name }) => servers.includes(name));
      const fault = machines.length < servers.length ? null : create(machines, fields, world);
      return fault !== null && world.beginLastingFault({ ...fault, servers });
    },
  });
}

const oneBroker = (random: Prng, setting: Setting) => ({
  servers: drawBrokers(random, setting).slice(0, 1),
});

export const LASTING_FAULTS = {
  lasting_link: lasting({
    summary: "the link between two servers stays broken",
    draw: (random, setting) => ({ servers: drawBrokers(random, setting).slice(0, 2) }),
    describe: ({ servers }) => `the link between ${servers.join(" and ")} breaks, and stays broken`,
  }, ([first, second], _, { deployment: { links } }) => ({
    apply: () => void links.isolate(first.name, [second.name]),
    end: () => links.heal(),
    codes: ["link_broken"],
  })),
  lasting_full_disk: lasting({
    summary: "one disk stays full",
    draw: (random, setting) => ({
      ...oneBroker(random, setting),
      // A backlog gives the broker a spare file, without which even small writes fail at once.
      hasBacklog: random.chance(0.4) && mayStoreBacklog(setting),
    }),
    setUp: ({ hasBacklog }, world) => hasBacklog ? storeBacklog(world) : undefined,
    describe: ({ servers }) => `the disk of ${servers[0]} becomes full, and stays full`,
  }, ([machine], _, world) => ({
    apply: () => machine.disk.fill(0),
    end: () => machine.disk.setCapacity(null),
    // A disk counts as full only while its spare file is spent, or after a write has failed.
    keptLeaderships: () =>
      [...world.memberBrokers.find((one) => one === machine)?.broker?.hosting.served() ?? []]
        .filter(({ replica, space }) =>
          replica.isLeader && replica.raft.membership.voters.length >= 3 && space.isFull()
        )
        .map(({ label }) => `${machine.name} leads ${label}`),
    codes: ["disk_full", "disk_nearly_full", "disk_refuses_data"],
  })),
  lasting_full_disks: fullDisks,
  lasting_slow_disk: lasting({
    summary: "one disk stays slow, or keeps stalling",
    draw: (random, setting) => ({ ...oneBroker(random, setting), ...drawSlowness(random, 100) }),
    describe: ({ servers, extraMs = SLOW_SYNC_MS, ...period }) =>
      `${slownessText(servers[0], { extraMs, ...period })} from now on`,
  }, ([{ disk }], { extraMs = SLOW_SYNC_MS, everyMs }) => ({
    apply: () => disk.setSlow(extraMs, everyMs),
    end: () => disk.setSlow(0),
    // The few syncs of an idle server may miss every stall.
    codes: everyMs === undefined && extraMs > 4 * limits.slowSyncMs
      ? ["disk_slow", "server_unresponsive", "server_down"]
      : [],
    stallsServers: true,
  })),
  lasting_slow_quorum: lasting({
    summary: "all disks stay slow, or one does while another server is down",
    // The timeouts of the other workloads are shorter than a few such syncs.
    appliesTo: ({ workloads }) => workloads.some(({ name }) => name === "traffic"),
    draw: (random, setting) => ({
      servers: drawBrokers(random, setting).slice(0, random.pick([2, 2, 3])),
      extraMs: logarithmic(random, 100, 1_000),
    }),
    describe: ({ servers, extraMs }) =>
      servers.length === 2
        ? `of ${servers.join(" and ")}, one stays down, and ${
          slownessText("the other", { extraMs })
        }`
        : `${slownessText("every server", { extraMs })} from now on`,
  }, (machines, { extraMs }) => ({
    apply() {
      for (const { disk } of machines) disk.setSlow(extraMs);
      if (machines.length === 2) machines[0].keepDown("kill");
    },
    end() {
      for (const { disk } of machines) disk.setSlow(0);
      machines[0].bringBack();
    },
    codes: [],
    commitMs: extraMs,
  })),
  lasting_clock: lasting({
    summary: "one wall clock stays wrong",
    draw: (random, setting) => ({
      ...oneBroker(random, setting),
      byMs: random.pick(CLOCK_ERRORS_MS),
    }),
    describe: ({ servers, byMs }) => `the clock of ${servers[0]} stays ${clockErrorText(byMs)}`,
  }, ([machine], { byMs }, world) =>
    !mayBeWrong(world, machine) ? null : {
      apply: () => world.clocks.setError(machine, byMs),
      end: () => world.clocks.setError(machine, 0),
      codes: ["clock_disagrees"],
    }),
};
