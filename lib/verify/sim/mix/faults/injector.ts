/** This module applies the faults that all simulated systems share to the servers of the mix. */

import { DamageBudget } from "../../deployment/damage_budget.ts";
import type { Deployment } from "../../deployment/deployment.ts";
import type { Machine } from "../../deployment/machine.ts";
import { FaultInjector } from "../../fault_injector.ts";
import type { FaultTarget, SharedFault } from "../../faults.ts";
import { goodLinks } from "../../network/links.ts";

export class Injector extends FaultInjector<SharedFault, Machine> {
  budget: DamageBudget;

  constructor(
    private readonly deployment: Deployment,
    private readonly clientNames: () => readonly string[],
  ) {
    super(deployment, deployment.links);
    this.budget = new DamageBudget(deployment);
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    super.heal();
  }

  /** Counts a fault that a workload has applied by itself. */
  count(kind: string): void {
    this.fired.add(kind);
  }

  override inject(fault: SharedFault): boolean {
    return this.injectShared(fault);
  }

  /**
   * Returns the machine with the number `node`, or the one that has taken its place. With `leaderOf`,
   * it returns the leader of one of the three Raft groups that have the longest logs.
   */
  override machineOf({ node, leaderOf = null }: FaultTarget): Machine {
    const { machines } = this.deployment;
    const members = machines.filter(({ lifecycle }) => lifecycle === "member");
    const named = this.deployment.machineAt(node);
    const machine = members.includes(named) ? named : members[node % members.length];
    if (leaderOf === null) return machine;
    const leaders = members
      .flatMap((leader) => leader.replicas().map((replica) => ({ leader, replica })))
      .filter(({ replica }) => replica.isLeader)
      .sort((left, right) => right.replica.appliedIndex - left.replica.appliedIndex);
    return leaders[leaderOf % Math.min(3, leaders.length)]?.leader ?? machine;
  }

  /** The clients follow the servers. A number without a client names no machine. */
  protected override names(): string[] {
    const { options: { managers }, brokers } = this.deployment;
    const length = managers + brokers.length;
    const servers = Array.from({ length }, (_, at) => this.deployment.machineAt(at).name);
    return [...servers, ...this.clientNames()];
  }

  /** Returns whether a file, or the whole disk if `path` is null, may be lost, and records that. */
  mayDamage(machine: Machine, path: string | null): boolean {
    if (path !== null && /^(\w+\/)?set-aside/.test(path)) return true;
    const group = groupAt(machine, path);
    return this.budget.mayDamage(machine, group === null ? null : [group]);
  }

  protected override tryDamage(machine: Machine, path: string | null): boolean {
    if (!this.mayDamage(machine, path)) return false;
    machine.corrupted.add(groupAt(machine, path) ?? "*");
    return true;
  }
}

/** Returns the group whose directory contains a file, or null if it belongs to the whole machine. */
function groupAt(machine: Machine, path: string | null): string | null {
  const found = machine.storedGroups().find(({ directory }) => path?.startsWith(`${directory}/`));
  return found?.identity?.group ?? null;
}
