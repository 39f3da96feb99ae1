/**
 * This module defines a simulated cluster, which consists of nodes, Raft groups, the network
 * between the nodes, and the checks of their invariants.
 */

import type { Index, MembershipTarget, ReplicaId } from "../../../consensus/raft/types.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { HasFeatureLevel } from "../../../base/levels.ts";
import { equalBytes } from "../../../base/encoding/bytes.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import { SimNetwork } from "../network/network.ts";
import { type ClusterContext, type SimGroup, SimNode } from "./node.ts";
import { DEFAULT_CLIENT_BEHAVIOR, type SimOptions } from "../options.ts";
import { BrokenInvariant, GroupOracle } from "./oracle.ts";
import type { SimProcess } from "../process.ts";
import type { Scheduler } from "../scheduler.ts";
import type { ClusterAccess, HostedSystem } from "./system.ts";
import { World } from "../world.ts";
import { NO_MEMBERS } from "../../../consensus/raft/membership.ts";

export class Cluster extends World<SimNode> implements ClusterContext, ClusterAccess {
  readonly network: SimNetwork;
  readonly nodes: SimNode[];
  readonly groups: readonly SimGroup[];

  constructor(
    scheduler: Scheduler,
    readonly options: SimOptions,
    readonly system: HostedSystem,
    random: Prng,
  ) {
    super(scheduler, random);
    this.network = new SimNetwork(scheduler, random.fork(), options.link);
    this.groups = [...Array(options.groups).keys()].map((at) => {
      const name = `g${at + 1}`;
      return { name, oracle: new GroupOracle(name) };
    });
    this.nodes = [...Array(options.nodes).keys()].map((at) => new SimNode(at, this, random.fork()));
  }

  override get machines(): readonly SimNode[] {
    return this.nodes;
  }

  /**
   * Starts all nodes, with every node as an initial member of every group. Without a `level`, the
   * first leader raises its group, as on a real server.
   */
  bootstrap(born: HasFeatureLevel = {}): void {
    const { nodes } = this;
    const first = { ...NO_MEMBERS, ...membersOf(nodes, nodes.map(({ id }) => id)), ...born };
    for (const node of nodes) node.start(first);
  }

  /** Restarts a node. The node gets a new identity if its logs can no longer be trusted. */
  override restart(node: SimNode): void {
    if (node.running) return;
    try {
      node.start(null);
      this.events.add("restart");
    } catch (error) {
      super.handleExit(node, error);
    }
  }

  override handleExit(node: SimNode, error: unknown): void {
    // The data that the process wrote stays in the page cache. Its file handles are closed after
    // the current event.
    this.scheduler.after(0, `exit ${node.name}`, () => super.handleExit(node, error));
  }

  /** Returns the running replica that leads a group in the highest term. */
  leader(group: number): Replica | null {
    return this.leaderBy((node) => node.replica(group))?.replica ?? null;
  }

  // The following members implement the clients' view of the cluster.

  get addresses(): readonly string[] {
    return this.nodes.map(({ address }) => address);
  }

  get groupNames(): readonly string[] {
    return this.groups.map(({ name }) => name);
  }

  get callMs(): number {
    return (this.options.clientBehavior ?? DEFAULT_CLIENT_BEHAVIOR).timeoutInElectionTimeouts *
      this.options.electionTimeoutMs;
  }

  call(client: SimProcess, address: string, method: string, params: Packable): Promise<Packable> {
    return this.network.call(client, address, method, params, this.callMs);
  }

  highestApplied(group: number): number {
    return this.groups[group].oracle.highestApplied;
  }

  /** Compares the states of the running replicas with each other and with their logs. */
  auditReplicas(): void {
    this.groups.forEach(({ name, oracle }, group) => {
      const members = this.votersOf(group);
      // The audit skips a diverged replica that was removed from its group. Its divergence is
      // harmless, and the group never detects it.
      const audited = this.nodes.filter((node) =>
        members.includes(node) || !node.hasDiverged(name)
      );
      const replicas = audited.flatMap((node) => node.replica(group) ?? []);
      const expected = new Map<Index, Uint8Array>();
      for (const replica of replicas) {
        this.auditState(oracle, replica, expected);
        oracle.checkLogMatching(replicas[0], replica);
      }
      for (const node of audited) node.audit(group);
    });
  }

  /** Returns the nodes that are voters according to the group's leader. */
  votersOf(group: number): readonly SimNode[] {
    const voters = this.leader(group)?.raft.membership.voters ?? [];
    return this.nodes.filter(({ id }) => voters.includes(id));
  }

