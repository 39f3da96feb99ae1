/** What a seed decides about a deployment before it begins: its size and how bad its world is. */

import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import type { LivenessSettings } from "../../../queue/manager/liveness.ts";
import type { UpkeepSettings } from "../../../queue/manager/upkeep_service.ts";
import { DISK_FAULTS, journalBytesOf, MACHINE_FAULTS, type WorldOptions } from "../options.ts";
import { goodLinks, type LinkQuality } from "../links.ts";

/** Silence after which a server that lost its disk gets its name back at another address. */
const TAKEOVER_MS = 10_000;

// Salts of random sources that are apart from the seed's main one. Those of upgrades and work groups
// are so chosen that seeds with a regression test are as they were.
export const UPGRADE_SALT = 0x100d2;
export const WORK_SALT = 0x300c7;
const CLIENTS_SALT = 0x4a7f1;
const COPIERS_SALT = 0x7c0f2;
const GROWTH_SALT = 0x5e27e;
export const PAUSE_ALL_SALT = 0x9a05e;

export interface TopicPlan {
  readonly name: string;
  readonly partitions: number;
  /** Bytes of each partition that are kept; 0: all. */
  readonly retentionBytes: number;
  readonly isCompacted?: boolean;
}

export const DEAD_LETTERS = { name: "dead", partitions: 1, retentionBytes: 0 } as const;

export interface WorkPlan {
  readonly workers: number;
  readonly leaseMs: number;
  /** Later jobs of a key wait while an earlier one is open. */
  readonly ordered: boolean;
  /** Few, or more than any job needs. */
  readonly retries: number;
  /** Whether dead jobs are copied to {@link DEAD_LETTERS}. */
  readonly hasLetters: boolean;
}

/** A partition, and the Raft group that it is. */
export interface PartitionGroup {
  readonly topic: string;
  readonly partition: number;
  readonly group: string;
}

/** How servers come together that are a manager and a broker each. */
export interface Growth {
  /** So many found the cluster. */
  readonly founders: number;
  /** When each of the others is started. */
  readonly joinsAtMs: readonly number[];
  /** When the second loses its disk, before the third is there; null: never. */
  readonly secondIsLostAtMs: number | null;
}

export interface DeploymentOptions extends WorldOptions {
  /** Null: managers and brokers are processes of their own. Else each broker has a manager beside it. */
  readonly growth: Growth | null;
  /** Those that are processes of their own: 1, 3 or 5, or none. */
  readonly managers: number;
  /** From 3 to 5: each partition has three replicas. */
  readonly brokers: number;
  /** Brokers that may join later. */
  readonly spares: number;
  /** Racks that the brokers are spread over; 0: none. */
  readonly racks: number;
  readonly topics: readonly TopicPlan[];
  readonly producers: number;
  /** Members of the consumer group. */
  readonly consumers: number;
  /** Programs that consume and produce in transactions. */
  readonly copiers: number;
  /** The work group; null: there is none. */
  readonly work: WorkPlan | null;
  readonly liveness: Required<LivenessSettings>;
  readonly upkeep: UpkeepSettings;
  readonly links: LinkQuality;
  readonly managerSegmentBytes: number;
  readonly retentionEveryMs: number;
  /** Mean virtual time between two messages of a producer. */
  readonly messageEveryMs: number;
  /** Longest virtual time that a producer sends, and pauses, at a stretch. */
  readonly burstMs: number;
  readonly lullMs: number;
  /** Whether its servers begin as an old build, and are replaced by newer ones. */
  readonly isUpgraded: boolean;
  /** The highest feature levels that the old and the new build support. */
  readonly oldLevel: number;
  readonly newLevel: number;
  /** Whether clients of Kafka's protocol and of HTTP send messages, too. */
  readonly hasOtherClients: boolean;
  /** Kinds of faults that may happen. */
  readonly kinds: readonly DeploymentFaultKind[];
}

/** Faults that are drawn one after the other. */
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
 * Servers, managers and partitions that change their places. Their choice and
 * their schedule have a source of their own: all other faults of a seed stay where they were.
 */
export const RELOCATIONS = ["new_address", "new_manager", "lost_move"] as const;

/** `worker`: there is a work group, and its workers fail. */
export const DEPLOYMENT_FAULT_KINDS = [
  ...DRAWN_KINDS,
  ...RELOCATIONS,
  "worker",
  "pause_all",
] as const;

export type DeploymentFaultKind = typeof DEPLOYMENT_FAULT_KINDS[number];

/** The options of a seed; `overrides` replace single ones. */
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
    upkeep: {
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
    lullMs: random.pick([0, 2_000, 8_000]),
    faultsMs,
    // A run with chosen kinds of faults has nothing else.
    isUpgraded: overrides.kinds === undefined && new Prng(seed ^ UPGRADE_SALT).chance(0.4),
    oldLevel: FIRST_LEVEL,
    newLevel: HIGHEST_LEVEL,
    hasOtherClients: overrides.kinds === undefined && new Prng(seed ^ CLIENTS_SALT).chance(0.3),
    faultEveryMs: random.chance(0.1) ? null : random.pick([500, 1_500, 4_000]),
    kinds: [
      ...(random.chance(0.3) ? DRAWN_KINDS : DRAWN_KINDS.filter(() => random.chance(0.5))),
      ...relocationsOf(seed),
      ...(new Prng(seed ^ PAUSE_ALL_SALT).chance(0.25) ? ["pause_all" as const] : []),
      ...(new Prng(seed ^ WORK_SALT).chance(0.4) ? ["worker" as const] : []),
    ],
  };
  const options = { ...drawn, ...overrides };
  return options.kinds.includes("worker") ? { ...options, work: workPlanOf(seed) } : options;
}

/** Faults of managers or brokers that are processes of their own. */
const OF_PARTS: readonly DeploymentFaultKind[] = ["retire", "new_manager"];

/**
 * The same for `trilog server` processes: most begin with one server, and the others join it under
 * load and faults.
 */
export function serverOptionsOf(
  seed: number,
  overrides: Partial<DeploymentOptions> = {},
): DeploymentOptions {
  const random = new Prng(seed ^ GROWTH_SALT);
  const options = deploymentOptionsOf(seed, overrides);
  const brokers = 3;
  const founders = random.chance(0.2) ? brokers : 1;
  const joinsAtMs = Array.from({ length: brokers - founders }, () => random.below(options.faultsMs))
    .sort((left, right) => left - right);
  const mayLose = founders === 1 && options.kinds.includes("wipe");
  const secondIsLostAtMs = mayLose ? random.between(joinsAtMs[0], joinsAtMs[1]) : null;
  return {
    ...options,
    managers: 0,
    brokers,
    spares: random.pick([0, 0, 1]),
    growth: { founders, joinsAtMs, secondIsLostAtMs },
    isUpgraded: false,
    hasOtherClients: true,
    kinds: options.kinds.filter((kind) => !OF_PARTS.includes(kind)),
  };
}

function workPlanOf(seed: number): WorkPlan {
  const random = new Prng(seed ^ WORK_SALT ^ 1);
  return {
    workers: random.between(2, 4),
    leaseMs: random.pick([1_000, 3_000]),
    ordered: random.chance(0.5),
    retries: random.pick([0, 1, 2, 1_000]),
    hasLetters: random.chance(0.6),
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
    chop: random.pick([0, 0.2]),
  };
}
