/**
 * The rule that a good copy of everything stays: of each group's replicas only so many may be
 * damaged at a time as the group can lose. A damaged replica counts as good again when it began
 * again after the damage and has, as a voter, everything that is committed.
 *
 * Damage that no process has noticed yet stays damage: its other copies are spared until the end.
 */

import { limits } from "../../../base/limits.ts";
import { raftGroup } from "../../../queue/broker/hosting_notes.ts";
import type { MetadataView } from "../../../queue/metadata/state.ts";
import type { Deployment } from "./deployment.ts";
import { type Machine, METADATA_GROUP } from "./machine.ts";

interface Damage {
  readonly machine: Machine;
  readonly group: string;
  /** Lives of the replica, and the identity of its machine, before the damage. */
  readonly lives: number;
  readonly replicaId: string | null;
}

export class GoodCopies {
  private damage: Damage[] = [];

  constructor(private readonly deployment: Deployment) {}

  /** Notes damage of some groups of a machine, or of all for null; false: it must not happen. */
  mayDamage(machine: Machine, groups: readonly string[] | null): boolean {
    this.damage = this.damage.filter((one) => !this.isRepaired(one));
    const { metadata } = this.deployment;
    // Without a manager that runs, it is not known what a machine was chosen for.
    if (metadata === null) return false;
    if (groups === null && unregistered(machine, this.deployment, metadata)) return false;
    const hurt = groups ?? [...new Set([...machine.lives.keys(), ...chosenFor(machine, metadata)])];
    const spared = hurt.every((group) =>
      this.others(machine, group) + this.lostMembers(group) < this.mayLose(group)
    );
    if (!spared) return false;
    for (const group of hurt) this.note(machine, group);
    if (groups === null) machine.damaged.add("*");
    return true;
  }

  /** A machine's replica of a group is damaged, whatever the rule says. */
  note(machine: Machine, group: string): void {
    const lives = machine.lives.get(group) ?? 0;
    this.damage.push({ machine, group, lives, replicaId: machine.lastIdIn(group) });
    machine.damaged.add(group);
    this.deployment.damagedGroups.add(group);
  }

  /** Whether any replica of a group may be damaged. */
  isHurt(group: string): boolean {
    this.damage = this.damage.filter((one) => !this.isRepaired(one));
    return this.damage.some((one) => one.group === group);
  }

  /** How many other machines have a damaged replica of a group. */
  private others(machine: Machine, group: string): number {
    const machines = this.damage.filter((one) => one.group === group).map(({ machine }) => machine);
    return new Set(machines.filter((other) => other !== machine)).size;
  }

  /**
   * Members of a partition whose disks are gone: managers may have chosen a broker as a founder
   * before its new identity was registered.
   */
  private lostMembers(group: string): number {
    const { machines } = this.deployment;
    const there = new Set(machines.map(({ lastReplicaId }) => lastReplicaId));
    return this.recordedMembers(group)?.filter((id) => !there.has(id)).length ?? 0;
  }

  private mayLose(group: string): number {
    return Math.floor((this.voters(group) - 1) / 2);
  }

  /** How many replicas of a group vote, as far as that is certain: of a recovered one, at first one. */
  private voters(group: string): number {
    const { options } = this.deployment;
    const led = this.deployment.leader(group)?.replica.raft;
    // While they grow from one to three, the first is the only one that is certain.
    if (options.growth !== null && (led === undefined || led.membership.outgoing.length > 0)) {
      return 1;
    }
    if (group === METADATA_GROUP) {
      return options.growth === null ? options.managers : led!.membership.voters.length;
    }
    const counts = [this.recordedMembers(group)?.length, led?.membership.voters.length];
    return Math.min(limits.partitionReplicas, ...counts.filter((count) => count !== undefined));
  }

  /** The voters of a partition as the managers know them, or its founders before that. */
  private recordedMembers(group: string): readonly string[] | undefined {
    const placed = this.deployment.metadata?.partitionOf(group.slice(0, group.lastIndexOf("@")));
    if (placed === undefined) return undefined;
    const { voters, founders } = placed.topic.partitions[placed.partition];
    return voters.length > 0 ? voters : founders;
  }

  private isRepaired({ machine, group, lives, replicaId }: Damage): boolean {
    if (group === METADATA_GROUP && machine.part === "gone") return true;
    const leader = this.deployment.leader(group)?.replica;
    const id = machine.serverOf(group)?.directory.replicaId ?? null;
    if (leader === undefined || id === null) return false;
    const { voters, outgoing } = leader.raft.membership;
    if (outgoing.length > 0) return false;
    const replica = machine.replica(group);
    const isNew = id !== replicaId || (machine.lives.get(group) ?? 0) > lives;
    if (!isNew || replica === undefined || !voters.includes(id)) return false;
    return replica.appliedIndex >= leader.raft.commitIndex;
  }
}

/** Groups that a broker is to be a member of, whether or not it has made its replica yet. */
function chosenFor({ lastReplicaId }: Machine, metadata: MetadataView): string[] {
  if (lastReplicaId === null) return [];
  return metadata.sortedTopics().flatMap(({ partitions }) => partitions)
    .filter(({ voters, founders, replicas }) =>
      [...voters, ...founders, ...replicas].includes(lastReplicaId)
    ).map(raftGroup);
}

/** Whether another broker has a new disk that is not registered yet: the managers may choose its old one. */
function unregistered(machine: Machine, { machines }: Deployment, metadata: MetadataView): boolean {
  return machines.some(({ name, lastReplicaId }) => {
    const known = metadata.brokers.get(name);
    return name !== machine.name && known !== undefined && known.replicaId !== lastReplicaId;
  });
}
