/**
 * Partitions that lose two replicas at once, and with them every hope of a leader: at rest, or in the
 * middle of a move. The operator recovers them from what is left.
 */

import { limits } from "../../../base/limits.ts";
import type { Membership, ReplicaId } from "../../../consensus/raft/types.ts";
import { raftGroup } from "../../../queue/broker/hosting_notes.ts";
import type { Deployment } from "./deployment.ts";
import type { DeploymentFault, MovePhase } from "./faults.ts";
import type { GoodCopies } from "./good_copies.ts";
import type { Machine } from "./machine.ts";
import type { Operator } from "./operator.ts";
import type { PartitionGroup } from "./options.ts";

type RecoverFault = DeploymentFault<"recover">;
type LostMove = DeploymentFault<"lost_move">;

/** A partition whose three replicas are sound. */
interface SoundPartition extends PartitionGroup {
  readonly machines: readonly Machine[];
}

/** How long a survivor lags before the others are lost. */
const BEHIND_MS = 400;
/** How often a move is looked at, shorter than any of its phases, and for how long. */
const LOOK_MS = 0.5;
const LONGEST_MOVE_MS = 5_000;

export class LostMajorities {
  constructor(
    private readonly deployment: Deployment,
    private readonly copies: GoodCopies,
    private readonly operator: Operator,
    /** Calls back after a while, unless everything was healed before. */
    private readonly later: (afterMs: number, act: () => void) => void,
  ) {}

  /**
   * Two sound replicas of three are lost. Every second survivor is cut off from the other brokers
   * before: messages are acknowledged meanwhile that it lacks.
   */
  atRest(fault: RecoverFault): boolean {
    const found = this.soundPartition(fault);
    if (found === null) return false;
    if (fault.survivor % 2 === 0) return this.loseAllBut(found, fault);
    const { name } = found.machines[fault.survivor % found.machines.length];
    const others = found.machines.map((machine) => machine.name).filter((other) => other !== name);
    const mend = this.deployment.links.isolate(name, others);
    this.later(BEHIND_MS, () => {
      mend();
      const still = this.soundPartition(fault);
      if (still !== null) this.loseAllBut(still, fault);
    });
    return true;
  }

  /** A partition begins to move; `struck` is called when two replicas are lost on its way. */
  onItsWay(fault: LostMove, struck: () => void): void {
    const { deployment, operator } = this;
    const found = this.soundPartition(fault);
    if (found === null) return;
    const { topic, partition, machines } = found;
    const newcomers = deployment.brokers
      .filter((broker) => broker.running && broker.part === "member" && !machines.includes(broker))
      .slice(0, fault.newcomers);
    if (newcomers.length === 0) return;
    const places = [...newcomers, ...machines].slice(0, limits.partitionReplicas);
    operator.move(topic, partition, places.map(({ name }) => name));
    const endMs = deployment.scheduler.nowMs + LONGEST_MOVE_MS;
    const look = () => {
      const membership = deployment.leader(found.group)?.replica.raft.membership;
      if (membership !== undefined && isIn(fault.phase, membership, places)) {
        this.later(fault.afterMs, () => {
          if (this.loseTwoOf(membership, found, fault)) struck();
        });
      } else if (deployment.scheduler.nowMs < endMs) this.later(LOOK_MS, look);
    };
    look();
  }

  /** Without these two no leader can be elected, whatever the others hold. */
  private loseTwoOf(
    { voters, outgoing }: Membership,
    found: SoundPartition,
    { lost, forMs }: LostMove,
  ): boolean {
    const { group } = found;
    const halves = [voters, outgoing].filter((half) => half.length === limits.partitionReplicas);
    if (halves.length === 0 || this.copies.isHurt(group)) return false;
    const half = halves[lost % halves.length];
    const survivor = half[Math.floor(lost / halves.length) % half.length];
    const machines = half.filter((id) => id !== survivor).map((id) => this.hostOf(id, group));
    if (!machines.every((machine) => machine !== undefined)) return false;
    this.lose(machines, found, forMs);
    return true;
  }

  private loseAllBut(found: SoundPartition, { survivor, forMs }: RecoverFault): boolean {
    this.lose(found.machines.toSpliced(survivor % found.machines.length, 1), found, forMs);
    return true;
  }

  /** The operator begins to recover the partition at once. */
  private lose(machines: readonly Machine[], partition: PartitionGroup, forMs: number): void {
    const { group } = partition;
    const { copies, deployment } = this;
    for (const machine of machines) {
      const directory = machine.storedGroups().find(({ identity }) => identity?.group === group)
        ?.directory;
      machine.stop("kill");
      if (directory !== undefined) machine.disk.lose(directory);
      copies.note(machine, group);
      deployment.startLater(machine, forMs);
    }
    this.operator.recover(partition);
  }

  private hostOf(id: ReplicaId, group: string): Machine | undefined {
    return this.deployment.brokers.find(({ replicaId, host }) =>
      replicaId === id && host?.replica(group) !== undefined
    );
  }

  /** Null where the partition has other replicas than three sound ones that are settled. */
  private soundPartition(fault: RecoverFault | LostMove): SoundPartition | null {
    const { deployment, copies } = this;
    const topics = deployment.metadata?.sortedTopics() ?? [];
    if (topics.length === 0) return null;
    const topic = topics[fault.topic % topics.length];
    const partition = fault.partition % topic.partitions.length;
    const group = raftGroup(topic.partitions[partition]);
    const leader = deployment.leader(group)?.replica;
    if (leader === undefined) return null;
    const { membership: { voters, outgoing }, membershipIndex, commit } = leader.status();
    // The managers judge by what was reported to them whether a partition may be recovered.
    const reported = [...topic.partitions[partition].voters].sort().join();
    if (membershipIndex > commit || [...voters].sort().join() !== reported) return null;
    const machines = deployment.brokers.filter(({ replicaId, host }) =>
      replicaId !== null && voters.includes(replicaId) && host?.replica(group) !== undefined
    );
    if (machines.length !== limits.partitionReplicas || outgoing.length > 0) return null;
    return copies.isHurt(group) ? null : { topic: topic.name, partition, group, machines };
  }
}

/** Whether a move to `places` has come to a phase. */
function isIn(phase: MovePhase, membership: Membership, places: readonly Machine[]): boolean {
  const { voters, outgoing, learners } = membership;
  if (phase === "joint") return outgoing.length > 0;
  if (phase === "learning") return learners.length > 0;
  const wanted = places.map(({ replicaId }) => replicaId).sort().join();
  return outgoing.length === 0 && [...voters].sort().join() === wanted;
}
