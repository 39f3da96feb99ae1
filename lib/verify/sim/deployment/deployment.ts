/**
 * This module defines a simulated deployment, which consists of machines that run complete servers,
 * the network between them, and the checks of their invariants.
 */

import { checkBuffers } from "../../../base/encoding/buffer_pool.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Broker } from "../../../broker/broker.ts";
import { ServedPartition } from "../../../broker/served_partition.ts";
import { coordinatorPartitionOf } from "../../../client/connection/coordinators.ts";
import { CoordinatorPartition } from "../../../coordinator/coordinator_partition.ts";
import type { MetadataView } from "../../../manager/metadata/state.ts";
import type { NodeInfo } from "../../../consensus/raft/types.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { COORDINATOR_TOPIC } from "../../../protocol/mod.ts";
import { Links } from "../network/links.ts";
import type { Scheduler } from "../scheduler.ts";
import { SimStreams } from "../network/streams.ts";
import { World } from "../world.ts";
import { type DeploymentContext, type Machine, METADATA_GROUP } from "./machine.ts";
import type { DeploymentOptions, GrowthPlan } from "./options.ts";
import { BrokerMachine, ManagerMachine, ServerMachine } from "./servers.ts";
import { Oracles } from "./watched_host.ts";
import { BrokenInvariant } from "../groups/oracle.ts";
import { Marks } from "../../../base/marks.ts";
import type { GroupMachine } from "../../../coordinator/machine.ts";
import type { WorkGroupCoordinator } from "../../../coordinator/jobs/coordinator.ts";

/**
 * The number of microtask turns that the scheduler runs after each simulated event. A longer chain
 * of awaits continues during the next event. The number is above the scheduler's default, because
 * server code has longer chains than the Raft core.
 */
export const MICROTASK_TURNS = 24;

/** The servers of a new deployment start within this time. */
const FIRST_START_MS = 300;
const PORT = 7000;
/** A coordinator with more spans and records than this is not checked after every round. */
const CHECKED_ITEMS_PER_ROUND = 500;

export class Deployment extends World<Machine> implements DeploymentContext {
  readonly links: Links;
  readonly streams: SimStreams;
  readonly oracles = new Oracles();
  /** The rare branches that the servers have reached. */
  readonly marks = new Marks();
  /** Gets the time for which a backup has delayed a request at a coordinator. */
  afterBackupDelay: (machine: Machine, delayMs: number) => void = () => {};
  observeRounds: DeploymentContext["observeRounds"] = () => undefined;
  observeMessages: DeploymentContext["observeMessages"] = () => {};
  wrapMessages: DeploymentContext["wrapMessages"] = (source) => source;
  /** The initial managers. */
  readonly managers: readonly (ManagerMachine | ServerMachine)[];
  /** The managers that are replacing, or have replaced, other managers. */
  readonly newManagers: ManagerMachine[] = [];
  readonly brokers: readonly BrokerMachine[];

  /** The Raft groups in which a fault may have damaged a replica. */
  readonly damagedGroups = new Set<string>();
  /** The coordinator of the last term in which the replica of a state machine has led. */
  readonly dispatchers = new WeakMap<GroupMachine, WorkGroupCoordinator>();
  /** The Raft groups that have had at least three voters. */
  private readonly groupsWithThreeVoters = new Set<string>();
  /** Some judges look up a coordinator after every step. */
  private readonly partitionsOfGroups = new Map<string, number>();
  private readonly roundsUntilCheck = new WeakMap<WorkGroupCoordinator, number>();

  constructor(scheduler: Scheduler, readonly options: DeploymentOptions, random: Prng) {
    super(scheduler, random);
    checkBuffers();
    this.links = new Links(random.fork(), options.links);
    this.streams = new SimStreams(this.links, random.fork());
    if (options.growth === null) {
      this.managers = numberedNames("m", options.managers).map((name) =>
        new ManagerMachine(name, addressOf(name), this, random.fork())
      );
      this.brokers = this.newBrokers("b", BrokerMachine, options.brokers);
    } else this.managers = this.brokers = this.newServers(options.growth);
  }

