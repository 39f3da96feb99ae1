/**
 * PURE. This module computes the actions that make a broker's replicas match its assignments, which
 * are the replicas that the managers want it to host. The actions may be executed in any order,
 * interrupted at any point and computed again. Joining a cluster, losing a broker, moving a
 * partition and restarting are therefore all handled by the same code.
 *
 * A replica is deleted only if the managers have sent a "tombstone", which is an instruction to
 * delete the replica with a given Raft group id and epoch. A replica is never closed or ignored
 * merely because it is missing from the assignments, because its group may still need its vote.
 */

import { limits } from "../../base/limits.ts";
import type { AssignedReplica, Assignments } from "../../protocol/cluster/membership.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";

/** The fields of an assignment that determine the actions. */
export type DesiredReplica =
  & Pick<AssignedReplica, "raftGroupId" | "epoch" | "replicas">
  & Partial<Pick<AssignedReplica, "bootstrap" | "recovery">>;

type GroupEpoch = Assignments["tombstones"][number];

export interface DesiredState {
  readonly replicas: readonly DesiredReplica[];
  readonly tombstones: readonly GroupEpoch[];
}

/** A leader's view of its Raft group. */
export interface LeaderView {
  readonly voters: readonly string[];
  readonly outgoing: readonly string[];
  readonly learners: readonly string[];
  /** Whether this membership is committed. The next membership change must wait until it is. */
  readonly committed: boolean;
  /** The other members that are responsive and have all or nearly all entries. */
  readonly caughtUp: readonly string[];
}

/** A replica on this broker's disk. */
export interface HostedGroup extends GroupEpoch {
  readonly open: boolean;
  /** The leader's view of the group, or null if this replica is not the leader. */
  readonly leaderView: LeaderView | null;
}

export type Action =
  /**
   * Creates a replica, either with the initial membership or empty, as its assignment specifies.
   */
  | { readonly kind: "create"; readonly raftGroupId: string; readonly epoch: number }
  /** Starts a replica that is already on the disk. */
  | { readonly kind: "open"; readonly raftGroupId: string; readonly epoch: number }
  /** Continues the log of an older epoch in the assigned epoch (see `unclean_recovery.ts`). */
  | { readonly kind: "continue_in_new_epoch"; readonly raftGroupId: string; readonly epoch: number }
  /** Stops a replica of an obsolete epoch and sets its files aside. */
  | { readonly kind: "abandon"; readonly raftGroupId: string; readonly epoch: number }
  /** Stops a replica and deletes its data. */
  | { readonly kind: "delete"; readonly raftGroupId: string; readonly epoch: number }
  /** Proposes a new membership in a Raft group that this broker leads. */
  | {
    readonly kind: "change_members";
    readonly raftGroupId: string;
    readonly voters: readonly string[];
    readonly learners: readonly string[];
  }
  /** Transfers the leadership to the preferred leader. */
  | { readonly kind: "transfer_leadership"; readonly raftGroupId: string; readonly to: string };

/**
 * Returns the actions to execute now, sorted by Raft group id. The list is empty if the replicas
 * match the assignments. `self` is this broker's replica id.
 */
export function reconcile(
  self: string,
  desired: DesiredState,
  hosted: readonly HostedGroup[],
): readonly Action[] {
  const desiredByGroup = new Map(desired.replicas.map((replica) => [replica.raftGroupId, replica]));
  const hostedGroups = new Set(hosted.map((replica) => replica.raftGroupId));
  const tombstoneEpochs = new Map(
    desired.tombstones.map(({ raftGroupId, epoch }) => [raftGroupId, epoch]),
  );
  const actions: Action[] = [];
  for (const { raftGroupId, epoch, replicas, bootstrap = false } of desired.replicas) {
    // An initial member bootstraps its replica even if the partition has since been moved
    // elsewhere, because the other initial members may need its vote.
    if (hostedGroups.has(raftGroupId) || !(bootstrap || replicas.includes(self))) continue;
    actions.push({ kind: "create", raftGroupId, epoch });
  }
  for (const replica of hosted) {
    const { raftGroupId, epoch } = replica;
    const assignment = desiredByGroup.get(raftGroupId);
    const tombstoneEpoch = tombstoneEpochs.get(raftGroupId) ?? 0;
    const action = mayDelete(self, assignment, tombstoneEpoch, epoch)
      ? { kind: "delete", raftGroupId, epoch } as const
      : actionIfObsolete(assignment, tombstoneEpoch, replica) ??
        actionIfCurrent(self, assignment, replica);
    if (action !== null) actions.push(action);
  }
  return actions.sort((left, right) =>
    left.raftGroupId < right.raftGroupId ? -1 : Number(left.raftGroupId !== right.raftGroupId)
  );
}

/**
 * Returns whether a tombstone allows a replica to be deleted, given the assignment of its Raft
 * group.
 */
export function mayDelete(
  self: string,
  desired: Pick<DesiredReplica, "replicas"> | undefined,
  tombstoneEpoch: number,
  epoch: number,
): boolean {
  return !desired?.replicas.includes(self) && tombstoneEpoch === epoch;
}

