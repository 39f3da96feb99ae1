/** This module applies the faults that all simulated systems share to the servers of the mix. */

import type { Deployment } from "../../deployment/deployment.ts";
import type { Machine } from "../../deployment/machine.ts";
import { FaultInjector } from "../../fault_injector.ts";
import type { FaultTarget, SharedFault } from "../../faults.ts";
import { goodLinks } from "../../links.ts";

export class Injector extends FaultInjector<SharedFault, Machine> {
  constructor(
    private readonly deployment: Deployment,
    private readonly clientNames: () => readonly string[],
  ) {
    super(deployment, deployment.links);
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    super.heal();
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

  protected override tryDamage(): boolean {
    return false;
  }
}
