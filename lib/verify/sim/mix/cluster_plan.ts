/** This module draws the servers of a run of the mix: their number, timing, sizes and levels. */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../base/levels.ts";
import type { Prng } from "../../../base/prng.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";
import { deploymentOptionsOf } from "../deployment/options.ts";
import { goodLinks } from "../network/links.ts";
import { drawLimits } from "./limits.ts";
import type { ClusterPlan } from "./plan.ts";
import { weightedPick } from "./weights.ts";

export type Shape = Pick<ClusterPlan, "growth" | "managers" | "brokers" | "spares">;

/** Returns the shape of `count` processes of `trilog server` that start together. */
export function servers(count: number, spares = 0): Shape {
  const growth = { initialMembers: count };
  return { growth, managers: 0, brokers: count, spares };
}

/** Returns the shape of one `trilog server`, which two or more others join during the run. */
export function growing(spares = 0): Shape {
  return { ...servers(1, spares), brokers: 3 };
}

/** Returns the shape of a cluster whose managers and brokers are separate processes. */
export function separate(managers: number, brokers: number, spares = 0): Shape {
  return { growth: null, managers, brokers, spares };
}

/** A single server is frequent, because it is several times as quick to simulate. */
const SHAPES: readonly (readonly [Shape, number])[] = [
  [servers(3), 45],
  [servers(1), 25],
  [separate(1, 3), 14],
  [growing(), 7],
  [separate(1, 4, 1), 3],
  [separate(3, 3, 1), 5],
  [separate(3, 4), 2],
  [servers(3, 1), 3],
  [servers(5), 2],
];

export function drawCluster(random: Prng, given?: Shape): ClusterPlan {
  const [shape] = weightedPick(random, SHAPES, ([, weight]) => weight);
  const heartbeatMs = random.pick([100, 200, 200]);
  const intervalMs = random.pick([500, 1_000, 1_000]);
  return {
    ...deploymentOptionsOf(0),
    ...given ?? shape,
    ...drawLevels(random),
    racks: random.pick([0, 0, 2, 3]),
    heartbeatMs,
    electionTimeoutMs: heartbeatMs * random.between(4, 5),
    liveness: { intervalMs, timeToDeadMs: intervalMs * random.between(4, 10), takeoverMs: 10_000 },
    maintenance: {
      replaceAfterMs: random.pick([5_000, 600_000, 600_000]),
      rebalancing: random.pick(["auto", "auto", "off"]),
    },
    links: random.chance(0.6) ? goodLinks : {
      loss: random.pick([0, 0.001, 0.01]),
      delayMs: random.pick([[0.1, 0.5], [1, 5], [1, 20]] as const),
      shortReadProbability: random.pick([0, 0.2]),
    },
    clockError: random.pick([0, 0.001]),
    turnMs: random.pick([0.01, 0.1, 1]),
    syncMs: random.pick([[0.1, 0.5], [0.5, 3], [1, 20]] as const),
    segmentBytes: random.pick([1_024, 4_096, 16_384, 65_536]),
    journalBytes: random.pick([0, 65_536, 262_144]),
    managerSegmentBytes: random.pick([2_048, 65_536]),
    retentionEveryMs: random.pick([500, 2_000]),
    hasOtherClients: true,
    hasOracles: random.chance(0.2),
    checksInvariants: true,
    limits: random.chance(0.55) ? lowered(drawLimits(random)) : {},
    requestMs: random.pick([0, 0, 0.05, 0.5]),
  };
}

function lowered(limits: ServerLimits): Partial<ServerLimits> {
  return Object.fromEntries(
    Object.entries(limits).filter(([name, value]) =>
      value !== DEFAULT_LIMITS[name as keyof ServerLimits]
    ),
  );
}

/** Most clusters have the highest level. The others start at the previous release's, and may stay. */
function drawLevels(random: Prng): Pick<ClusterPlan, "isUpgraded" | "newLevel"> {
  const startsOld = random.chance(0.25);
  const isUpgraded = startsOld && random.chance(0.7);
  return { isUpgraded, newLevel: startsOld && !isUpgraded ? SERVED_LEVEL : HIGHEST_LEVEL };
}
