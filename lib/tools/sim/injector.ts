/** The faults of a cluster of hosts with groups. */

import { HIGHEST_LEVEL } from "../../base/levels.ts";
import type { Cluster } from "./cluster.ts";
import { FaultInjector } from "./fault_injector.ts";
import type { Aim, Fault } from "./faults.ts";
import { perfectLink } from "./network.ts";
import type { SimNode } from "./node.ts";
import type { Operator } from "./operator.ts";

export class Injector extends FaultInjector<Fault, SimNode> {
  constructor(private readonly cluster: Cluster, private readonly operator: Operator) {
    super(cluster, cluster.network);
  }

  override heal(): void {
    this.cluster.network.setOptions(perfectLink);
    super.heal();
  }

  protected override inject(fault: Fault): boolean {
    switch (fault.kind) {
      case "reads": {
        const node = this.machineOf(fault);
        node.leases = fault.leases;
        if (node.running) this.cluster.crash(node, "kill", fault.forMs);
        return true;
      }
      case "membership":
        this.operator.want(fault.group, fault.voters);
        return true;
      case "transfer":
        this.operator.transfer(fault.group, fault.to);
        return true;
      case "level":
        this.operator.raise(fault.group);
        return true;
      case "heard_level":
        this.machineOf(fault).wantedLevel = HIGHEST_LEVEL;
        return true;
      case "diverge":
        this.machineOf(fault).diverge(fault.group);
        return true;
      case "reset":
        return this.reset(this.machineOf(fault), fault.forMs);
      case "unadopted": {
        const node = this.machineOf(fault);
        node.onReceived = () => this.cluster.crash(node, "kill", fault.forMs);
        return true;
      }
      case "quarantine":
        return this.machineOf(fault).rotted(fault.group, fault.unheard);
      case "delete_group":
        return this.deleteGroup(this.machineOf(fault), fault);
      case "put_back":
        return this.putBack(this.machineOf(fault), fault);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ leaderOf = null, node }: Aim): SimNode {
    const leader = leaderOf === null ? undefined : this.cluster.leader(leaderOf)?.status().id;
    return this.cluster.nodes.find(({ id }) => id === leader) ?? this.cluster.nodes[node];
  }

  protected override names(): readonly string[] {
    return this.cluster.nodes.map(({ name }) => name);
  }

  /** The schedule has chosen its victims so. */
  protected override damage(node: SimNode): boolean {
    node.damaged = true;
    return true;
  }

  private deleteGroup(node: SimNode, { group, forMs }: Fault<"delete_group">): boolean {
    if (!node.running) return false;
    this.cluster.crash(node, "kill", forMs);
    node.loseGroup(group);
    return true;
  }

  /** What the disk holds now returns later, unless the disk was replaced meanwhile. */
  private putBack(node: SimNode, { afterMs, forMs }: Fault<"put_back">): boolean {
    if (!node.running) return false;
    const { id } = node;
    const putBack = node.copyDisk();
    this.later(afterMs, () => {
      if (node.id !== id || !node.running) return;
      this.cluster.crash(node, "kill", forMs);
      putBack();
    });
    return true;
  }

  private reset({ name }: SimNode, forMs: number): boolean {
    const { network, nodes } = this.cluster;
    const others = nodes.map((node) => node.name).filter((other) => other !== name);
    const mend = network.isolate(name, others);
    for (const other of others) network.reset(name, other);
    this.later(forMs, mend);
    return others.length > 0;
  }
}