/**
 * Returns the action for a replica whose epoch is obsolete, or null if its epoch is current. Such a
 * replica must stop participating, but it is not deleted, because an operator may still need its
 * data. Either an assignment or a tombstone of a later epoch makes an epoch obsolete.
 */
function actionIfObsolete(
  desired: DesiredReplica | undefined,
  tombstoneEpoch: number,
  { raftGroupId, epoch }: HostedGroup,
): Action | null {
  const desiredEpoch = desired?.epoch ?? 0;
  if (Math.max(desiredEpoch, tombstoneEpoch) <= epoch) return null;
  const continues = desiredEpoch > epoch && (desired?.recovery ?? null) !== null;
  return {
    kind: continues ? "continue_in_new_epoch" : "abandon",
    raftGroupId,
    epoch: desiredEpoch || tombstoneEpoch,
  };
}

function actionIfCurrent(
  self: string,
  desired: DesiredReplica | undefined,
  hosted: HostedGroup,
): Action | null {
  const { raftGroupId, epoch } = hosted;
  if (desired !== undefined && desired.epoch !== epoch) return null;
  if (!hosted.open) return { kind: "open", raftGroupId, epoch };
  if (desired === undefined || hosted.leaderView === null) return null;
  return changeMembers(self, raftGroupId, desired.replicas, hosted.leaderView) ??
    moveLeadership(self, raftGroupId, desired.replicas, hosted.leaderView);
}

/**
 * Returns the next step from the current membership towards the assigned one. The missing voters
 * first catch up as learners, and then one joint-consensus change replaces the voters. If a
 * partition has two replicas, one of them remains a learner permanently.
 */
function changeMembers(
  self: string,
  raftGroupId: string,
  replicas: readonly string[],
  leaderView: LeaderView,
): Action | null {
  if (!leaderView.committed || leaderView.outgoing.length > 0) return null;
  const desired = votersOf(replicas);
  const permanentLearners = replicas.filter((id) => !desired.includes(id)).sort();
  const missing = desired.filter((id) => !leaderView.voters.includes(id)).sort();
  // Fewer voters tolerate fewer failures, so those that stay must have caught up too.
  const isShrinking = desired.length === 1 || desired.length < leaderView.voters.length;
  const mustCatchUp = isShrinking ? desired.filter((id) => id !== self) : missing;
  if (mustCatchUp.every((id) => leaderView.caughtUp.includes(id))) {
    const voters = [...desired].sort();
    if (sameSet(voters, leaderView.voters) && sameSet(permanentLearners, leaderView.learners)) {
      return null;
    }
    if (missing.every((id) => leaderView.learners.includes(id))) {
      return { kind: "change_members", raftGroupId, voters, learners: permanentLearners };
    }
  }
  const learners = [
    ...missing,
    ...permanentLearners.filter((id) => !leaderView.voters.includes(id)),
  ]
    .sort();
  if (sameSet(learners, leaderView.learners)) {
    const mayReplaceSome = desired.length > limits.partitionReplicas;
    return mayReplaceSome ? replaceSilentVoters(self, raftGroupId, desired, leaderView) : null;
  }
  const voters = [...leaderView.voters].sort();
  return { kind: "change_members", raftGroupId, voters, learners };
}

/**
 * Lets the learners that have caught up replace departing voters that do not respond. With five
 * replicas, two may be lost at once, and one replacement must not wait for the other.
 */
function replaceSilentVoters(
  self: string,
  raftGroupId: string,
  desired: readonly string[],
  { voters, learners, caughtUp }: LeaderView,
): Action | null {
  const silent = voters.filter((id) =>
    id !== self && !desired.includes(id) && !caughtUp.includes(id)
  );
  const joining = learners.filter((id) => caughtUp.includes(id)).sort().slice(0, silent.length);
  if (joining.length === 0) return null;
  const leaving = silent.sort().slice(0, joining.length);
  return {
    kind: "change_members",
    raftGroupId,
    voters: [...voters.filter((id) => !leaving.includes(id)), ...joining].sort(),
    learners: learners.filter((id) => !joining.includes(id)).sort(),
  };
}

function moveLeadership(
  self: string,
  raftGroupId: string,
  replicas: readonly string[],
  leaderView: LeaderView,
): Action | null {
  const preferred = replicas[0];
  // The leadership is not transferred during a membership change, because the new leader would have
  // to determine the learners' progress again.
  const isMembershipStable = leaderView.committed && leaderView.outgoing.length === 0 &&
    leaderView.voters.length + leaderView.learners.length === replicas.length &&
    sameSet(votersOf(replicas), leaderView.voters);
  if (preferred === self || !isMembershipStable || !leaderView.caughtUp.includes(preferred)) {
    return null;
  }
  return { kind: "transfer_leadership", raftGroupId, to: preferred };
}

function sameSet(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((id) => right.includes(id));
}
