/**
 * This module injects the faults of a cluster whose nodes run Raft groups without managers or
 * brokers. `Fields` in `faults.ts` describes each kind of fault. For example, `reads` toggles
 * lease-based reads, `heard_level` notifies a node of a new feature level, `unadopted` kills a node
 * that has just received a snapshot, and `put_back` restores an old copy of a disk.
 */

import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import type { Cluster } from "./cluster.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { Fault, FaultTarget } from "../faults.ts";
import { perfectLink } from "../network/network.ts";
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
        this.operator.setVoters(fault.group, fault.voters);
        return true;
      case "transfer":
        this.operator.transfer(fault.group, fault.to);
        return true;
      case "level":
        this.operator.raise(fault.group);
        return true;
      case "heard_level":
        this.machineOf(fault).targetLevel = HIGHEST_LEVEL;
        return true;
      case "diverge":
        this.machineOf(fault).diverge(fault.group);
        return true;
      case "reset":
        return this.reset(this.machineOf(fault), fault.forMs);
      case "unadopted": {
        const node = this.machineOf(fault);
        node.onSnapshotReceived = () => this.cluster.crash(node, "kill", fault.forMs);
        return true;
      }
      case "quarantine":
        return this.machineOf(fault).reportCorruption(fault.group, fault.unheard);
      case "delete_group":
        return this.deleteGroup(this.machineOf(fault), fault);
      case "put_back":
        return this.restoreOldDiskCopy(this.machineOf(fault), fault);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ leaderOf = null, node }: FaultTarget): SimNode {
    const leader = leaderOf === null ? undefined : this.cluster.leader(leaderOf)?.status().id;
    return this.cluster.nodes.find(({ id }) => id === leader) ?? this.cluster.nodes[node];
  }

  protected override names(): readonly string[] {
    return this.cluster.nodes.map(({ name }) => name);
  }

  /**
   * Damage is always allowed, because the schedule has chosen the nodes to damage so that an intact
   * replica remains.
   */
  protected override tryDamage(node: SimNode): boolean {
    node.damaged = true;
    return true;
  }

  private deleteGroup(node: SimNode, { group, forMs }: Fault<"delete_group">): boolean {
    if (!node.running) return false;
    this.cluster.crash(node, "kill", forMs);
    node.loseGroup(group);
    return true;
  }

  /** Copies the disk now and restores the copy later, unless the disk has been replaced by then. */
  private restoreOldDiskCopy(node: SimNode, { afterMs, forMs }: Fault<"put_back">): boolean {
    if (!node.running) return false;
    const { id } = node;
    const restoreOldDiskCopy = node.copyDisk();
    this.afterUnlessHealed(afterMs, () => {
      if (node.id !== id || !node.running) return;
      this.cluster.crash(node, "kill", forMs);
      restoreOldDiskCopy();
    });
    return true;
  }

  private reset({ name }: SimNode, forMs: number): boolean {
    const { network, nodes } = this.cluster;
    const others = nodes.map((node) => node.name).filter((other) => other !== name);
    const reconnect = network.isolate(name, others);
    for (const other of others) network.reset(name, other);
    this.afterUnlessHealed(forMs, reconnect);
    return others.length > 0;
  }
}
