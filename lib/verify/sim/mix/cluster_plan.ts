/** This module draws the servers of a run of the mix: their number, timing, sizes and levels. */

import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import { COMBINED_SERVERS_LEVEL } from "../../../base/stored_levels.ts";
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

/** `minLevel` is the feature level that the workloads need from the start. */
export function drawCluster(random: Prng, minLevel: number, given?: Shape): ClusterPlan {
  const [shape] = weightedPick(random, SHAPES, ([, weight]) => weight);
  // At the first level, a cluster with fewer than three servers has no topics.
  const isSmall = ((given ?? shape).growth?.initialMembers ?? 3) < 3;
  const lowestLevel = isSmall ? Math.max(minLevel, COMBINED_SERVERS_LEVEL) : minLevel;
  const heartbeatMs = random.pick([100, 200, 200]);
  const intervalMs = random.pick([500, 1_000, 1_000]);
  return {
    ...deploymentOptionsOf(0),
    ...given ?? shape,
    ...drawLevels(random, lowestLevel),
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

/**
 * Most clusters have the highest level. The others stay at an earlier one, or are upgraded. The two levels
 * below the highest are favoured, because the highest may change nothing for servers.
 */
function drawLevels(
  random: Prng,
  minLevel: number,
): Pick<ClusterPlan, "isUpgraded" | "oldLevel" | "newLevel"> {
  const lowest = random.chance(0.5) ? minLevel : Math.max(minLevel, HIGHEST_LEVEL - 2);
  const previous = Math.max(minLevel, HIGHEST_LEVEL - 1);
  const oldLevel = random.chance(0.25) ? random.between(lowest, previous) : HIGHEST_LEVEL;
  const isUpgraded = oldLevel < HIGHEST_LEVEL && random.chance(0.7);
  return { isUpgraded, oldLevel, newLevel: isUpgraded ? HIGHEST_LEVEL : oldLevel };
}
