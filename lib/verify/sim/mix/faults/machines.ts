/** This module declares the passing faults of processes, links and disks that destroy no data. */

import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import { drawFault, type Fault, type FaultTarget, type SharedFault } from "../../faults.ts";
import { DISK_OPERATIONS } from "../../disk/process_disk.ts";
import { machineNamesOf, type Setting } from "../plan.ts";
import { logarithmic } from "../weights.ts";
import { type Action, sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";

/** The number of clients that a fault of links can include. */
const CLIENTS = 3;

/** Draws the duration of a fault. A few outlast the timeouts of requests and the leases of jobs. */
export function drawDuration(random: Prng): number {
  return random.between(10, random.pick([300, 2_000, 2_000, 8_000]));
}

type Slowness = Pick<Fault<"slow_disk">, "extraMs" | "everyMs">;

/** Draws from all sizes, because a server may cope on both sides of a threshold but not near it. */
export function drawSlowness(random: Prng, minMs: number): Slowness {
  if (random.chance(0.6)) return { extraMs: logarithmic(random, minMs, 2_000) };
  const extraMs = logarithmic(random, 5 * minMs, 6_000);
  return { extraMs, everyMs: Math.round(extraMs * random.pick([1.5, 2.5, 5])) };
}

export function slownessText(server: string, { extraMs, everyMs }: Slowness): string {
  return everyMs === undefined
    ? `each sync of ${server} takes ${extraMs} ms longer`
    : `the disk of ${server} stalls for ${extraMs} of every ${everyMs} ms`;
}

export function drawTarget(random: Prng, { cluster }: Setting): Required<FaultTarget> {
  const node = random.below(machineNamesOf(cluster).length);
  return { node, leaderOf: random.chance(0.5) ? random.below(3) : null };
}

export function targetText({ node, leaderOf = null }: FaultTarget, { cluster }: Setting): string {
  return leaderOf === null ? machineNamesOf(cluster)[node] : "the leader of a busy Raft group";
}

/** Declares a fault that `FaultInjector` implements, and records its period in the history. */
export function injected<Kind extends SharedFault["kind"]>(
  kind: Kind,
  declaration: Omit<Action<Omit<Fault<Kind>, "kind" | "atMs">>, "role" | "run">,
): Action<Omit<Fault<Kind>, "kind" | "atMs">> {
  const run = (fields: object, world: MixWorld) => {
    const fault = fields as SharedFault;
    const name = "node" in fault ? world.injector.machineOf(fault).name : "";
    if (!world.injector.inject(fault)) return false;
    world.during(kind, name, "forMs" in fault ? fault.forMs : 0);
    return "leaderOf" in fault && fault.leaderOf !== null ? name : true;
  };
  return { role: "fault", mayBeEarly: true, ...declaration, run };
}

function crash(kind: "crash" | "power", summary: string, verb: string) {
  return injected(kind, {
    summary,
    weight: 2,
    draw: (random, setting) => ({
      ...drawTarget(random, setting),
      promised: setting.cluster.hasOracles && random.chance(0.3),
      forMs: drawDuration(random),
    }),
    describe: (fault, setting) =>
      `${targetText(fault, setting)} ${verb}${fault.promised ? " just after it has voted" : ""}, ` +
      `and starts again after ${formatDuration(fault.forMs)}`,
  });
}

/** Clients may reach a server that its peers cannot, which then accepts writes that it cannot commit. */
function drawLinks<Kind extends "partition" | "clog">(kind: Kind, random: Prng, setting: Setting) {
  const servers = machineNamesOf(setting.cluster).length;
  const nodes = servers + (servers === 1 || random.chance(0.4) ? CLIENTS : 0);
  const sizes = { ...setting.cluster, nodes, groups: 1, victims: 1 };
  const fault = drawFault(random, kind, 0, 0, sizes) as unknown as Fault<Kind>;
  const { kind: _, atMs: __, ...fields } = fault;
  return { ...fields, forMs: drawDuration(random) };
}

function linksText({ links }: Pick<Fault<"clog">, "links">, { cluster }: Setting): string {
  const names = machineNamesOf(cluster);
  const nameOf = (at: number) => names[at] ?? `client ${at - names.length + 1}`;
  return links.map(([from, to]) => `${nameOf(from)}>${nameOf(to)}`).join(", ");
}

const restart = sharedAction({
  role: "fault",
  summary: "a server is shut down cleanly and restarted",
  draw: (random, setting) => ({ ...drawTarget(random, setting), forMs: drawDuration(random) }),
  describe: (fault, setting) =>
    `${targetText(fault, setting)} is shut down for ${formatDuration(fault.forMs)}`,
  run(fault, world) {
    const machine = world.injector.machineOf(fault);
    if (!machine.running) return false;
    const { process } = machine;
    world.during("restart", machine.name, fault.forMs);
    void machine.stopGracefully().then(() => {
      if (machine.process === process) world.deployment.startLater(machine, fault.forMs);
    });
    return machine.name;
  },
});

const crashPoint = sharedAction({
  role: "fault",
  summary: "a process dies right after a disk operation",
  mayBeEarly: true,
  draw: (random, setting) => ({
    ...drawTarget(random, setting),
    operation: random.pick([null, ...DISK_OPERATIONS]),
    skip: random.below(random.pick([1, 5, 50])),
    how: random.pick(["kill", "power"] as const),
    forMs: drawDuration(random),
  }),
  describe: (fault, setting) =>
    `${targetText(fault, setting)} ${fault.how === "kill" ? "is killed" : "loses power"} after ` +
    `${fault.skip + 1} more disk operations of the kind ${fault.operation ?? "any"}`,
  run({ operation, skip, how, forMs, ...target }, world) {
    const machine = world.injector.machineOf(target);
    if (!machine.running) return false;
    let skipped = 0;
    machine.crashPoint = (completed) => {
      if ((operation ?? completed) !== completed || skipped++ < skip) return;
      machine.crashPoint = null;
      world.deployment.events.add(`crash after ${completed}`);
      world.crash(machine, how, forMs);
    };
    return machine.name;
  },
});

export const MACHINE_FAULTS = {
  crash: crash("crash", "a process is killed and restarted", "is killed"),
  power: crash(
    "power",
    "a machine loses power, and some of its unsynced data is lost",
    "loses power",
  ),
  restart,
  crash_point: crashPoint,
  pause: injected("pause", {
    summary: "a process is paused and resumed",
    draw: (random, setting) => ({ ...drawTarget(random, setting), forMs: drawDuration(random) }),
    describe: (fault, setting) =>
      `${targetText(fault, setting)} is paused for ${formatDuration(fault.forMs)}`,
  }),
  starve: injected("starve", {
    summary: "processes get very little CPU time",
    atMost: 2,
    draw: (random, { cluster }) => ({
      nodes: [...machineNamesOf(cluster).keys()].filter(() => random.chance(0.7)),
      forMs: drawDuration(random),
      onMs: random.between(5, 50),
      offMs: random.between(20, cluster.electionTimeoutMs),
    }),
    describe: ({ nodes, forMs, onMs, offMs }) =>
      `${nodes.length} servers run for ${onMs} of every ${onMs + offMs} ms, ` +
      `for ${formatDuration(forMs)}`,
  }),
  partition: injected("partition", {
    summary: "network links are cut",
    weight: 2,
    draw: (random, setting) => drawLinks("partition", random, setting),
    describe: (fault, setting) =>
      `the links ${linksText(fault, setting)} are cut for ${formatDuration(fault.forMs)}`,
  }),
  clog: injected("clog", {
    summary: "network links deliver messages late",
    draw: (random, setting) => drawLinks("clog", random, setting),
    describe: (fault, setting) =>
      `the links ${linksText(fault, setting)} take ${fault.extraMs} ms longer, ` +
      `for ${formatDuration(fault.forMs)}`,
  }),
  slow_disk: injected("slow_disk", {
    summary: "every sync of a disk is delayed, or the disk stalls now and then",
    draw: (random, setting) => ({
      node: drawTarget(random, setting).node,
      forMs: drawDuration(random),
      ...drawSlowness(random, 5),
    }),
    describe: (fault, setting) =>
      `${slownessText(targetText(fault, setting), fault)}, for ${formatDuration(fault.forMs)}`,
  }),
  disk_full: injected("disk_full", {
    summary: "a disk runs out of space",
    draw: (random, setting) => ({
      node: drawTarget(random, setting).node,
      forMs: drawDuration(random),
      freeBytes: random.pick([0, 100, 3_000]),
    }),
    describe: (fault, setting) =>
      `the disk of ${targetText(fault, setting)} is full for ${formatDuration(fault.forMs)}`,
  }),
};
