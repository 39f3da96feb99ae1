/**
 * The faults of a deployment as plain data, drawn before it begins. Machines are numbered from 0:
 * managers, then brokers; links have the clients' machines behind them.
 */

import { limits } from "../../../base/limits.ts";
import { Prng } from "../../../base/prng.ts";
import {
  type Aim,
  drawFault,
  type FaultOf,
  type SharedFields,
  starvations,
  withDrawn,
} from "../faults.ts";
import { DISK_OPERATIONS, type DiskOperation } from "../process_disk.ts";
import {
  type DeploymentFaultKind,
  type DeploymentOptions,
  RELOCATIONS,
  UPGRADE_SALT,
  WORK_SALT,
} from "./options.ts";

/** What an operator asks for meanwhile; topics and partitions are taken modulo what there is. */
interface OperatorFields {
  /** To three different brokers. */
  move: { topic: number; partition: number; brokers: readonly number[] };
  drain: { broker: number; forMs: number };
  rebalance: unknown;
  alter: { topic: number; retentionBytes: number };
  /** One more partition. */
  grow: { topic: number | "letters" };
  /** A topic that holds nothing is made, and deleted after a while. */
  short_topic: { forMs: number };
  /** A broker is drained, and removed once it is empty. */
  retire: { broker: number };
}

/** How a process ends, and for how long. */
interface End {
  how: "kill" | "power";
  forMs: number;
}

interface Fields extends SharedFields, OperatorFields {
  /** A spare broker, or server, joins. */
  join: unknown;
  /** Two of a partition's three replicas are lost; it is recovered from the third. */
  recover: { topic: number; partition: number; survivor: number; forMs: number };
  /**
   * A process ends right after one of its disk operations, before it learns of its success.
   * `operation` null: any. `skip`: so many of them pass before.
   */
  crash_point: Aim & End & { operation: DiskOperation | null; skip: number };
  /** The second of two servers loses its disk: it has copies only, and nothing may be missed. */
  lost_copy: { forMs: number };
  /** A server is stopped as by SIGTERM and started again. */
  restart: { node: number; forMs: number };
  /** A group's whole directory is gone when the process starts again. */
  lost_group: { node: number; group: number; forMs: number };
  /** A consumer dies, or stops, and another takes its place. */
  consumer: { number: number; how: "kill" | "stop"; forMs: number };
  /** The same of a worker, which may also stand still for a while. */
  worker: { number: number; how: "kill" | "stop" | "pause"; forMs: number };
  /** A server ends, and a build that knows levels up to this one goes on with its disk. */
  build: End & { node: number; level: number };
  /** The operator asks for the next level. */
  raise: unknown;
  /** A server ends, and returns at another address with the disk that it had. */
  new_address: End & { node: number };
  /** The operator puts a manager on a new machine in the place of another, dead or alive. */
  new_manager: { node: number };
  /**
   * A partition is moved, and while its members change two replicas lose their files, without which
   * no leader can be elected. The operator recovers it from what is left.
   */
  lost_move: {
    topic: number;
    partition: number;
    phase: MovePhase;
    /** So long after the phase began. */
    afterMs: number;
    /** Brokers that are new to the partition, if there are so many. */
    newcomers: number;
    /** Chooses which replicas are lost. */
    lost: number;
    forMs: number;
  };
}

export type OperatorFault = FaultOf<OperatorFields>;
export type DeploymentFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/**
 * `learning`: the newcomers have no votes yet. `joint`: former and next voters decide together.
 * `moved`: the next voters decide alone, and the managers may not know it.
 */
const MOVE_PHASES = ["learning", "joint", "moved"] as const;
export type MovePhase = typeof MOVE_PHASES[number];

