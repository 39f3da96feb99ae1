/** A simulated deployment: its machines, the network between them, and their invariants. */

import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { MetadataView } from "../../../queue/metadata/state.ts";
import type { NodeInfo } from "../../../consensus/raft/types.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { Links } from "../links.ts";
import type { SimProcess } from "../process.ts";
import type { Scheduler } from "../scheduler.ts";
import { SimStreams } from "../streams.ts";
import { World } from "../world.ts";
import { type Machine, METADATA_GROUP, type Surroundings } from "./machine.ts";
import type { DeploymentOptions, Growth } from "./options.ts";
import { BrokerMachine, ManagerMachine, ServerMachine } from "./servers.ts";
import { Oracles } from "./watched_host.ts";
import { BrokenInvariant } from "../oracle.ts";
import { Reference } from "./reference.ts";

/** Servers of a new deployment are started within this time. */
const FIRST_START_MS = 300;
const PORT = 7000;

export class Deployment extends World<Machine> implements Surroundings {
  readonly links: Links;
  readonly streams: SimStreams;
  readonly oracles = new Oracles();
  /** What its clients did, and what they were answered. */
  readonly reference = new Reference();
  /** The first managers. */
  readonly managers: readonly (ManagerMachine | ServerMachine)[];
  /** Managers that take the places of others, or took them. */
  readonly newManagers: ManagerMachine[] = [];
  readonly brokers: readonly BrokerMachine[];

  /** The processes of all clients so far. */
  readonly clientProcesses: SimProcess[] = [];
  /** Groups of which a fault may have damaged a replica. */
  readonly damagedGroups = new Set<string>();
  /** Groups that have had three voters or more. */
  private readonly hadThree = new Set<string>();

  constructor(scheduler: Scheduler, readonly options: DeploymentOptions, random: Prng) {
    super(scheduler, random);
    this.links = new Links(random.fork(), options.links);
    this.streams = new SimStreams(this.links, random.fork());
    if (options.growth === null) {
      this.managers = numbered("m", options.managers).map((name) =>
        new ManagerMachine(name, addressOf(name), this, random.fork())
      );
      this.brokers = this.newBrokers("b", BrokerMachine, options.brokers);
    } else this.managers = this.brokers = this.newServers(options.growth);
  }

  /** The first `members` of them are there from the beginning. */
  private newBrokers<Made extends BrokerMachine>(
    letter: string,
    Kind: new (...options: ConstructorParameters<typeof BrokerMachine>) => Made,
    members: number,
  ): Made[] {
    const { brokers, spares, racks } = this.options;
    return numbered(letter, brokers + spares).map((name, at) => {
      const number = at + 1;
      const broker = new Kind(name, addressOf(name), this, this.random.fork());
      if (racks > 0) broker.rack = `r${number % racks}`;
      if (number > members) {
        broker.part = "spare";
        broker.maxLevel = this.options.newLevel;
      }
      return broker;
    });
  }

  private newServers({ founders: count }: Growth): ServerMachine[] {
    const servers = this.newBrokers("s", ServerMachine, count);
    const founders = servers.slice(0, count);
    const join = count === 1 ? [] : founders.map(({ address }) => address);
    for (const founder of founders) founder.join = join;
    return servers;
  }

  get peers(): readonly NodeInfo[] {
    return this.presentManagers.map(({ name, address }) => ({ name, address }));
  }

  /** Managers that belong to the cluster, or are to join it. */
  get presentManagers(): readonly (ManagerMachine | ServerMachine)[] {
    return [...this.managers, ...this.newManagers]
      .filter(({ part }) => part !== "spare" && part !== "gone");
  }

  /** The first managers and all brokers, as faults number them; then the new managers. */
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

  /** The machine of that number, or the manager that took its place. */
  machineAt(number: number): Machine {
    const machine = this.machines[number];
    return machine.part === "gone" && number < this.managers.length
      ? this.newManagers.find(({ part }) => part === "member") ?? machine
      : machine;
  }

  /** A blank machine for another manager. */
  addManager(): ManagerMachine {
    const name = `m${this.managers.length + this.newManagers.length + 1}`;
    const machine = new ManagerMachine(name, addressOf(name), this, this.random.fork());
    machine.part = "spare";
    machine.maxLevel = this.options.newLevel;
    this.newManagers.push(machine);
    return machine;
  }

  start(): void {
    for (const machine of this.machines) {
      this.startLater(machine, this.random.below(FIRST_START_MS));
    }
  }

  override restart(machine: Machine): void {
    machine.start();
  }

  protected override recover(machine: Machine, error: unknown, againMs: number): boolean {
    const code = error instanceof TrilogError ? error.code : null;
    if (code === "disk_failed" || code === "disk_full") {
      this.events.add(`ended by ${code}`);
      this.startLater(machine, againMs);
    } else if (code === "unsupported_version" && machine.maxLevel < this.options.newLevel) {
      // The level rose while it went back to an earlier build: it says that it needs the new one.
      machine.maxLevel = this.options.newLevel;
      this.startLater(machine, againMs);
    } else if (machine.part === "leaving" && code === "superseded") {
      machine.part = "gone";
    } else if (code === "corrupt" && machine.damaged.size > 0) {
      this.events.add("ended by corrupt");
      // A server that sets its own files aside starts the next time; of others the disk is replaced.
      if (machine.failedStarts > 1) this.rebuild(machine, againMs);
      else this.startLater(machine, againMs);
    } else return false;
    return true;
  }

  /** The running replica that leads a group in the highest term. */
  leader(group: string): { readonly machine: Machine; readonly replica: Replica } | null {
    return this.leaderBy((machine) => machine.replica(group));
  }

  /** The newest metadata that a running manager has. */
  get metadata(): MetadataView | null {
    let newest: MetadataView | null = null;
    for (const { running, metadata: { state } } of this.presentManagers) {
      if (running && state.version > (newest?.version ?? 0)) newest = state;
    }
    return newest;
  }

  /** First offset that a partition's replicas still keep, as far as any has trimmed. */
  startOffset(groupId: string): number {
    const starts = this.brokers.filter(({ running }) => running)
      .map(({ broker }) => broker?.hosting.get(groupId)?.partition?.machine.startOffset ?? 0);
    return Math.max(0, ...starts);
  }

  protected override check(machines: Iterable<Machine>): void {
    for (const machine of machines) {
      for (const replica of machine.replicas()) {
        this.oracles.of(replica.group).check(replica);
        if (this.options.growth !== null) this.checkVoters(replica);
      }
    }
    this.oracles.throwIfBroken();
  }

  /**
   * Among servers no group has two voters: the loss of either would stop both. The exception is a group of
   * three with a damaged replica, whose vote was gone before the group let it go.
   */
  private checkVoters({ group, raft: { membership: { voters } } }: Replica): void {
    if (voters.length > 2) this.hadThree.add(group);
    if (voters.length !== 2) return;
    const mayBeDamaged = this.damagedGroups.has(group) ||
      this.machines.some(({ damaged }) => damaged.has("*"));
    if (this.hadThree.has(group) && mayBeDamaged) return;
    throw new BrokenInvariant(`group ${group} has two voters: ${voters.join(" and ")}`);
  }
}

/** Names such as `b1`, `b2`. */
export function numbered(letter: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${letter}${at + 1}`);
}

function addressOf(name: string): string {
  return `${name}:${PORT}`;
}
