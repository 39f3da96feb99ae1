/**
 * This module injects faults into a deployment, which is a simulated cluster of managers and
 * brokers. `Fields` in `faults.ts` describes each kind of fault. For example, `lost_copy` wipes the
 * disk of the second of two servers, `lost_move` destroys two replicas while a partition moves,
 * `raise` requests the next feature level, and `build` upgrades or downgrades a server.
 */

import { GROUPS_DIRECTORY, joinPath } from "../../../consensus/storage/layout.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { FaultTarget } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { MemberSlot } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import type { DeploymentFault } from "./faults.ts";
import { DamageBudget } from "./damage_budget.ts";
import { LostMajorities } from "./lost_majorities.ts";
import type { Machine } from "./machine.ts";
import type { Operator } from "./operator.ts";
import type { EarlyDeliveries } from "../mix/workloads/jobs/early_deliveries.ts";

export class DeploymentInjector extends FaultInjector<DeploymentFault, Machine> {
  private readonly damageBudget: DamageBudget;
  private readonly majorityLosses: LostMajorities;

  /** `clients` holds the names of the machines on which clients run. */
  constructor(
    private readonly deployment: Deployment,
    private readonly clients: readonly string[],
    private readonly operator: Operator,
    private readonly slots: Readonly<Record<"consumer" | "worker", readonly MemberSlot[]>>,
    private readonly early: EarlyDeliveries | null = null,
  ) {
    super(deployment, deployment.links);
    this.damageBudget = new DamageBudget(deployment);
    this.majorityLosses = new LostMajorities(
      deployment,
      this.damageBudget,
      operator,
      this.afterUnlessHealed,
    );
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    this.early?.disarm();
    super.heal();
  }

  protected override inject(fault: DeploymentFault): boolean {
    const hasFewServers = (this.deployment.metadata?.brokers.size ?? 0) < 3;
    // With two servers, each Raft group has only one voter. A drain would make the second server
    // that voter, although it has lost its disk.
    if (fault.kind === "drain" && this.fired.has("lost_copy") && hasFewServers) return false;
    switch (fault.kind) {
      case "drain":
      case "move":
      case "rebalance":
      case "alter":
      case "grow":
      case "short_topic":
      case "retire":
        this.operator.request(fault);
        return true;
      case "raise":
        void this.operator.raiseLevel();
        return true;
      case "build":
        return this.replaceBuild(this.machineOf(fault), fault);
      case "join":
        return this.join();
      case "lost_copy":
        return this.loseSecondServer(fault.forMs);
      case "recover":
        return this.majorityLosses.loseWhileStable(fault);
      case "new_address":
        return this.changeAddress(this.deployment.machineAt(fault.node), fault);
      case "new_manager":
        return this.operator.replaceManager(this.deployment.machineAt(fault.node));
      case "lost_move":
        this.majorityLosses.loseDuringMove(fault, () => this.fired.add(fault.kind));
        return false;
      case "consumer":
      case "worker":
        return this.slots[fault.kind][fault.number].injectFault(fault.how, fault.forMs);
      case "early_loss":
        this.loseEarlyDelivery(fault);
        return false;
      case "restart":
        return this.restart(this.machineOf(fault), fault.forMs);
      case "crash_point":
        return this.setCrashPoint(this.machineOf(fault), fault);
      case "lost_group":
        return this.loseGroup(this.machineOf(fault), fault.group, fault.forMs);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ leaderOf = null, node }: FaultTarget): Machine {
    const { names } = this.deployment.oracles;
    const machine = this.joinedMachineAt(node);
    if (leaderOf === null || names.length === 0) return machine;
    return this.deployment.leader(names[leaderOf % names.length])?.machine ?? machine;
  }

  /**
   * Returns the machine with the given number. If that server has not joined the cluster yet, a
   * server that has joined is returned instead.
   */
  private joinedMachineAt(number: number): Machine {
    const { options, currentManagers } = this.deployment;
    if (options.growth === null) return this.deployment.machineAt(number);
    return currentManagers[number % currentManagers.length];
  }

  private mayDamage(machine: Machine, path: string | null): boolean {
    if (path !== null && /^(\w+\/)?set-aside/.test(path)) return true;
    const group = path === null ? null : groupAt(machine, path);
    return this.damageBudget.mayDamage(machine, group === null ? null : [group]);
  }

