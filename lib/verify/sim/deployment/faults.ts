/**
 * This module generates the faults of a deployment (a simulated cluster of managers and brokers) as
 * plain data before the run begins. Machines are numbered from 0, first the managers and then the
 * brokers. In link faults, the clients' machines are numbered after the brokers.
 */

import { limits } from "../../../base/limits.ts";
import { Prng } from "../../../base/prng.ts";
import {
  addRandomFaults,
  drawFault,
  type FaultOf,
  type FaultTarget,
  type SharedFields,
  starvations,
} from "../faults.ts";
import { DISK_OPERATIONS, type DiskOperation } from "../process_disk.ts";
import {
  type DeploymentFaultKind,
  type DeploymentOptions,
  RELOCATIONS,
  UPGRADE_SALT,
  WORK_SALT,
} from "./options.ts";

/**
 * The commands that an operator issues during the run. Topic and partition numbers are taken modulo
 * the number that exist.
 */
interface OperatorFields {
  /** Moves a partition to three distinct brokers. */
  move: { topic: number; partition: number; brokers: readonly number[] };
  drain: { broker: number; forMs: number };
  rebalance: unknown;
  alter: { topic: number; retentionBytes: number };
  /** Adds one partition to a topic. The value `letters` selects the dead-letter topic. */
  grow: { topic: number | "letters" };
  /** Creates an empty topic and deletes it after a while. */
  short_topic: { forMs: number };
  /** Drains a broker, and removes it once it is empty. */
  retire: { broker: number };
}

/** How a process is ended, and how long it stays down. */
interface ProcessEnd {
  how: "kill" | "power";
  forMs: number;
}

interface Fields extends SharedFields, OperatorFields {
  /** A spare process (`trilog broker` or `trilog server`) joins the cluster. */
  join: unknown;
  /**
   * Two of a partition's three replicas are lost, and the partition is recovered from the third.
   */
  recover: { topic: number; partition: number; survivor: number; forMs: number };
  /**
   * A process dies right after one of its disk operations, before the call returns. If `operation`
   * is null, any operation matches. The first `skip` matching operations do not trigger the fault.
   */
  crash_point: FaultTarget & ProcessEnd & { operation: DiskOperation | null; skip: number };
  /**
   * The second of two servers loses its disk. It holds only non-voting replicas, so no data may be
   * lost.
   */
  lost_copy: { forMs: number };
  /** A server is stopped as if by SIGTERM, and restarted. */
  restart: { node: number; forMs: number };
  /** The whole directory of a Raft group is missing when the process restarts. */
  lost_group: { node: number; group: number; forMs: number };
  /** A consumer dies or stops, and another one replaces it. */
  consumer: { number: number; how: "kill" | "stop"; forMs: number };
  /** A worker dies or stops and is replaced, or is paused for a while. */
  worker: { number: number; how: "kill" | "stop" | "pause"; forMs: number };
  /**
   * The coordinator is cut off from the other servers as soon as a worker has an early delivery. It
   * may also be ended or paused. With `stranded`, that worker can reach no other server either.
   */
  early_loss: { how: "kill" | "power" | "pause" | "partition" | "stranded"; forMs: number };
  /**
   * A server is killed and restarted on the same disk with a build that supports feature levels up
   * to `level`.
   */
  build: ProcessEnd & { node: number; level: number };
  /** The operator requests the next feature level. */
  raise: unknown;
  /** A server is killed and restarted on the same disk with another address. */
  new_address: ProcessEnd & { node: number };
  /** The operator replaces a dead or running manager with a manager on a new machine. */
  new_manager: { node: number };
  /**
   * A partition is moved. During the membership change, two replicas lose their files, so that no
   * leader can be elected. The operator recovers the partition from the remaining replicas.
   */
  lost_move: {
    topic: number;
    partition: number;
    phase: MovePhase;
    /** The delay between the beginning of the phase and the loss. */
    afterMs: number;
    /** The number of brokers that are new to the partition, if that many are available. */
    newcomers: number;
    /** A random number that selects the replicas to lose. */
    lost: number;
    forMs: number;
  };
}

export type OperatorFault = FaultOf<OperatorFields>;
export type DeploymentFault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

/**
 * The phases of a move. In `learning`, the new replicas are learners. In `joint`, the old and the
 * new voters form a joint configuration. In `moved`, only the new voters remain, but the managers
 * may not have recorded that yet.
 */
const MOVE_PHASES = ["learning", "joint", "moved"] as const;
export type MovePhase = typeof MOVE_PHASES[number];

/** Returns the faults of a seed, sorted by time. */
export function deploymentScheduleOf(seed: number, options: DeploymentOptions): DeploymentFault[] {
  const random = new Prng(seed ^ 0xfa017);
  const { managers, brokers } = options;
  const kinds = options.kinds.filter((kind) => !isSeparatelyScheduled(kind));
  const faults: DeploymentFault[] = [
    ...starvations(seed, { ...options, nodes: managers + brokers }),
    ...relocations(seed, options),
    ...upgrades(seed, options),
    ...workerFaults(seed, options),
    ...earlyLosses(seed, options),
    ...deadLetterFaults(options),
    ...growthFaults(options),
  ];
  const drawAt = (atMs: number) => draw(random, random.pick(kinds), atMs, options);
  return addRandomFaults(faults, random, 0, { ...options, kinds }, drawAt);
}

