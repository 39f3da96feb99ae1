/**
 * This module limits the damage that faults do, so that an intact replica of all data always
 * remains. At any time, a Raft group may have only as many damaged replicas as it can tolerate. A
 * damaged replica counts as intact again when it has been recreated after the damage, is a voter,
 * and has applied all committed entries.
 *
 * Damage that no process detects is never repaired. It counts against the limit until the end of
 * the run.
 */

import { limits } from "../../../base/limits.ts";
import { raftGroupName } from "../../../broker/replicas/replica_manifest.ts";
import { replicaCountOf } from "../../../manager/metadata/replica_count.ts";
import type { MetadataView } from "../../../manager/metadata/state.ts";
import type { Deployment } from "./deployment.ts";
import { type Machine, METADATA_GROUP } from "./machine.ts";

interface Damage {
  readonly machine: Machine;
  readonly group: string;
  /**
   * The number of times that the replica had started with an empty log before the damage.
   * `replicaId` is the identity that the replica's machine had at the time of the damage.
   */
  readonly incarnations: number;
  readonly replicaId: string | null;
}

export class DamageBudget {
  private damage: Damage[] = [];
  /** The request may arrive at any later time, so only one failure is tolerated from then on. */
  private isLoweringRequested = false;

  constructor(private readonly deployment: Deployment) {}

  /**
   * Records damage to the given groups of a machine, or to all its groups if `groups` is null.
   * Returns false, and records nothing, if the damage is not allowed.
   */
  mayDamage(machine: Machine, groups: readonly string[] | null): boolean {
    this.damage = this.damage.filter((one) => !this.isRepaired(one));
    const { metadata } = this.deployment;
    // Without a running manager, the replicas that were assigned to a machine are unknown.
    if (metadata === null) return false;
    if (groups === null && hasUnregisteredPeer(machine, this.deployment, metadata)) return false;
    const affectedGroups = groups ?? allGroups(machine, metadata);
    const isTolerable = affectedGroups.every((group) =>
      this.otherDamagedCount(machine, group) + this.lostMemberCount(group) <
        this.toleratedFailures(group)
    );
    if (!isTolerable) return false;
    for (const group of affectedGroups) this.recordDamage(machine, group);
    if (groups === null) machine.damaged.add("*");
    return true;
  }

  /** Like {@link mayDamage}, for the whole disks of several machines that are lost at once. */
  mayLoseDisks(machines: readonly Machine[]): boolean {
    const { deployment, deployment: { metadata } } = this;
    if (metadata === null || this.damagedMachineCount() > 0) return false;
    const isTolerable = machines.every((machine) =>
      !hasUnregisteredPeer(machine, deployment, metadata) &&
      allGroups(machine, metadata).every((group) =>
        machines.length + this.lostMemberCount(group) <= this.toleratedFailures(group)
      )
    );
    if (!isTolerable) return false;
    for (const machine of machines) {
      for (const group of allGroups(machine, metadata)) this.recordDamage(machine, group);
      machine.damaged.add("*");
    }
    return true;
  }

  /** Records a request for three replicas. Returns false if three could not tolerate the damage. */
  permitLowering(): boolean {
    if (this.damagedMachineCount() > 1) return false;
    return this.isLoweringRequested = true;
  }

  private damagedMachineCount(): number {
    this.damage = this.damage.filter((one) => !this.isRepaired(one));
    return new Set(this.damage.map(({ machine }) => machine)).size;
  }

  /** Records that a machine's replica of a group is damaged, regardless of the limit. */
  recordDamage(machine: Machine, group: string): void {
    const incarnations = machine.incarnations.get(group) ?? 0;
    this.damage.push({ machine, group, incarnations, replicaId: machine.lastIdIn(group) });
    machine.damaged.add(group);
    this.deployment.damagedGroups.add(group);
  }

  /** Returns whether any replica of a group may be damaged. */
  isDamaged(group: string): boolean {
    this.damage = this.damage.filter((one) => !this.isRepaired(one));
    return this.damage.some((one) => one.group === group);
  }

