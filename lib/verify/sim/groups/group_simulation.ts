/**
 * This module simulates nodes that run Raft groups. The groups replicate the example bank, the
 * key-value store, the queue's partitions, or a user's machine.
 */

import { Prng } from "../../../base/prng.ts";
import { Cluster } from "./cluster.ts";
import type { Fault } from "../faults.ts";
import { Injector } from "./injector.ts";
import { Operator } from "./operator.ts";
import type { SimOptions } from "../options.ts";
import { SimProcess } from "../process.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations, SimClient, System } from "./system.ts";
import { TlaTrace, type TlaWriter } from "./tla_trace.ts";

export class GroupSimulation extends Simulation<SimOptions, Fault> {
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly injector: Injector;
  private readonly clients: SimClient[];

  constructor(
    seed: number,
    options: SimOptions,
    faults: readonly Fault[],
    scheduler: Scheduler,
    private readonly system: System,
  ) {
    super(options, faults, scheduler);
    const random = new Prng(seed ^ 0x1a2b3c);
    this.cluster = new Cluster(this.scheduler, options, this.system, random.fork());
    this.operator = new Operator(this.cluster);
    this.injector = new Injector(this.cluster, this.operator);
    this.clients = [...Array(options.clients).keys()].map((at) => {
      const process = new SimProcess(this.scheduler, `c${at + 1}`);
      return this.system.newClient(process, random.fork(), this.cluster);
    });
  }

  /**
   * Writes the run of the first group as a trace for the TLA+ specification of Raft. Call it before
   * {@link run}.
   */
  override writeTla(write: TlaWriter): void {
    const servers = this.cluster.nodes.map(({ id }) => id);
    const trace = new TlaTrace(write, () => this.scheduler.nowMs, servers);
    this.cluster.groups[0].oracle.onReplicaInstrumented = (replica) =>
      trace.instrumentReplica(replica);
  }

  override async run(): Promise<void> {
    this.cluster.bootstrap();
    this.operator.start();
    this.injector.schedule(this.faults);
    for (const client of this.clients) client.start();
    await this.scheduler.runUntil(this.options.faultsMs);
    this.injector.heal();
    for (const client of this.clients) client.stop();
    await this.waitUntil("every operation ends", () => this.clients.every(({ busy }) => !busy));
    await this.waitUntil("every group has its members", () => this.operator.hasReachedTargets);
    await this.verifyProgress();
    await this.waitUntil(
      "every replica is caught up",
      () => this.isCaughtUp() && this.cluster.resolveDivergence(),
    );
    this.cluster.auditReplicas();
    for (const group of this.cluster.groups.keys()) this.system.audit(group);
  }

  override get operations(): Operations {
    return this.system.operations;
  }

  protected override describe(): string {
    return this.cluster.describe();
  }

  /**
   * Checks, for one group after the other, that the group accepts one more write and that a read
   * returns it.
   */
  private async verifyProgress(): Promise<void> {
    const [client] = this.clients;
    for (const group of this.cluster.groups.keys()) {
      await this.wait(
        `group ${group + 1} accepts a write and returns it`,
        client.verifyProgress(group),
      );
    }
  }

  /** Returns whether the voters of every group have applied all entries. */
  private isCaughtUp(): boolean {
    const { cluster } = this;
    return cluster.groups.every(({ oracle }, group) => {
      const members = cluster.leader(group)?.raft.membership.voters ?? [];
      return members.length > 0 &&
        cluster.votersOf(group).every((node) =>
          node.replica(group)?.appliedIndex === oracle.highestApplied
        );
    });
  }
}
