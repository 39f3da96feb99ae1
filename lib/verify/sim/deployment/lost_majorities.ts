/**
 * This module injects faults in which a partition loses two replicas at once and can no longer
 * elect a leader, either with a stable membership or while it is being moved to other brokers. The
 * operator then performs an unclean recovery from the remaining replicas.
 */

import { limits } from "../../../base/limits.ts";
import type { Membership, ReplicaId } from "../../../consensus/raft/types.ts";
import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import type { Deployment } from "./deployment.ts";
import type { DeploymentFault, MovePhase } from "./faults.ts";
import type { DamageBudget } from "./damage_budget.ts";
import type { Machine } from "./machine.ts";
import type { Operator } from "./operator.ts";
import type { PartitionGroup } from "./options.ts";

type RecoverFault = DeploymentFault<"recover">;
type LostMove = DeploymentFault<"lost_move">;

/** A partition whose three replicas are intact. */
interface IntactPartition extends PartitionGroup {
  readonly machines: readonly Machine[];
}

/** The time for which the surviving replica is isolated before the other replicas are lost. */
const ISOLATION_MS = 400;
/**
 * The interval at which a move is polled. It is shorter than any phase of a move. Polling ends
 * after `MAX_MOVE_MS`.
 */
const POLL_INTERVAL_MS = 0.5;
const MAX_MOVE_MS = 5_000;

export class LostMajorities {
  constructor(
    private readonly deployment: Deployment,
    private readonly damageBudget: DamageBudget,
    private readonly operator: Operator,
    /** Runs a callback after a delay, unless the faults have healed by then. */
    private readonly afterUnlessHealed: (afterMs: number, callback: () => void) => void,
  ) {}

  /**
   * Destroys two of three intact replicas. In half of the cases, the survivor is first isolated
   * from the other brokers, so that it lacks some acknowledged messages.
   */
  loseWhileStable(fault: RecoverFault, isolationMs: number = ISOLATION_MS): boolean {
    const intact = this.intactPartition(fault);
    if (intact === null) return false;
    if (fault.survivor % 2 === 0) return this.loseAllBut(intact, fault);
    const { name } = intact.machines[fault.survivor % intact.machines.length];
    const others = intact.machines.map((machine) => machine.name).filter((other) => other !== name);
    const reconnect = this.deployment.links.isolate(name, others);
    this.afterUnlessHealed(isolationMs, () => {
      reconnect();
      const current = this.intactPartition(fault);
      if (current !== null) this.loseAllBut(current, fault);
    });
    return true;
  }

  /** Starts moving a partition. `onLost` is called when two replicas are lost during the move. */
  loseDuringMove(fault: LostMove, onLost: () => void): void {
    const { deployment, operator } = this;
    const intact = this.intactPartition(fault);
    if (intact === null) return;
    const { topic, partition, machines } = intact;
    const newBrokers = deployment.brokers
      .filter((broker) =>
        broker.running && broker.lifecycle === "member" && !machines.includes(broker)
      )
      .slice(0, fault.newcomers);
    if (newBrokers.length === 0) return;
    const targets = [...newBrokers, ...machines].slice(0, limits.partitionReplicas);
    operator.move(topic, partition, targets.map(({ name }) => name));
    const endMs = deployment.scheduler.nowMs + MAX_MOVE_MS;
    const poll = () => {
      const membership = deployment.leader(intact.group)?.replica.raft.membership;
      if (membership !== undefined && isInPhase(fault.phase, membership, targets)) {
        this.afterUnlessHealed(fault.afterMs, () => {
          if (this.loseTwoOf(membership, intact, fault)) onLost();
        });
      } else if (deployment.scheduler.nowMs < endMs) this.afterUnlessHealed(POLL_INTERVAL_MS, poll);
    };
    poll();
  }

  /**
   * Destroys two of the three voters of the old or the new voter set. No leader can then be
   * elected, regardless of the other replicas' logs.
   */
  private loseTwoOf(
    { voters, outgoing }: Membership,
    intact: IntactPartition,
    { lost, forMs }: LostMove,
  ): boolean {
    const { group } = intact;
    const voterSets = [voters, outgoing].filter((voterSet) =>
      voterSet.length === limits.partitionReplicas
    );
    if (voterSets.length === 0 || this.damageBudget.isDamaged(group)) return false;
    const voterSet = voterSets[lost % voterSets.length];
    const survivor = voterSet[Math.floor(lost / voterSets.length) % voterSet.length];
    const machines = voterSet.filter((id) => id !== survivor).map((id) => this.hostOf(id, group));
    if (!machines.every((machine) => machine !== undefined)) return false;
    this.lose(machines, intact, forMs);
    return true;
  }

  private loseAllBut(intact: IntactPartition, { survivor, forMs }: RecoverFault): boolean {
    this.lose(intact.machines.toSpliced(survivor % intact.machines.length, 1), intact, forMs);
    return true;
  }

  /** Destroys the replicas on the given machines. The operator starts the recovery immediately. */
  private lose(machines: readonly Machine[], partition: PartitionGroup, forMs: number): void {
    const { group } = partition;
    const { damageBudget, deployment } = this;
    for (const machine of machines) {
      const directory = machine.storedGroups().find(({ identity }) => identity?.group === group)
        ?.directory;
      machine.stop("kill");
      if (directory !== undefined) machine.disk.removeDurably(directory);
      damageBudget.recordDamage(machine, group);
      deployment.startLater(machine, forMs);
    }
    this.operator.recover(partition);
  }

  private hostOf(id: ReplicaId, group: string): Machine | undefined {
    return this.deployment.brokers.find(({ replicaId, host }) =>
      replicaId === id && host?.replica(group) !== undefined
    );
  }

  /**
   * Returns the selected partition, or null unless it has exactly three intact replicas and a
   * stable membership.
   */
  private intactPartition(fault: RecoverFault | LostMove): IntactPartition | null {
    const { deployment, damageBudget } = this;
    const topics = deployment.metadata?.sortedTopics() ?? [];
    if (topics.length === 0) return null;
    const topic = topics[fault.topic % topics.length];
    const partition = fault.partition % topic.partitions.length;
    const group = raftGroupName(topic.partitions[partition]);
    const leader = deployment.leader(group)?.replica;
    if (leader === undefined) return null;
    const { membership: { voters, outgoing }, membershipIndex, commit } = leader.status();
    // The managers decide from the reported membership whether a partition may be recovered.
    const reported = [...topic.partitions[partition].voters].sort().join();
    if (membershipIndex > commit || [...voters].sort().join() !== reported) return null;
    const machines = deployment.brokers.filter(({ replicaId, host }) =>
      replicaId !== null && voters.includes(replicaId) && host?.replica(group) !== undefined
    );
    if (machines.length !== limits.partitionReplicas || outgoing.length > 0) return null;
    return damageBudget.isDamaged(group) ? null : { topic: topic.name, partition, group, machines };
  }
}

/** Returns whether a move to `targets` has reached a phase. */
function isInPhase(phase: MovePhase, membership: Membership, targets: readonly Machine[]): boolean {
  const { voters, outgoing, learners } = membership;
  if (phase === "joint") return outgoing.length > 0;
  if (phase === "learning") return learners.length > 0;
  const targetIds = targets.map(({ replicaId }) => replicaId).sort().join();
  return outgoing.length === 0 && [...voters].sort().join() === targetIds;
}
