/**
 * This module derives the options of a deployment (a simulated cluster of managers and brokers)
 * from a seed. They include the size of the cluster and the severity of the faults.
 */

import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import type { LivenessSettings } from "../../../queue/manager/liveness.ts";
import type { ReplicaMoveSettings } from "../../../queue/manager/replica_mover.ts";
import { DISK_FAULTS, journalBytesOf, MACHINE_FAULTS, type WorldOptions } from "../options.ts";
import { goodLinks, type LinkQuality } from "../links.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";

/**
 * The time without heartbeats after which a server that lost its disk may reclaim its name at
 * another address.
 */
const TAKEOVER_MS = 10_000;

// These salts derive random generators that are independent of the seed's main generator. The salts
// for upgrades and work groups are chosen so that the seeds of regression tests keep producing the
// same runs.
export const UPGRADE_SALT = 0x100d2;
export const WORK_SALT = 0x300c7;
const CLIENTS_SALT = 0x4a7f1;
const COPIERS_SALT = 0x7c0f2;
const GROWTH_SALT = 0x5e27e;
export const PAUSE_ALL_SALT = 0x9a05e;

export interface TopicPlan {
  readonly name: string;
  readonly partitions: number;
  /** The number of bytes that each partition retains. The value 0 means no limit. */
  readonly retentionBytes: number;
  readonly isCompacted?: boolean;
}

export const DEAD_LETTERS = { name: "dead", partitions: 1, retentionBytes: 0 } as const;

export interface WorkPlan {
  readonly workers: number;
  readonly leaseMs: number;
  /** Whether a job waits until all earlier jobs with its key are finished. */
  readonly ordered: boolean;
  /** The retry limit, which is either small or larger than any job needs. */
  readonly retries: number;
  /** Whether dead jobs are copied to {@link DEAD_LETTERS}. */
  readonly hasDeadLetterTopic: boolean;
  /** Whether first attempts are delivered before their entry is committed. */
  readonly isEarly: boolean;
}

/** A partition and the name of its Raft group. */
export interface PartitionGroup {
  readonly topic: string;
  readonly partition: number;
  readonly group: string;
}

/** The plan by which `trilog server` processes, each a manager and a broker, form a cluster. */
export interface GrowthPlan {
  /** The number of servers that bootstrap the cluster. */
  readonly initialMembers: number;
  /** The start times of the other servers. */
  readonly joinsAtMs: readonly number[];
  /**
   * The time, before the third server joins, at which the second one loses its disk. It is null if
   * that never happens.
   */
  readonly secondIsLostAtMs: number | null;
}

export interface DeploymentOptions extends WorldOptions {
  /**
   * The plan for `trilog server` processes, or null if managers and brokers are separate processes.
   */
  readonly growth: GrowthPlan | null;
  /** The number of separate manager processes, which is 0, 1, 3 or 5. */
  readonly managers: number;
  /** The number of brokers. It is between 3 and 5, because each partition has three replicas. */
  readonly brokers: number;
  /** The cluster's token. Clients need none. */
  readonly token?: string;
  /** The number of brokers that may join later. */
  readonly spares: number;
  /** The number of racks over which the brokers are spread, or 0 for no racks. */
  readonly racks: number;
  readonly topics: readonly TopicPlan[];
  readonly producers: number;
  /** The number of members of the consumer group. */
  readonly consumers: number;
  /** The number of programs that consume and produce in transactions. */
  readonly copiers: number;
  /** The settings of the work group, or null if there is none. */
  readonly work: WorkPlan | null;
  readonly liveness: Required<LivenessSettings>;
  readonly maintenance: ReplicaMoveSettings;
  readonly links: LinkQuality;
  readonly managerSegmentBytes: number;
  readonly retentionEveryMs: number;
  /** The time after which a consumer group without members is deleted. By default it never is. */
  readonly groupRetentionMs?: number;
  /** The limits that differ from those of real servers. All servers get the same values. */
  readonly limits?: Partial<ServerLimits>;
  /** The mean virtual time between two messages of a producer. */
  readonly messageEveryMs: number;
  /**
   * The maximum virtual duration of a producer's burst of messages. `maxIdleMs` is the maximum idle
   * time between bursts.
   */
  readonly burstMs: number;
  readonly maxIdleMs: number;
  /** Whether the servers start with an old build and are upgraded during the run. */
  readonly isUpgraded: boolean;
  /** The highest feature levels that the old and the new build support. */
  readonly oldLevel: number;
  readonly newLevel: number;
  /** Whether Kafka and HTTP clients also send messages. */
  readonly hasOtherClients: boolean;
  /** Whether oracles check the Raft groups. They keep every command, so their memory grows. */
  readonly hasOracles: boolean;
  /** Whether coordinators check their invariants after dispatch rounds. The default is `hasOracles`. */
  readonly checksInvariants?: boolean;
  /** The kinds of faults that may occur. */
  readonly kinds: readonly DeploymentFaultKind[];
}