  /** Returns the number of other machines that have a damaged replica of a group. */
  private otherDamagedCount(machine: Machine, group: string): number {
    const machines = this.damage.filter((one) => one.group === group).map(({ machine }) => machine);
    return new Set(machines.filter((other) => other !== machine)).size;
  }

  /**
   * Returns the number of members of a partition whose disks no longer exist. Such a member arises
   * if a broker gets a new disk, and the managers choose the broker's old identity as an initial
   * voter before the new identity is registered.
   */
  private lostMemberCount(group: string): number {
    const { machines } = this.deployment;
    const existingIds = new Set(machines.map(({ lastReplicaId }) => lastReplicaId));
    return this.recordedMembers(group)?.filter((id) => !existingIds.has(id)).length ?? 0;
  }

  private toleratedFailures(group: string): number {
    return Math.floor((this.voters(group) - 1) / 2);
  }

  /**
   * Returns the number of replicas of a group that are certain to be voters. Right after an unclean
   * recovery, that is one.
   */
  private voters(group: string): number {
    const { options } = this.deployment;
    const leaderRaft = this.deployment.leader(group)?.replica.raft;
    // While a cluster grows from one server to three, only the first server is certain to be a
    // voter.
    if (
      options.growth !== null &&
      (leaderRaft === undefined || leaderRaft.membership.outgoing.length > 0)
    ) {
      return 1;
    }
    if (group === METADATA_GROUP && options.growth === null) return options.managers;
    const { metadata } = this.deployment;
    const max = this.isLoweringRequested ? limits.partitionReplicas : replicaCountOf(metadata!);
    if (group === METADATA_GROUP) return Math.min(max, leaderRaft!.membership.voters.length);
    const counts = [this.recordedMembers(group)?.length, leaderRaft?.membership.voters.length];
    return Math.min(max, ...counts.filter((count) => count !== undefined));
  }

  /**
   * Returns the voters of a partition as recorded by the managers, or its initial voters if none
   * are recorded yet.
   */
  private recordedMembers(group: string): readonly string[] | undefined {
    const assignment = this.deployment.metadata?.partitionOf(
      group.slice(0, group.lastIndexOf("@")),
    );
    if (assignment === undefined) return undefined;
    const { voters, initialMembers } = assignment.topic.partitions[assignment.partition];
    return voters.length > 0 ? voters : initialMembers;
  }

  private isRepaired({ machine, group, incarnations, replicaId }: Damage): boolean {
    if (group === METADATA_GROUP && machine.lifecycle === "gone") return true;
    const leader = this.deployment.leader(group)?.replica;
    const id = machine.serverOf(group)?.directory.replicaId ?? null;
    if (leader === undefined || id === null) return false;
    const { voters, outgoing } = leader.raft.membership;
    if (outgoing.length > 0) return false;
    const replica = machine.replica(group);
    const isNew = id !== replicaId || (machine.incarnations.get(group) ?? 0) > incarnations;
    if (!isNew || replica === undefined || !voters.includes(id)) return false;
    return replica.appliedIndex >= leader.raft.commitIndex;
  }
}

function allGroups(machine: Machine, metadata: MetadataView): string[] {
  return [...new Set([...machine.incarnations.keys(), ...assignedGroups(machine, metadata)])];
}

/**
 * Returns the groups to which a broker is assigned, whether or not it has created its replicas yet.
 */
function assignedGroups({ lastReplicaId }: Machine, metadata: MetadataView): string[] {
  if (lastReplicaId === null) return [];
  return metadata.sortedTopics().flatMap(({ partitions }) => partitions)
    .filter(({ voters, initialMembers, replicas }) =>
      [...voters, ...initialMembers, ...replicas].includes(lastReplicaId)
    ).map(raftGroupName);
}

/**
 * Returns whether another broker has a new disk that is not yet registered, in which case the
 * managers may assign replicas to that broker's old identity.
 */
function hasUnregisteredPeer(
  machine: Machine,
  { machines }: Deployment,
  metadata: MetadataView,
): boolean {
  return machines.some(({ name, lastReplicaId }) => {
    const registered = metadata.brokers.get(name);
    return name !== machine.name && registered !== undefined &&
      registered.replicaId !== lastReplicaId;
  });
}
