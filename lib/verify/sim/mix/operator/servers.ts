/** This module declares the operator's restarts, upgrades and transfers of leadership. */

import { SERVED_LEVEL } from "../../../../base/levels.ts";
import { levelMethod } from "../../../../manager/cluster_level.ts";
import type { Machine } from "../../deployment/machine.ts";
import { drawTarget, targetText } from "../faults/machines.ts";
import { sharedAction } from "../workload.ts";
import type { MixWorld } from "../world.ts";

const REQUEST_TIMEOUT_MS = 5_000;
/** The time after which a supervisor kills a server that does not stop. */
const GRACE_MS = 10_000;

/** Requests the next feature level, which fails while a server is down or has the old build. */
function raiseLevel({ operator }: MixWorld) {
  const request = { raise: true, deadlineMs: REQUEST_TIMEOUT_MS };
  return operator.call(
    { kind: "raise_level", subject: "" },
    () => operator.client.managers.request(levelMethod, request, REQUEST_TIMEOUT_MS),
  );
}

/** Raises the feature level to the highest. Healing has given every server the new build. */
export async function completeUpgrade(world: MixWorld): Promise<void> {
  const { isUpgraded, newLevel } = world.plan.cluster;
  while (isUpgraded && (await raiseLevel(world)).value?.level !== newLevel) await world.sleep(200);
}

async function restart(world: MixWorld, machine: Machine, level: number): Promise<void> {
  const { process } = machine;
  const period = world.during("restart", machine.name, Infinity);
  const killed = new Promise<void>((resolve) => process.onKill(resolve));
  await Promise.race([machine.stopGracefully(), killed, world.sleep(GRACE_MS)]);
  if (machine.process === process && process.alive) machine.stop("kill");
  // An overlapping restart may have started the server, and a running process keeps its build.
  if (!machine.process.alive) {
    // Healing has given every server the new build.
    machine.maxLevel = world.isHealed ? world.plan.cluster.newLevel : level;
    machine.start();
  }
  world.endPeriod(period);
}

const rollingRestart = sharedAction({
  role: "operator",
  summary: "the servers are restarted in turn, with the newest build",
  atMost: 1,
  outlivesSessions: true,
  draw: (random) => ({ pauseMs: random.pick([300, 1_000, 2_000]) }),
  describe: ({ pauseMs }) => `the operator restarts the servers in turn, ${pauseMs} ms apart`,
  async run({ pauseMs }, world) {
    const { isUpgraded, newLevel } = world.plan.cluster;
    for (const machine of world.members) {
      if (world.isHealed) return;
      await restart(world, machine, newLevel);
      await world.sleep(pauseMs);
    }
    if (isUpgraded && world.isApplicationRunning) void raiseLevel(world);
  },
});

const build = sharedAction({
  role: "operator",
  summary: "a server is restarted with the new build, or again with the old one",
  weight: 3,
  outlivesSessions: true,
  appliesTo: ({ cluster }) => cluster.isUpgraded,
  draw: (random, setting) => ({
    node: drawTarget(random, setting).node,
    level: random.chance(0.8) ? setting.cluster.newLevel : SERVED_LEVEL,
  }),
  describe: (fields, setting) =>
    `the operator restarts ${targetText(fields, setting)} with a build for level ${fields.level}`,
  run({ node, level }, world) {
    const machine = world.injector.machineOf({ node });
    return machine.running && restart(world, machine, level);
  },
});

const raise = sharedAction({
  role: "operator",
  summary: "the operator requests the next feature level",
  appliesTo: ({ cluster }) => cluster.isUpgraded,
  draw: () => ({}),
  describe: () => "the operator requests the next feature level",
  run: (_, world) => raiseLevel(world),
});

const transfer = sharedAction({
  role: "operator",
  summary: "leadership is transferred",
  appliesTo: ({ cluster }) => cluster.brokers > 1,
  draw: (random, setting) => ({ node: drawTarget(random, setting).node }),
  describe: (fields, setting) =>
    `all leaderships are transferred to ${targetText(fields, setting)}`,
  run(fields, world) {
    const target = world.injector.machineOf(fields);
    world.during("transfer", target.name, world.plan.cluster.electionTimeoutMs);
    for (const machine of world.members.filter((machine) => machine !== target)) {
      machine.process.deliver("transfer", () => {
        for (const replica of machine.replicas()) {
          const id = target.lastIdIn(replica.group);
          const isVoter = id !== null && replica.raft.membership.voters.includes(id);
          if (replica.isLeader && isVoter) replica.transferLeadership(id);
        }
      });
    }
  },
});

export const SERVER_COMMANDS = { rolling_restart: rollingRestart, build, raise, transfer };