  /**
   * Creates the broker machines. The first `members` of them run from the beginning, and the others
   * are spares.
   */
  private newBrokers<BrokerType extends BrokerMachine>(
    letter: string,
    Kind: new (...options: ConstructorParameters<typeof BrokerMachine>) => BrokerType,
    members: number,
  ): BrokerType[] {
    const { brokers, spares, racks, zones } = this.options;
    return numberedNames(letter, brokers + spares).map((name, at) => {
      const number = at + 1;
      const broker = new Kind(name, addressOf(name), this, this.random.fork());
      broker.rack = zones?.[at] ?? (racks > 0 ? `r${number % racks}` : "");
      if (number > members) {
        broker.lifecycle = "spare";
        broker.maxLevel = this.options.newLevel;
      }
      return broker;
    });
  }

  private newServers({ initialMembers: count }: GrowthPlan): ServerMachine[] {
    const servers = this.newBrokers("s", ServerMachine, count);
    const initialMembers = servers.slice(0, count);
    const join = count === 1 ? [] : initialMembers.map(({ address }) => address);
    for (const initialMember of initialMembers) initialMember.join = join;
    return servers;
  }

  get peers(): readonly NodeInfo[] {
    return this.currentManagers.map(({ name, address }) => ({ name, address }));
  }

  /**
   * The managers that belong to the cluster or are about to join it. A `spare` machine has not been
   * added yet, and a `gone` machine has been removed.
   */
  get currentManagers(): readonly (ManagerMachine | ServerMachine)[] {
    return [...this.managers, ...this.newManagers]
      .filter(({ lifecycle }) => lifecycle !== "spare" && lifecycle !== "gone");
  }

  /**
   * All machines in the order in which faults number them: the initial managers, the brokers, and
   * then the replacement managers.
   */
  override get machines(): readonly Machine[] {
    if (this.options.growth !== null) return this.brokers;
    return [...this.managers, ...this.brokers, ...this.newManagers];
  }

  nameOf(replicaId: string): string {
    const machine = this.machines.find((machine) =>
      machine.lastReplicaId === replicaId || machine.lastIdIn(METADATA_GROUP) === replicaId
    );
    return machine?.name ?? replicaId;
  }

  /** Returns the machine with the given number, or the manager that replaced it. */
  machineAt(number: number): Machine {
    const machine = this.machines[number];
    return machine.lifecycle === "gone" && number < this.managers.length
      ? this.newManagers.find(({ lifecycle }) => lifecycle === "member") ?? machine
      : machine;
  }

  /** Adds a machine with an empty disk for a replacement manager. */
  addManager(): ManagerMachine {
    const name = `m${this.managers.length + this.newManagers.length + 1}`;
    const machine = new ManagerMachine(name, addressOf(name), this, this.random.fork());
    machine.lifecycle = "spare";
    machine.maxLevel = this.options.newLevel;
    this.newManagers.push(machine);
    return machine;
  }

  start(): void {
    for (const machine of this.machines) {
      this.startLater(machine, this.random.below(FIRST_START_MS));
    }
  }

  /** Empties all disks. After `forMs`, the members start a new cluster with the newest build. */
  replaceCluster(forMs: number, startsClosed = false): void {
    this.options.startsClosed = startsClosed;
    for (const machine of this.machines) {
      if (machine.lifecycle === "leaving") machine.lifecycle = "gone";
      machine.maxLevel = this.options.newLevel;
      machine.incarnations.clear();
      this.rebuild(machine, forMs);
    }
    const servers = this.currentManagers.filter((one) => one instanceof ServerMachine);
    const founders = servers.slice(0, servers.length < 3 ? 1 : 3);
    const join = founders.length === 1 ? [] : founders.map(({ address }) => address);
    for (const server of servers) {
      server.node = null;
      server.isWipedFounder = false;
      server.join = founders.includes(server) ? join : null;
    }
    this.oracles.clear();
    this.damagedGroups.clear();
    this.groupsWithThreeVoters.clear();
  }

  override restart(machine: Machine): void {
    machine.start();
  }

  protected override recover(machine: Machine, error: unknown, restartDelayMs: number): boolean {
    const code = error instanceof TrilogError ? error.code : null;
    const needsNewBuild = code === "unsupported_version" ||
      (code === "invalid_argument" && machine.failedStarts > 0);
    if (code === "disk_failed" || code === "disk_full") {
      this.events.add(`ended by ${code}`);
      this.startLater(machine, restartDelayMs);
    } else if (needsNewBuild && machine.maxLevel < this.options.newLevel) {
      // A refusal that has another reason than the feature level recurs with the new build.
      machine.maxLevel = this.options.newLevel;
      this.startLater(machine, restartDelayMs);
    } else if (machine.lifecycle === "leaving" && code === "superseded") {
      machine.lifecycle = "gone";
    } else if (code === "corrupt" && machine.damaged.size > 0) {
      this.events.add("ended by corrupt");
      // A server that quarantines its corrupt files starts successfully at its next attempt. A
      // server that fails to start more than once gets a new disk.
      if (machine.failedStarts > 1) this.rebuild(machine, restartDelayMs);
      else this.startLater(machine, restartDelayMs);
    } else return false;
    return true;
  }

