/**
 * This module declares the faults that damage the data on one disk. The damage budget skips those
 * that a Raft group could not tolerate, so none of them may lose an acknowledged write.
 */

import type { Prng } from "../../../../base/prng.ts";
import { formatDuration } from "../../../../base/text/units.ts";
import { GROUPS_DIRECTORY, joinPath } from "../../../../consensus/storage/directory/layout.ts";
import { missingServers } from "../operator/members.ts";
import type { Setting } from "../plan.ts";
import { sharedAction } from "../workload.ts";
import { drawDuration, drawTarget, injected, targetText } from "./machines.ts";

const DAMAGE = {
  damages: true,
  mayBeEarly: false,
  appliesTo: ({ cluster }: Setting) => cluster.brokers > 1,
} as const;

const drawNode = (random: Prng, setting: Setting) => ({ node: drawTarget(random, setting).node });

const lostGroup = sharedAction({
  ...DAMAGE,
  role: "fault",
  summary: "the directory of a Raft group is missing after a restart",
  draw: (random, setting) => ({
    ...drawNode(random, setting),
    number: random.below(1_000),
    forMs: drawDuration(random),
  }),
  describe: (fault, setting) =>
    `${targetText(fault, setting)} is down for ${formatDuration(fault.forMs)}, ` +
    "and loses the files of one Raft group",
  run({ node, number, forMs }, world) {
    const { injector } = world;
    const machine = injector.machineOf({ node });
    const directories = machine.running ? machine.listAll(GROUPS_DIRECTORY) : [];
    const directory = directories.at(number % directories.length);
    if (directory === undefined || !injector.mayDamage(machine, joinPath(directory, "file"))) {
      return false;
    }
    world.crash(machine, "kill", forMs);
    machine.disk.removeDurably(directory);
    return directory;
  },
});

/** The second of two servers holds only learners, unless the first one is drained. */
const lostCopy = sharedAction({
  ...DAMAGE,
  role: "fault",
  summary: "the second of two servers loses its disk",
  weight: 4,
  appliesTo: (setting) => missingServers(setting) > 0,
  draw: (random) => ({ forMs: drawDuration(random) }),
  describe: ({ forMs }) =>
    `the second of two servers returns with an empty disk after ${formatDuration(forMs)}`,
  run({ forMs }, world) {
    const { deployment, history, injector } = world;
    const [, second, third] = deployment.currentManagers;
    const hasDrained = history.periodsBetween(["drain"], 0, Infinity).length > 0;
    if (second === undefined || third !== undefined || hasDrained) return false;
    for (const group of second.incarnations.keys()) injector.budget.recordDamage(second, group);
    world.during("lost_copy", second.name, forMs);
    deployment.rebuild(second, forMs);
    return true;
  },
});

export const DAMAGE_FAULTS = {
  sync_error: injected("sync_error", {
    summary: "a sync fails",
    draw: drawNode,
    describe: (fault, setting) => `the next sync of ${targetText(fault, setting)} fails`,
  }),
  read_error: injected("read_error", {
    ...DAMAGE,
    summary: "a read from a disk fails",
    draw: drawNode,
    describe: (fault, setting) => `the next read of ${targetText(fault, setting)} fails`,
  }),
  rot: injected("rot", {
    ...DAMAGE,
    summary: "a byte on a disk is corrupted",
    draw: (random, setting) => ({
      ...drawNode(random, setting),
      place: random.next(),
      mask: 1 << random.below(8),
    }),
    describe: (fault, setting) => `a byte on the disk of ${targetText(fault, setting)} changes`,
  }),
  misdirected_write: injected("misdirected_write", {
    ...DAMAGE,
    summary: "a write is lost or lands in the wrong place",
    draw: (random, setting) => ({
      ...drawNode(random, setting),
      how: random.pick(["lost", "elsewhere"] as const),
    }),
    describe: (fault, setting) =>
      `the next write of ${targetText(fault, setting)} ` +
      (fault.how === "lost" ? "is lost" : "lands in the wrong place"),
  }),
  wipe: injected("wipe", {
    ...DAMAGE,
    summary: "a server loses its disk",
    draw: (random, setting) => ({ ...drawNode(random, setting), forMs: drawDuration(random) }),
    describe: (fault, setting) =>
      `${targetText(fault, setting)} returns with an empty disk after ` +
      formatDuration(fault.forMs),
  }),
  lost_group: lostGroup,
  lost_copy: lostCopy,
};
