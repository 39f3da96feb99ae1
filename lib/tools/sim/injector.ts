/** The faults of a cluster of hosts with groups. */

import { HIGHEST_LEVEL } from "../../base/levels.ts";
import { applyFault, type FaultTarget, starve } from "./machine_faults.ts";
import type { Cluster } from "./cluster.ts";
import { FaultInjector } from "./fault_injector.ts";
import type { Fault } from "./faults.ts";
import { perfectLink } from "./network.ts";
import type { SimNode } from "./node.ts";
import type { Operator } from "./operator.ts";

export class Injector extends FaultInjector<Fault> {
  constructor(private readonly cluster: Cluster, private readonly operator: Operator) {
    super(cluster.scheduler, cluster.network);
  }

  override heal(): void {
    super.heal();
    const { network, nodes } = this.cluster;
    network.setOptions(perfectLink);
    for (const node of nodes) {
      node.heal();
      node.process.resume();
      node.disk.heal();
      this.cluster.restart(node);
    }
  }

  protected override otherCounts(): ReadonlyMap<string, number>[] {
    const { network, events, nodes } = this.cluster;
    return [network.faultsFired, events, ...nodes.map(({ disk }) => disk.faultsFired)];
  }

  protected override inject(fault: Fault): boolean {
    switch (fault.kind) {
      case "partition":
      case "clog":
        return this.onLinks(fault, this.cluster.nodes.map(({ name }) => name));
      case "starve":
        for (const number of fault.nodes) {
          const node = this.cluster.nodes[number];
          starve(() => node.process, fault, this.later);
        }
        return true;
      case "reads": {
        const node = this.cluster.nodes[fault.node];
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
        this.cluster.nodes[fault.node].wantedLevel = HIGHEST_LEVEL;
        return true;
      case "diverge":
        this.cluster.nodes[fault.node].diverge(fault.group);
        return true;
      case "reset":
        return this.reset(this.nodeOf(fault), fault.forMs);
      case "unadopted": {
        const node = this.cluster.nodes[fault.node];
        node.onReceived = () => this.cluster.crash(node, "kill", fault.forMs);
        return true;
      }
      case "quarantine":
        return this.cluster.nodes[fault.node].rotted(fault.group, fault.unheard);
      case "delete_group":
        return this.deleteGroup(this.nodeOf(fault), fault);
      case "put_back":
        return this.putBack(this.nodeOf(fault), fault);
      default: {
        const node = this.nodeOf(fault);
        return node.running && applyFault(this.victimOf(node), fault, this.later);
      }
    }
  }

  private nodeOf(fault: { readonly node: number; readonly leaderOf?: number | null }): SimNode {
    const { leaderOf = null, node } = fault;
    const leader = leaderOf === null ? undefined : this.cluster.leader(leaderOf)?.status().id;
    return this.cluster.nodes.find(({ id }) => id === leader) ?? this.cluster.nodes[node];
  }

  private victimOf(node: SimNode): FaultTarget {
    const { cluster } = this;
    return {
      process: node.process,
      disk: node.disk,
      crash: (kind, forMs) => cluster.crash(node, kind, forMs),
      wipe: (forMs) => cluster.rebuild(node, forMs),
      damage: () => {
        node.damaged = true;
        return true;
      },
      afterPromise: (fault) => node.afterPromise(fault),
      jumpClock: (byMs) => node.jumpClock(byMs),
    };
  }

  private deleteGroup(
    node: SimNode,
    { group, forMs }: Extract<Fault, { kind: "delete_group" }>,
  ): boolean {
    if (!node.running) return false;
    this.cluster.crash(node, "kill", forMs);
    node.loseGroup(group);
    return true;
  }

  /** What the disk holds now returns later, unless the disk was replaced meanwhile. */
  private putBack(
    node: SimNode,
    { afterMs, forMs }: Extract<Fault, { kind: "put_back" }>,
  ): boolean {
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
    const others = nodes.filter((other) => other.name !== name);
    for (const other of others) {
      network.cut(name, other.name);
      network.cut(other.name, name);
      network.reset(name, other.name);
    }
    this.later(forMs, () => {
      for (const other of others) {
        network.mend(name, other.name);
        network.mend(other.name, name);
      }
    });
    return others.length > 0;
  }
}