  /**
   * Returns whether the file at `path`, or the whole disk if `path` is null, may be damaged without
   * exceeding the failures that its Raft groups tolerate. If so, this method records the damage,
   * and marks the files as corrupt instead of missing.
   */
  protected override tryDamage(machine: Machine, path: string | null): boolean {
    if (!this.mayDamage(machine, path)) return false;
    machine.corrupted.add((path === null ? null : groupAt(machine, path)) ?? "*");
    return true;
  }

  private restart(machine: Machine, forMs: number): boolean {
    if (!machine.running) return false;
    const { process } = machine;
    void machine.stopGracefully().then(() => {
      if (machine.process === process) this.deployment.startLater(machine, forMs);
    });
    return true;
  }

  private setCrashPoint(machine: Machine, fault: DeploymentFault<"crash_point">): boolean {
    if (!machine.running) return false;
    const { operation, skip, how, forMs } = fault;
    let skippedCount = 0;
    machine.crashPoint = (completedOperation) => {
      if ((operation !== null && operation !== completedOperation) || skippedCount++ < skip) return;
      machine.crashPoint = null;
      this.fired.add(`crash after ${completedOperation}`);
      this.deployment.crash(machine, how, forMs);
    };
    return true;
  }

  private loseEarlyDelivery({ kind, how, forMs }: DeploymentFault<"early_loss">): void {
    const { early, deployment } = this;
    early?.disarm();
    early?.arm(({ leader, worker, restore }) => {
      this.fired.add(kind);
      const { process } = leader;
      const unreachable = how === "stranded" ? early.serversBesides(leader) : [];
      const reconnect = deployment.links.isolate(worker, unreachable);
      if (how === "kill" || how === "power") deployment.crash(leader, how, forMs);
      if (how === "pause") process.pause();
      this.afterUnlessHealed(forMs, () => {
        process.resume();
        restore();
        reconnect();
      });
    });
  }

  private join(): boolean {
    const spare = this.deployment.brokers.find(({ lifecycle }) => lifecycle === "spare");
    if (spare === undefined) return false;
    spare.lifecycle = "member";
    spare.start();
    return true;
  }

  private loseSecondServer(forMs: number): boolean {
    const servers = this.deployment.currentManagers;
    // Draining the first server makes the second one a voter, so the second server's disk must not
    // be lost.
    if (servers.length !== 2 || this.fired.has("drain")) return false;
    for (const group of servers[1].incarnations.keys()) {
      this.damageBudget.recordDamage(servers[1], group);
    }
    this.deployment.rebuild(servers[1], forMs);
    return true;
  }

  private changeAddress(machine: Machine, { how, forMs }: DeploymentFault<"new_address">): boolean {
    const { managers, metadata } = this.deployment;
    // Until the managers have bootstrapped the cluster, they must all have the same list of
    // addresses.
    const isTooEarly = metadata === null && managers.some((manager) => manager === machine);
    if (!machine.running || isTooEarly) return false;
    machine.changeAddress();
    this.deployment.crash(machine, how, forMs);
    return true;
  }

  private replaceBuild(machine: Machine, { level, how, forMs }: DeploymentFault<"build">): boolean {
    // A server cannot be downgraded below the feature level that it has stored.
    if (!machine.running || machine.server!.directory.level > level) return false;
    machine.maxLevel = level;
    this.deployment.crash(machine, how, forMs);
    return true;
  }

  private loseGroup(machine: Machine, number: number, forMs: number): boolean {
    if (!machine.running) return false;
    const directories = machine.listAll(GROUPS_DIRECTORY);
    if (directories.length === 0) return false;
    const directory = directories[number % directories.length];
    if (!this.mayDamage(machine, joinPath(directory, "x"))) return false;
    machine.stop("kill");
    machine.disk.removeDurably(directory);
    this.deployment.startLater(machine, forMs);
    return true;
  }

  protected override names(): string[] {
    const { options, brokers } = this.deployment;
    const length = options.managers + brokers.length;
    const machines = Array.from({ length }, (_, at) => this.deployment.machineAt(at).name);
    return [...machines, ...this.clients];
  }
}

/**
 * Returns the group whose directory contains a file, or null if the file belongs to the whole
 * machine.
 */
function groupAt(machine: Machine, path: string): string | null {
  const found = machine.storedGroups().find(({ directory }) => path.startsWith(`${directory}/`));
  return found?.identity?.group ?? null;
}
