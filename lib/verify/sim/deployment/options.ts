/** This module defines the options of a deployment, which is a simulated cluster of servers. */

import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import type { LivenessSettings } from "../../../manager/liveness.ts";
import type { ReplicaMoveSettings } from "../../../manager/replica_mover.ts";
import { journalBytesOf, type WorldOptions } from "../options.ts";
import { goodLinks, type LinkQuality } from "../network/links.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";
import type { ShareName } from "../../../base/load/memory_budget.ts";

/**
 * The time without heartbeats after which a server that lost its disk may reclaim its name at
 * another address.
 */
const TAKEOVER_MS = 10_000;

/** The plan by which `trilog server` processes, each a manager and a broker, form a cluster. */
export interface GrowthPlan {
  /** The number of servers that bootstrap the cluster. */
  readonly initialMembers: number;
}

export interface DeploymentOptions extends Omit<WorldOptions, "faultsMs" | "faultEveryMs"> {
  /**
   * The plan for `trilog server` processes, or null if managers and brokers are separate processes.
   */
  readonly growth: GrowthPlan | null;
  /** The number of separate manager processes, which is 0, 1, 3 or 5. */
  readonly managers: number;
  /** See `SimDiskOptions`. The seeds of the mix set it, and its presets do not. */
  readonly syncsDirectoriesInBackground?: boolean;
  /** The number of brokers. */
  readonly brokers: number;
  /** The cluster's token. Clients need none. */
  readonly token?: string;
  /** The number of brokers that may join later. */
  readonly spares: number;
  /** The number of racks over which the brokers are spread, or 0 for no racks. */
  readonly racks: number;
  /** The rack of each broker, which replaces that even spread. */
  readonly zones?: readonly string[];
  readonly liveness: Required<LivenessSettings>;
  readonly maintenance: ReplicaMoveSettings;
  readonly links: LinkQuality;
  /** The processor time that a small request costs its server in the mix. The default is 0. */
  readonly requestMs?: number;
  /** The number of bytes that cost as much processor time as a request. */
  readonly bytesPerCost?: number;
  readonly managerSegmentBytes: number;
  /** The space that each manager reserves for a full disk. By default it is used up already. */
  readonly managerSpareBytes?: number;
  /** By default a simulated disk has no margin, because it has no fixed size. */
  readonly diskMarginBytes?: number;
  readonly retentionEveryMs: number;
  /** The time after which a consumer group without members is deleted. By default it never is. */
  readonly groupRetentionMs?: number | null;
  /** Whether the managers have `--start-closed` at their next start. */
  startsClosed?: boolean;
  /** The limits that differ from those of real servers. All servers get the same values. */
  readonly limits?: Partial<ServerLimits>;
  /** The memory budget of each broker, or null for an unlimited one, and the shares that they limit. */
  readonly memory?: {
    readonly budgets: readonly (number | null)[];
    readonly shares?: readonly ShareName[];
  } | undefined;
  /** Whether the servers start with a build for `SERVED_LEVEL`, and are upgraded during the run. */
  readonly isUpgraded: boolean;
  /** The highest feature level that the servers support at the end of the run. */
  readonly newLevel: number;
  /** Whether separate brokers also serve the HTTP API. */
  readonly hasOtherClients: boolean;
  /** Whether oracles check the Raft groups. They keep every command, so their memory grows. */
  readonly hasOracles: boolean;
  /** Whether coordinators check their invariants after dispatch rounds. The default is `hasOracles`. */
  readonly checksInvariants?: boolean;
}

/** Returns the options of a seed. `overrides` replaces individual options. */
export function deploymentOptionsOf(
  seed: number,
  overrides: Partial<DeploymentOptions> = {},
): DeploymentOptions {
  const random = new Prng(seed ^ 0xde910);
  // Tests pin their seeds, so each option keeps its position among the random numbers.
  const skip = (count: number) => Array.from({ length: count }, () => random.next());
  const heartbeatMs = random.pick([50, 100, 100]);
  const intervalMs = random.pick([300, 1_000]);
  skip(1);
  const shape = {
    growth: null,
    managers: random.pick([1, 3, 3, 3, 5]),
    brokers: random.pick([3, 3, 4, 5]),
    spares: random.pick([0, 1, 2]),
    racks: random.pick([0, 2, 3]),
  };
  skip(2 * random.between(1, 2) + 2);
  return {
    ...shape,
    heartbeatMs,
    electionTimeoutMs: heartbeatMs * random.between(4, 8),
    liveness: {
      intervalMs,
      timeToDeadMs: intervalMs * random.between(3, 10),
      takeoverMs: TAKEOVER_MS,
    },
    maintenance: {
      replaceAfterMs: random.pick([1_000, 5_000, 600_000]),
      rebalancing: random.pick(["auto", "off"]),
    },
    links: linksOf(random),
    clockError: random.pick([0, 0.001, 0.01]),
    turnMs: random.pick([0.01, 0.1, 1]),
    syncMs: random.pick([[0.1, 0.5], [0.5, 3], [1, 20]] as const),
    segmentBytes: random.pick([1_024, 4_096, 16_384, 65_536]),
    journalBytes: journalBytesOf(seed),
    managerSegmentBytes: random.pick([512, 2_048, 65_536]),
    retentionEveryMs: random.pick([200, 2_000]),
    isUpgraded: false,
    newLevel: HIGHEST_LEVEL,
    hasOtherClients: false,
    hasOracles: true,
    ...overrides,
  };
}

function linksOf(random: Prng): LinkQuality {
  if (random.chance(0.4)) return goodLinks;
  return {
    loss: random.pick([0, 0.001, 0.02]),
    delayMs: random.pick([[0.1, 0.5], [1, 5], [1, 30]] as const),
    shortReadProbability: random.pick([0, 0.2]),
  };
}
