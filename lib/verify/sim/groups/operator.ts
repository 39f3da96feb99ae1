/**
 * This module plays the role of an operator or a manager for a simulated cluster. It transfers
 * leadership and changes the members of groups. When a node has lost its disk, the operator adds
 * the node to its groups again under its new identity. Names must be unique among members, so the
 * same change removes the old identity. In some groups the new identity becomes a voter
 * immediately, and in others it is a learner until it has caught up.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import type { MembershipTarget, ReplicaId } from "../../../consensus/raft/types.ts";
import { stableMembershipOf } from "../../../broker/links/leader_view.ts";
import { raiseGroupLevel } from "../../../consensus/multiraft/raise_level.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { type Cluster, membersOf } from "./cluster.ts";
import type { SimNode } from "./node.ts";

/** The interval at which the operator checks the cluster. */
const ROUND_MS = 200;
/** A learner is promoted when it lags by at most this many entries. */
const MAX_LEARNER_LAG = 50;

export class Operator {
  /** For each group, the numbers of the nodes that should be its voters. */
  private readonly targetVoters: number[][];
  /** The groups that should be raised to the highest feature level. */
  private readonly groupsToRaise = new Set<number>();

  constructor(private readonly cluster: Cluster) {
    const all = cluster.nodes.map(({ number }) => number);
    this.targetVoters = cluster.groups.map(() => all);
  }

  start(): void {
    this.cluster.scheduler.after(ROUND_MS, "operator", () => {
      this.cluster.groups.forEach((_, group) => this.reconcile(group));
      this.start();
    });
  }

  /** Sets the nodes that should be the voters of a group. */
  setVoters(group: number, voters: readonly number[]): void {
    this.targetVoters[group] = [...voters];
  }

  /** Requests the highest feature level for a group. */
  raise(group: number): void {
    this.groupsToRaise.add(group);
  }

  transfer(group: number, to: number): void {
    this.cluster.leader(group)?.transferLeadership(this.cluster.nodes[to].id);
  }

  /** Whether every group has reached its target membership and feature level. */
  get hasReachedTargets(): boolean {
    return this.cluster.groups.every((_, group) => {
      if (this.nodesWithQuarantinedReplica(group).length > 0) return false;
      const leader = this.cluster.leader(group);
      return leader !== null && this.nextMembership(leader, group) === null &&
        !this.needsRaise(leader, group);
    });
  }

  private reconcile(group: number): void {
    const leader = this.cluster.leader(group);
    if (leader === null || this.rebuildQuarantined(leader, group)) return;
    const next = this.nextMembership(leader, group);
    if (next !== null) leader.changeMembers(next).catch(ignoreBecause("the next round repeats it"));
    else if (this.needsRaise(leader, group)) {
      raiseGroupLevel(leader, HIGHEST_LEVEL).catch(ignoreBecause("the next round repeats it"));
    }
  }

  private needsRaise(leader: Replica, group: number): boolean {
    return this.groupsToRaise.has(group) && leader.level < HIGHEST_LEVEL;
  }

  /** Returns the nodes whose replica of a group is quarantined. */
  private nodesWithQuarantinedReplica(group: number): SimNode[] {
    const { name } = this.cluster.groups[group];
    return this.cluster.nodes.filter(({ hostedGroups }) => hostedGroups.quarantined.has(name));
  }

  /**
   * Removes a quarantined replica from its group and then recreates the replica, as
   * `lib/broker/recovery/rebuilding.ts` does. Returns whether such a rebuild is in progress.
   */
  private rebuildQuarantined(leader: Replica, group: number): boolean {
    const [node] = this.nodesWithQuarantinedReplica(group).filter(({ running, process }) =>
      running && !process.paused
    );
    if (node === undefined) return false;
    const status = leader.status();
    const settled = stableMembershipOf(status);
    if (!status.readReady || settled === null) return true;
    const { membership, term } = status;
    if (membership.nodes[node.id] === undefined) {
      node.recreateReplica(group, { index: settled.index, term });
      return true;
    }
    const members = Object.entries(membership.nodes).map(([id, info]) => ({ id, ...info }));
    const without = (ids: readonly ReplicaId[]) => ids.filter((id) => id !== node.id);
    const next = membersOf(members, without(membership.voters), without(membership.learners));
    leader.changeMembers(next).catch(ignoreBecause("the next round repeats it"));
    return true;
  }

  /** Returns the next membership on the way to the target, or null if no change is needed now. */
  private nextMembership(leader: Replica, group: number): MembershipTarget | null {
    const { membership, progress, last } = leader.status();
    if (membership.outgoing.length > 0) return null;
    const lost = this.nodesWithQuarantinedReplica(group);
    const targets = this.targetVoters[group].map((number) => this.cluster.nodes[number])
      .filter((node) => !lost.includes(node));
    const ids = targets.map(({ id }) => id);
    const isVoter = (id: ReplicaId) => membership.voters.includes(id);
    const missing = ids.filter((id) => !isVoter(id));
    const superfluous = membership.voters.filter((id) => !ids.includes(id));
    if (missing.length === 0 && superfluous.length === 0) {
      return membership.learners.length === 0 ? null : membersOf(targets, ids);
    }
    const laggingIds = missing.filter((id) => {
      const match = progress.find((one) => one.id === id)?.match ?? 0;
      return !membership.learners.includes(id) || last.index - match > MAX_LEARNER_LAG;
    });
    if (laggingIds.length === 0 || group % 2 === 0) return membersOf(targets, ids);
    if (laggingIds.every((id) => membership.learners.includes(id))) return null;
    const newNames = targets.filter(({ id }) => !isVoter(id)).map(({ name }) => name);
    const members = Object.entries(membership.nodes).map(([id, node]) => ({ id, ...node }));
    const remainingVoters = members.filter(({ id, name }) =>
      isVoter(id) && !newNames.includes(name)
    );
    return membersOf(
      [...remainingVoters, ...targets],
      remainingVoters.map(({ id }) => id),
      missing,
    );
  }
}