  /**
   * Returns whether every divergence among the running voters has been resolved. Replicas detect a
   * divergence by comparing checksums, so they never detect a difference in data that the checksum
   * does not cover, such as the list of past transactions of a bank account. This method rebuilds a
   * node that has such a difference.
   */
  resolveDivergence(): boolean {
    return this.groups.every(({ name }, group) => {
      const members = this.votersOf(group).filter((node) => node.replica(group));
      const diverged = members.filter((node) => node.hasDiverged(name));
      const healthy = members.find((node) => !node.hasDiverged(name));
      if (diverged.length === 0 || healthy === undefined) return true;
      const { machine } = healthy.replica(group)!;
      return diverged.every((node) => {
        const other = node.replica(group)!.machine;
        if (other.checksum?.() !== machine.checksum?.()) return false;
        if (equalBytes(other.snapshot(), machine.snapshot())) return true;
        if (!node.reportCorruption(group, false)) this.rebuild(node, 0);
        return false;
      });
    });
  }

  /** Describes every node and replica, to help diagnose a run that makes no progress. */
  describe(): string {
    const lines = this.nodes.map((node) => {
      const replicas = this.groups.flatMap(({ name }, group) => {
        const status = node.replica(group)?.status();
        if (status === undefined) return [];
        const { role, term, commit, last, membership } = status;
        const members = JSON.stringify({ ...membership, nodes: undefined });
        return [`  ${name} ${role} term ${term} commit ${commit} last ${last.index} ${members}`];
      });
      return [`${node.name} ${node.id} ${node.running ? "runs" : "is down"}`, ...replicas];
    });
    return lines.flat().join("\n");
  }

  /**
   * Checks that a replica has exactly the state that its log produces, including sessions and
   * remembered requests. This must hold whether the replica applied each entry, restarted, or
   * installed snapshots. `expected` caches the computed states by index, because most replicas have
   * applied the same index.
   */
  private auditState(
    oracle: GroupOracle,
    { appliedIndex, machine }: Replica,
    expected: Map<Index, Uint8Array>,
  ): void {
    if (appliedIndex < oracle.highestApplied && machine.isExact?.() === false) return;
    const state = expected.get(appliedIndex) ?? this.stateOfLog(oracle, appliedIndex);
    expected.set(appliedIndex, state);
    if (!equalBytes(state, this.stateOf(machine))) {
      throw new BrokenInvariant(
        `group ${oracle.group}: a replica's state at index ${appliedIndex} differs from ` +
          "the state that its log produces",
      );
    }
  }

  /** Returns the state of a new state machine that has applied the log's commands up to `last`. */
  private stateOfLog({ commands }: GroupOracle, last: Index): Uint8Array {
    const machine = this.system.newEmptyMachine();
    for (let index = 1; index <= last; index += 1) {
      const entry = commands.get(index);
      if (entry !== undefined) machine.apply(entry.command, entry.context);
    }
    return this.stateOf(machine);
  }

  private stateOf(machine: Replica["machine"]): Uint8Array {
    return this.system.canonicalStateOf?.(machine) ?? machine.snapshot();
  }

  protected override recover(node: SimNode, error: unknown, restartDelayMs: number): boolean {
    if (!(error instanceof TrilogError)) return false;
    if (error.code === "disk_failed" || error.code === "disk_full") {
      this.events.add(`ended by ${error.code}`);
      this.startLater(node, restartDelayMs);
    } else if (
      node.mayHaveLostData() && (error.code === "corrupt" || error.code === "rolled_back")
    ) {
      this.events.add(error.code === "corrupt" ? "fenced" : error.code);
      this.rebuild(node, restartDelayMs);
    } else if (error.code === "diverged" && node.hasDiverged()) {
      this.events.add("divergence caught");
      this.rebuild(node, restartDelayMs);
    } else if (error.code === "diverged" && error.subcode === "no_majority_state") {
      this.events.add("divergence left to the operator");
      for (const other of this.nodes) if (other.hasDiverged()) this.rebuild(other, restartDelayMs);
      this.startLater(node, restartDelayMs);
    } else return false;
    return true;
  }

  protected override check(nodes: Iterable<SimNode>): void {
    for (const node of nodes) {
      this.groups.forEach(({ oracle }, group) => {
        const replica = node.replica(group);
        if (replica !== undefined) oracle.check(replica);
        oracle.throwIfBroken();
      });
    }
  }
}

/**
 * Returns a membership with the given voters and learners. Their names and addresses are taken from
 * `allNodes`.
 */
export function membersOf(
  allNodes: readonly Pick<SimNode, "id" | "name" | "address">[],
  voters: readonly ReplicaId[],
  learners: readonly ReplicaId[] = [],
): MembershipTarget {
  const nodes = allNodes.filter(({ id }) => voters.includes(id) || learners.includes(id));
  return {
    voters: voters.toSorted(),
    learners: learners.toSorted(),
    nodes: Object.fromEntries(nodes.map(({ id, name, address }) => [id, { name, address }])),
  };
}