/** The faults of a seed, in the order of their times. */
export function deploymentScheduleOf(seed: number, options: DeploymentOptions): DeploymentFault[] {
  const random = new Prng(seed ^ 0xfa017);
  const { managers, brokers } = options;
  const kinds = options.kinds.filter((kind) => !isApart(kind));
  const faults: DeploymentFault[] = [
    ...starvations(seed, { ...options, nodes: managers + brokers }),
    ...relocations(seed, options),
    ...upgrades(seed, options),
    ...workerFaults(seed, options),
    ...letterFaults(options),
    ...growthFaults(options),
  ];
  const drawAt = (atMs: number) => draw(random, random.pick(kinds), atMs, options);
  return withDrawn(faults, random, 0, { ...options, kinds }, drawAt);
}

/**
 * At most four changes of addresses, one new manager, and two moves that are interrupted. The first
 * manager stays where it is: clients and brokers that were cut off for long find the others by it.
 */
function relocations(seed: number, options: DeploymentOptions): DeploymentFault<Relocation>[] {
  const { managers, brokers, electionTimeoutMs, faultEveryMs, faultsMs, kinds } = options;
  if (faultEveryMs === null) return [];
  const random = new Prng(seed ^ 0x70ca7e);
  const atMs = () => Math.floor(random.next() * faultsMs);
  const forMs = () => random.between(10, 4 * electionTimeoutMs);
  const faults: DeploymentFault<Relocation>[] = [];
  for (let count = random.between(1, 4); count > 0; count -= 1) {
    const node = random.between(1, managers + brokers - 1);
    const how = random.pick(["kill", "power"] as const);
    faults.push({ kind: "new_address", atMs: atMs(), node, how, forMs: forMs() });
  }
  if (managers > 1) {
    faults.push({ kind: "new_manager", atMs: atMs(), node: random.between(1, managers - 1) });
  }
  for (let count = random.between(1, 2); count > 0; count -= 1) {
    faults.push({
      kind: "lost_move",
      atMs: atMs(),
      topic: random.below(MANY),
      partition: random.below(MANY),
      phase: random.pick(MOVE_PHASES),
      afterMs: random.pick([0, 1, 10]),
      newcomers: random.between(1, 3),
      lost: random.below(MANY),
      forMs: forMs(),
    });
  }
  return faults.filter(({ kind }) => kinds.includes(kind));
}

/** The operator asks for the next level so often. */
const RAISES = 3;

/**
 * A rolling upgrade: all servers know the first level only, until each has been replaced by a newer one.
 * Some go back for a while. Meanwhile, and at the end, the operator asks for the next level.
 */
function upgrades(seed: number, options: DeploymentOptions): DeploymentFault[] {
  const { managers, brokers, electionTimeoutMs, faultsMs, oldLevel, newLevel } = options;
  if (!options.isUpgraded) return [];
  const random = new Prng(seed ^ UPGRADE_SALT);
  const faults: DeploymentFault[] = [];
  for (let node = 0; node < managers + brokers; node += 1) {
    const levels = random.chance(0.3) ? [newLevel, oldLevel, newLevel] : [newLevel];
    let atMs = random.below(faultsMs);
    for (const level of levels) {
      const how = random.pick(["kill", "power"] as const);
      const forMs = random.between(10, 4 * electionTimeoutMs);
      faults.push({ kind: "build", atMs, node, level, how, forMs });
      atMs += random.below(faultsMs - atMs);
    }
  }
  for (let count = 0; count < RAISES; count += 1) {
    faults.push({ kind: "raise", atMs: random.below(faultsMs) });
  }
  return faults;
}

function workerFaults(seed: number, { work, faultsMs }: DeploymentOptions): DeploymentFault[] {
  if (work === null) return [];
  const random = new Prng(seed ^ WORK_SALT ^ 2);
  const everyMs = random.pick([500, 2_000]);
  const faults: DeploymentFault[] = [];
  for (let atMs = random.below(2 * everyMs); atMs < faultsMs; atMs += random.below(2 * everyMs)) {
    const number = random.below(work.workers);
    const how = random.pick(["kill", "stop", "pause"] as const);
    faults.push({ kind: "worker", atMs, number, how, forMs: random.below(2 * work.leaseMs) });
  }
  return faults;
}

