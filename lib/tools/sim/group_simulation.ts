/** A simulation of hosts with groups on them, and a system on top. */

import { Prng } from "../../base/prng.ts";
import { bankWorkload } from "./bank.ts";
import { Cluster } from "./cluster.ts";
import type { Fault } from "./faults.ts";
import { Injector } from "./injector.ts";
import { kvWorkload } from "./kv.ts";
import { Operator } from "./operator.ts";
import type { SimOptions } from "./options.ts";
import { SimProcess } from "./process.ts";
import { QueueSystem } from "./queue_system.ts";
import type { Scheduler } from "./scheduler.ts";
import { SessionSystem } from "./session_system.ts";
import { Simulation } from "./simulation.ts";
import type { Operations, SimClient, System } from "./system.ts";
import { TlaTrace, type TlaWriter } from "./tla_trace.ts";

export class GroupSimulation extends Simulation<SimOptions, Fault> {
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly injector: Injector;
  private readonly system: System;
  private readonly clients: SimClient[];

  constructor(seed: number, options: SimOptions, faults: readonly Fault[], scheduler: Scheduler) {
    super(options, faults, scheduler);
    const random = new Prng(seed ^ 0x1a2b3c);
    this.system = newSystem(options);
    this.cluster = new Cluster(this.scheduler, options, this.system, random.fork());
    this.operator = new Operator(this.cluster);
    this.injector = new Injector(this.cluster, this.operator);
    this.clients = [...Array(options.clients).keys()].map((at) => {
      const process = new SimProcess(this.scheduler, `c${at + 1}`);
      return this.system.newClient(process, random.fork(), this.cluster);
    });
  }

  /** Writes the run of the first group as a trace of the Raft specification; before {@link run}. */
  override writeTla(write: TlaWriter): void {
    const servers = this.cluster.nodes.map(({ id }) => id);
    const trace = new TlaTrace(write, () => this.scheduler.nowMs, servers);
    this.cluster.groups[0].oracle.onFollow = (replica) => trace.follow(replica);
  }

  override async run(): Promise<void> {
    this.cluster.bootstrap();
    this.operator.start();
    this.injector.schedule(this.faults);
    for (const client of this.clients) client.start();
    await this.scheduler.runUntil(this.options.faultsMs);
    this.injector.heal();
    for (const client of this.clients) client.stop();
    await this.demand("every operation ends", () => this.clients.every(({ busy }) => !busy));
    await this.demand("every group has its members", () => this.operator.settled);
    await this.proveProgress();
    await this.demand("every replica is level", () => this.level() && this.cluster.settleStates());
    this.cluster.auditReplicas();
    for (const group of this.cluster.groups.keys()) this.system.audit(group);
  }

  override get operations(): Operations {
    return this.system.operations;
  }

  protected override describe(): string {
    return this.cluster.describe();
  }

  /** One more change and one more look at it in each group, in turn. */
  private async proveProgress(): Promise<void> {
    const [client] = this.clients;
    for (const group of this.cluster.groups.keys()) {
      await this.wait(`group ${group + 1} takes a change and shows it`, client.prove(group));
    }
  }

  /** Whether all replicas of each group's voters have applied everything. */
  private level(): boolean {
    const { cluster } = this;
    return cluster.groups.every(({ oracle }, group) => {
      const members = cluster.leader(group)?.raft.membership.voters ?? [];
      return members.length > 0 &&
        cluster.votersOf(group).every((node) =>
          node.replica(group)?.appliedIndex === oracle.highest
        );
    });
  }
}

function newSystem(options: SimOptions): System {
  switch (options.system) {
    case "atm":
      return new SessionSystem(options, bankWorkload);
    case "kv":
      return new SessionSystem(options, kvWorkload);
    case "queue":
      return new QueueSystem(options);
  }
}