/**
 * The kinds of faults that the seed's main random generator enables or disables for a run.
 * `faults.ts` describes each kind.
 */
const DRAWN_KINDS = [
  ...MACHINE_FAULTS,
  "starve",
  "restart",
  "crash_point",
  ...DISK_FAULTS,
  "lost_group",
  "consumer",
  "move",
  "drain",
  "rebalance",
  "alter",
  "grow",
  "short_topic",
  "join",
  "retire",
  "recover",
] as const;

/**
 * The faults that move servers, managers and partitions. They are chosen and scheduled by their own
 * random generators, so that they do not change the other faults of a seed.
 */
export const RELOCATIONS = ["new_address", "new_manager", "lost_move"] as const;

/**
 * All kinds of faults of a deployment. The kind `worker` adds a work group whose workers fail.
 * `early_loss` adds one with early delivery, and occurs only if the caller selects it.
 */
export const DEPLOYMENT_FAULT_KINDS = [
  ...DRAWN_KINDS,
  ...RELOCATIONS,
  "worker",
  "pause_all",
  "early_loss",
] as const;

export type DeploymentFaultKind = typeof DEPLOYMENT_FAULT_KINDS[number];

/** Half of the upgrades start at the first feature level, and half at the one before the highest. */
function oldLevelOf(seed: number): number {
  return new Prng(seed ^ UPGRADE_SALT ^ 1).pick([FIRST_LEVEL, HIGHEST_LEVEL - 1]);
}

/** Returns the options of a seed. `overrides` replaces individual options. */
export function deploymentOptionsOf(
  seed: number,
  overrides: Partial<DeploymentOptions> = {},
): DeploymentOptions {
  const random = new Prng(seed ^ 0xde910);
  const heartbeatMs = random.pick([50, 100, 100]);
  const intervalMs = random.pick([300, 1_000]);
  const faultsMs = random.pick([10_000, 10_000, 10_000, 20_000, 20_000, 60_000, 180_000]);
  const drawn: DeploymentOptions = {
    growth: null,
    managers: random.pick([1, 3, 3, 3, 5]),
    brokers: random.pick([3, 3, 4, 5]),
    spares: random.pick([0, 1, 2]),
    racks: random.pick([0, 2, 3]),
    topics: Array.from({ length: random.between(1, 2) }, (_, at) => ({
      name: `t${at + 1}`,
      partitions: random.between(1, 4),
      retentionBytes: random.pick([0, 0, 3_000, 20_000]),
    })),
    producers: random.between(1, 3),
    consumers: random.between(1, 3),
    copiers: overrides.kinds === undefined ? copiersOf(seed) : 0,
    work: null,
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
    messageEveryMs: random.pick([20, 60, 200]) * (faultsMs > 20_000 ? 4 : 1),
    burstMs: random.pick([200, 2_000, 20_000]),
    maxIdleMs: random.pick([0, 2_000, 8_000]),
    faultsMs,
    // If the caller selects the kinds of faults, the run has no upgrade, no transactional programs,
    // and no Kafka or HTTP clients.
    isUpgraded: overrides.kinds === undefined && new Prng(seed ^ UPGRADE_SALT).chance(0.4),
    oldLevel: overrides.kinds === undefined ? oldLevelOf(seed) : FIRST_LEVEL,
    newLevel: HIGHEST_LEVEL,
    hasOtherClients: overrides.kinds === undefined && new Prng(seed ^ CLIENTS_SALT).chance(0.3),
    hasOracles: true,
    faultEveryMs: random.chance(0.1) ? null : random.pick([500, 1_500, 4_000]),
    kinds: [
      ...(random.chance(0.3) ? DRAWN_KINDS : DRAWN_KINDS.filter(() => random.chance(0.5))),
      ...relocationsOf(seed),
      ...(new Prng(seed ^ PAUSE_ALL_SALT).chance(0.25) ? ["pause_all" as const] : []),
      ...(new Prng(seed ^ WORK_SALT).chance(0.4) ? ["worker" as const] : []),
    ],
  };
  const options = { ...drawn, ...overrides };
  if (options.kinds.includes("early_loss")) {
    return { ...options, work: { ...workPlanOf(seed), ordered: false, isEarly: true } };
  }
  return options.kinds.includes("worker") ? { ...options, work: workPlanOf(seed) } : options;
}