  /** Returns the running replica that leads a group in the highest term. */
  leader(group: string): { readonly machine: Machine; readonly replica: Replica } | null {
    return this.leaderBy((machine) => machine.replica(group));
  }

  /** The newest metadata of any running manager. */
  get metadata(): MetadataView | null {
    let newest: MetadataView | null = null;
    for (const { running, metadata: { state } } of this.currentManagers) {
      if (running && state.version > (newest?.version ?? 0)) newest = state;
    }
    return newest;
  }

  get runningBrokers(): Broker[] {
    return this.brokers.filter(({ running }) => running).map(({ broker }) => broker!);
  }

  /** Returns the running replicas of a partition that holds messages. */
  replicasOf(topic: string, partition: number): ServedPartition[] {
    return this.runningBrokers.map((broker) => broker.servedReplica(topic, partition))
      .filter((served) => served instanceof ServedPartition);
  }

  /** Returns the running replicas of a group's coordinator partition. */
  coordinatorsOf(group: string): CoordinatorPartition[] {
    const partition = this.partitionsOfGroups.getOrInsertComputed(group, coordinatorPartitionOf);
    return this.runningBrokers.map((broker) => broker.servedReplica(COORDINATOR_TOPIC, partition))
      .filter((served) => served instanceof CoordinatorPartition);
  }

  /** Returns the highest start offset among the running replicas of a partition. */
  startOffset(raftGroupId: string): number {
    const starts = this.runningBrokers
      .map(({ hosting }) => hosting.get(raftGroupId)?.partition?.offsetRange.startOffset ?? 0);
    return Math.max(0, ...starts);
  }

  checkCoordinator(machine: Machine, coordinator: WorkGroupCoordinator): void {
    const { roundsUntilCheck, options: { hasOracles, checksInvariants = hasOracles } } = this;
    if (!checksInvariants) return;
    const rounds = roundsUntilCheck.get(coordinator) ?? 0;
    if (rounds > 0) return void roundsUntilCheck.set(coordinator, rounds - 1);
    try {
      const items = coordinator.checkInvariants();
      roundsUntilCheck.set(coordinator, Math.floor(items / CHECKED_ITEMS_PER_ROUND));
    } catch (thrown) {
      const message = `a coordinator on ${machine.name} has broken an invariant: ${thrown}`;
      this.failure ??= new BrokenInvariant(message, { cause: thrown });
    }
  }

  protected override check(machines: Iterable<Machine>): void {
    if (!this.options.hasOracles) return;
    for (const machine of machines) {
      for (const replica of machine.replicas()) {
        if (!this.oracles.hasChanged(replica)) continue;
        this.oracles.of(replica.group).check(replica);
        if (this.options.growth !== null) this.checkVoters(replica);
      }
    }
    this.oracles.throwIfBroken();
  }

  /**
   * Checks that no Raft group of `trilog server` processes has exactly two voters, because losing
   * either voter would stop the group. Two voters are allowed only if the group had three and has
   * removed a damaged replica. That replica could no longer vote, so its removal does not reduce
   * availability.
   */
  private checkVoters({ group, raft: { membership: { voters } } }: Replica): void {
    if (voters.length > 2) this.groupsWithThreeVoters.add(group);
    if (voters.length !== 2) return;
    const mayBeDamaged = this.damagedGroups.has(group) ||
      this.machines.some(({ damaged }) => damaged.has("*"));
    if (this.groupsWithThreeVoters.has(group) && mayBeDamaged) return;
    throw new BrokenInvariant(`group ${group} has two voters: ${voters.join(" and ")}`);
  }
}

/** Returns names such as `b1` and `b2`. */
export function numberedNames(letter: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${letter}${at + 1}`);
}

function addressOf(name: string): string {
  return `${name}:${PORT}`;
}