/** The topic of dead letters grows while they are sent. */
function letterFaults({ work, faultsMs }: DeploymentOptions): DeploymentFault[] {
  if (!work?.hasLetters) return [];
  return [0.3, 0.5, 0.7].map((part) => ({ kind: "grow", atMs: part * faultsMs, topic: "letters" }));
}

function growthFaults({ growth, electionTimeoutMs: forMs }: DeploymentOptions): DeploymentFault[] {
  if (growth === null) return [];
  const joins = growth.joinsAtMs.map((atMs) => ({ kind: "join" as const, atMs }));
  const { secondIsLostAtMs: atMs } = growth;
  return atMs === null ? joins : [...joins, { kind: "lost_copy", atMs, forMs }];
}

/** Kinds that have a schedule of their own. */
type Apart = "starve" | "worker" | "pause_all" | Relocation;
type Relocation = typeof RELOCATIONS[number];

function isApart(kind: DeploymentFaultKind): kind is Apart {
  return kind === "starve" || kind === "worker" || kind === "pause_all" ||
    (RELOCATIONS as readonly string[]).includes(kind);
}

function draw(
  random: Prng,
  kind: Exclude<DeploymentFaultKind, Apart>,
  atMs: number,
  options: DeploymentOptions,
): DeploymentFault {
  const { managers, brokers, producers, consumers, electionTimeoutMs } = options;
  const node = random.below(managers + brokers);
  const forMs = random.between(10, 4 * electionTimeoutMs);
  switch (kind) {
    case "move": {
      const [topic, partition] = [random.below(MANY), random.below(MANY)];
      const places = random.shuffled([...Array(brokers).keys()]).slice(0, limits.partitionReplicas);
      return { kind, atMs, topic, partition, brokers: places };
    }
    case "drain":
      return { kind, atMs, broker: random.below(brokers), forMs: random.between(1_000, 20_000) };
    case "rebalance":
    case "join":
      return { kind, atMs };
    case "alter": {
      const retentionBytes = random.pick([0, 5_000, 50_000]);
      return { kind, atMs, topic: random.below(MANY), retentionBytes };
    }
    case "grow":
      return { kind, atMs, topic: random.below(MANY) };
    case "short_topic":
      return { kind, atMs, forMs: random.between(100, 10_000) };
    case "retire":
      return { kind, atMs, broker: random.below(brokers) };
    case "recover": {
      const [topic, partition] = [random.below(MANY), random.below(MANY)];
      return { kind, atMs, topic, partition, survivor: random.below(MANY), forMs };
    }
    case "restart":
      return { kind, atMs, node, forMs };
    case "lost_group":
      return { kind, atMs, node, group: random.below(MANY), forMs };
    case "consumer": {
      const how = random.pick(["kill", "stop"] as const);
      return { kind, atMs, number: random.below(consumers), how, forMs };
    }
    case "crash_point": {
      const operation = random.pick([null, ...DISK_OPERATIONS]);
      const skip = random.below(random.pick([1, 5, 50]));
      const leaderOf = random.chance(0.3) ? random.below(MANY) : null;
      const how = random.pick(["kill", "power"] as const);
      return { kind, atMs, node, leaderOf, operation, skip, how, forMs };
    }
    // Faults that hosts of groups have as well.
    default: {
      // Clients may reach a server that the others do not: it then takes what it cannot commit.
      const onLinks = (kind === "partition" || kind === "clog") && random.chance(0.5);
      const nodes = managers + brokers + (onLinks ? producers + consumers : 0);
      const sizes = { nodes, groups: MANY, electionTimeoutMs, victims: 1 };
      return drawFault(random, kind, atMs, node, sizes) as DeploymentFault;
    }
  }
}

/** Groups, topics and partitions are chosen by a number below this, modulo what there is. */
const MANY = 1_000;