/**
 * Generates at most four address changes, one manager replacement, and two partition moves during
 * which replicas are lost. The first manager keeps its address and is never replaced, because
 * clients and brokers that were cut off for a long time find the other managers through the first
 * one.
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
      topic: random.below(SELECTOR_RANGE),
      partition: random.below(SELECTOR_RANGE),
      phase: random.pick(MOVE_PHASES),
      afterMs: random.pick([0, 1, 10]),
      newcomers: random.between(1, 3),
      lost: random.below(SELECTOR_RANGE),
      forMs: forMs(),
    });
  }
  return faults.filter(({ kind }) => kinds.includes(kind));
}

/** The number of times that the operator requests the next feature level. */
const RAISE_ATTEMPTS = 3;

/**
 * Generates a rolling upgrade. Every server supports only the first feature level until it is
 * replaced by a newer build, and some are downgraded again for a while. During the upgrade and at
 * its end, the operator requests the next feature level.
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
  for (let count = 0; count < RAISE_ATTEMPTS; count += 1) {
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

function earlyLosses(seed: number, { work, faultsMs }: DeploymentOptions): DeploymentFault[] {
  if (!work?.isEarly) return [];
  const random = new Prng(seed ^ WORK_SALT ^ 3);
  const faults: DeploymentFault[] = [];
  for (let atMs = random.below(2_000); atMs < faultsMs; atMs += random.between(1_000, 4_000)) {
    const how = random.pick(["kill", "power", "pause", "partition", "stranded"] as const);
    faults.push({ kind: "early_loss", atMs, how, forMs: random.pick([50, 1_000, 5_000]) });
  }
  return faults;
}

/**
 * Generates faults that add partitions to the dead-letter topic while dead letters are being sent.
 */
function deadLetterFaults({ work, faultsMs }: DeploymentOptions): DeploymentFault[] {
  if (!work?.hasDeadLetterTopic) return [];
  return [0.3, 0.5, 0.7].map((part) => ({ kind: "grow", atMs: part * faultsMs, topic: "letters" }));
}

function growthFaults({ growth, electionTimeoutMs: forMs }: DeploymentOptions): DeploymentFault[] {
  if (growth === null) return [];
  const joins = growth.joinsAtMs.map((atMs) => ({ kind: "join" as const, atMs }));
  const { secondIsLostAtMs: atMs } = growth;
  return atMs === null ? joins : [...joins, { kind: "lost_copy", atMs, forMs }];
}

/** The kinds of faults that are scheduled separately from the others. */
type SeparatelyScheduled = "starve" | "worker" | "pause_all" | "early_loss" | Relocation;
type Relocation = typeof RELOCATIONS[number];

function isSeparatelyScheduled(kind: DeploymentFaultKind): kind is SeparatelyScheduled {
  return kind === "starve" || kind === "worker" || kind === "pause_all" || kind === "early_loss" ||
    (RELOCATIONS as readonly string[]).includes(kind);
}

function draw(
  random: Prng,
  kind: Exclude<DeploymentFaultKind, SeparatelyScheduled>,
  atMs: number,
  options: DeploymentOptions,
): DeploymentFault {
  const { managers, brokers, producers, consumers, electionTimeoutMs } = options;
  const node = random.below(managers + brokers);
  const forMs = random.between(10, 4 * electionTimeoutMs);
  switch (kind) {
    case "move": {
      const [topic, partition] = [random.below(SELECTOR_RANGE), random.below(SELECTOR_RANGE)];
      const targetBrokers = random.shuffled([...Array(brokers).keys()]).slice(
        0,
        limits.partitionReplicas,
      );
      return { kind, atMs, topic, partition, brokers: targetBrokers };
    }
    case "drain":
      return { kind, atMs, broker: random.below(brokers), forMs: random.between(1_000, 20_000) };
    case "rebalance":
    case "join":
      return { kind, atMs };
    case "alter": {
      const retentionBytes = random.pick([0, 5_000, 50_000]);
      return { kind, atMs, topic: random.below(SELECTOR_RANGE), retentionBytes };
    }
    case "grow":
      return { kind, atMs, topic: random.below(SELECTOR_RANGE) };
    case "short_topic":
      return { kind, atMs, forMs: random.between(100, 10_000) };
    case "retire":
      return { kind, atMs, broker: random.below(brokers) };
    case "recover": {
      const [topic, partition] = [random.below(SELECTOR_RANGE), random.below(SELECTOR_RANGE)];
      return { kind, atMs, topic, partition, survivor: random.below(SELECTOR_RANGE), forMs };
    }
    case "restart":
      return { kind, atMs, node, forMs };
    case "lost_group":
      return { kind, atMs, node, group: random.below(SELECTOR_RANGE), forMs };
    case "consumer": {
      const how = random.pick(["kill", "stop"] as const);
      return { kind, atMs, number: random.below(consumers), how, forMs };
    }
    case "crash_point": {
      const operation = random.pick([null, ...DISK_OPERATIONS]);
      const skip = random.below(random.pick([1, 5, 50]));
      const leaderOf = random.chance(0.3) ? random.below(SELECTOR_RANGE) : null;
      const how = random.pick(["kill", "power"] as const);
      return { kind, atMs, node, leaderOf, operation, skip, how, forMs };
    }
    // The remaining faults are shared with the simulations of bare Raft groups.
    default: {
      // Clients may reach a server that the other servers cannot reach. That server then accepts
      // writes that it cannot commit.
      const includesClients = (kind === "partition" || kind === "clog") && random.chance(0.5);
      const nodes = managers + brokers + (includesClients ? producers + consumers : 0);
      const sizes = { nodes, groups: SELECTOR_RANGE, electionTimeoutMs, victims: 1 };
      return drawFault(random, kind, atMs, node, sizes) as DeploymentFault;
    }
  }
}

/**
 * Groups, topics and partitions are selected by a random number below this bound, modulo the number
 * that exist.
 */
const SELECTOR_RANGE = 1_000;