/** The faults that apply only if managers and brokers are separate processes. */
const SEPARATE_PROCESS_KINDS: readonly DeploymentFaultKind[] = ["retire", "new_manager"];

/**
 * Returns the options of a seed for `trilog server` processes. Most runs begin with one server, and
 * the others join it under load and faults.
 */
export function serverOptionsOf(
  seed: number,
  overrides: Partial<DeploymentOptions> = {},
): DeploymentOptions {
  const random = new Prng(seed ^ GROWTH_SALT);
  const options = deploymentOptionsOf(seed, overrides);
  const brokers = 3;
  const initialMembers = random.chance(0.2) ? brokers : 1;
  const joinsAtMs = Array.from(
    { length: brokers - initialMembers },
    () => random.below(options.faultsMs),
  )
    .sort((left, right) => left - right);
  const mayLoseSecondServer = initialMembers === 1 && options.kinds.includes("wipe");
  const secondIsLostAtMs = mayLoseSecondServer ? random.between(joinsAtMs[0], joinsAtMs[1]) : null;
  return {
    ...options,
    managers: 0,
    brokers,
    spares: random.pick([0, 0, 1]),
    growth: { initialMembers, joinsAtMs, secondIsLostAtMs },
    isUpgraded: false,
    hasOtherClients: true,
    kinds: options.kinds.filter((kind) => !SEPARATE_PROCESS_KINDS.includes(kind)),
  };
}

function workPlanOf(seed: number): WorkPlan {
  const random = new Prng(seed ^ WORK_SALT ^ 1);
  return {
    workers: random.between(2, 4),
    leaseMs: random.pick([1_000, 3_000]),
    ordered: random.chance(0.5),
    retries: random.pick([0, 1, 2, 1_000]),
    hasDeadLetterTopic: random.chance(0.6),
    isEarly: false,
  };
}

function copiersOf(seed: number): number {
  const random = new Prng(seed ^ COPIERS_SALT);
  return random.chance(0.3) ? random.between(1, 3) : 0;
}

function relocationsOf(seed: number): readonly DeploymentFaultKind[] {
  const random = new Prng(seed ^ 0x3e10c);
  return RELOCATIONS.filter(() => random.chance(0.4));
}

function linksOf(random: Prng): LinkQuality {
  if (random.chance(0.4)) return goodLinks;
  return {
    loss: random.pick([0, 0.001, 0.02]),
    delayMs: random.pick([[0.1, 0.5], [1, 5], [1, 30]] as const),
    shortReadProbability: random.pick([0, 0.2]),
  };
}
