/**
 * This module rebuilds a replica whose log is corrupt, without changing its broker's identity.
 *
 * Such a replica may have forgotten its term, its vote, or entries that it acknowledged, so it must
 * never continue as the same member. Giving the broker a new identity would be safe, but it would
 * remove all of the broker's healthy replicas from their groups at once. If a second broker also
 * had a corrupt log, some of those groups would lose their majority.
 *
 * Instead, only the affected group removes the old replica. The broker asks the group's leader to
 * "release" the replica, which means to remove it from the membership. Once that change is
 * committed, the group no longer depends on the old replica. The index and term of that change
 * become the "rejoin fence", the point in the log after which the broker may participate again (see
 * `lib/consensus/multiraft/repair/rejoin_fence.ts`). The broker rejoins with an empty log, and is a
 * learner until it has caught up.
 *
 * A crash at any point is safe. The new directory is complete before it replaces the old one in the
 * identity file, and the next start removes or sets aside the directory that is not listed (see
 * `replica_manifest.ts`). If the leader's response is lost, the broker repeats its request, which
 * is idempotent.
 */

import * as t from "../../base/encoding/codec.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { callMethod, type Calls } from "../../protocol/calls.ts";
import type { AssignedReplica } from "../../protocol/mod.ts";
import { method, partitionFields } from "../../protocol/method.ts";
import type { RemoteIdentity } from "../../consensus/net/handshake/handshake.ts";
import type { LogId, NodeInfo, RaftStatus, ReplicaId } from "../../consensus/raft/types.ts";
import { stableMembershipOf } from "../links/leader_view.ts";
import type { HostedReplica } from "../served_partition.ts";
import type { Hosting } from "../replicas/hosting.ts";
import type { LatestAssignments } from "../replicas/latest_assignments.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";
import type { Marks } from "../../base/marks.ts";
import { fencedBy } from "../../base/requests/effects.ts";

/** The parts of a broker that are needed to create, rebuild or recover a replica. */
export interface BrokerContext {
  /** This broker's replica id. */
  readonly self: ReplicaId;
  /** Returns this broker's name and address for a Raft membership. */
  readonly node: () => NodeInfo;
  readonly hosting: Hosting;
  readonly assignments: LatestAssignments;
  /** The RPC client for requests to other brokers. */
  readonly caller: Calls;
  readonly clock: Clock;
  readonly marks?: Marks | undefined;
}

/**
 * With this method a broker asks a partition's leader to remove the broker's own replica. The
 * response is the rejoin fence.
 */
export const releaseMethod = method(
  "broker.release",
  fencedBy("the identity of the replica"),
  t.record(partitionFields),
  t.record<LogId>({ index: t.whole, term: t.whole }),
);

/** The timeout of the membership change. The broker repeats its request after a timeout. */
const RELEASE_MS = 5_000;

/** Handles a release request. A broker may release only its own replica. */
export function releaseFor(
  partition: ServedReplica,
  { role, replicaId }: RemoteIdentity,
  clock: Clock,
): Promise<LogId> {
  const { replica, label } = partition;
  if (role !== "peer" || replicaId === null) {
    const reason = "only the broker that hosts the replica may request its release";
    throw new TrilogError("unauthorized", `Cannot release a replica of ${label}: ${reason}`);
  }
  // The requesting broker has no working replica. If this replica still regards that broker as the
  // leader, it can start an election without waiting for a timeout.
  if (replica.raft.leader === replicaId) {
    replica.step({ kind: "peer_unreachable", peer: replicaId });
  }
  return release(partition, replicaId, clock);
}

/** Runs on the leader. It removes `requester` from the membership and returns the rejoin fence. */
async function release(
  partition: ServedReplica,
  requester: ReplicaId,
  clock: Clock,
): Promise<LogId> {
  partition.requireLeader("change the members of");
  const { replica } = partition;
  await replica.readBarrier();
  const endMs = clock.monotonicMs() + RELEASE_MS;
  if (partition.changingMembers) throw changeInProgress(partition);
  partition.changingMembers = true;
  try {
    let status = replica.status();
    if (!hasStableMembership(status)) throw changeInProgress(partition);
    if (status.membership.nodes[requester] !== undefined) {
      await replica.changeMembers(membershipWithout(partition, status, requester));
    }
    for (;;) {
      partition.requireLeader("change the members of");
      status = replica.status();
      if (hasStableMembership(status) && status.membership.nodes[requester] === undefined) break;
      if (clock.monotonicMs() > endMs) throw changeInProgress(partition);
      await sleep(clock, 10);
    }
    return { index: stableMembershipOf(status)!.index, term: status.term };
  } finally {
    partition.changingMembers = false;
  }
}

function hasStableMembership(status: RaftStatus): boolean {
  return status.readReady && stableMembershipOf(status) !== null;
}

function membershipWithout(
  partition: ServedReplica,
  { membership }: RaftStatus,
  requester: ReplicaId,
) {
  const voters = membership.voters.filter((id) => id !== requester);
  const learners = membership.learners.filter((id) => id !== requester);
  if (voters.length === 0) {
    throw new TrilogError(
      "unavailable",
      `Cannot release a replica of ${partition.label}: that replica is the partition's ` +
        "only voter",
    );
  }
  const { [requester]: _, ...nodes } = membership.nodes;
  return { voters, learners, nodes };
}

function changeInProgress({ label }: ServedReplica): TrilogError {
  return new TrilogError(
    "membership_change_in_progress",
    `Cannot release a replica of ${label} yet: a membership change is in progress`,
  );
}

/**
 * Runs on the broker with the quarantined replica. It asks the leader for a release, and then
 * creates an empty replica.
 */
export async function rebuild(
  context: BrokerContext,
  hosted: HostedReplica,
  assigned: AssignedReplica,
): Promise<void> {
  const { hosting, assignments } = context;
  // The version is read before the request, so that a deletion which the managers order during the
  // request also applies to the new replica.
  const { version: assignedVersion } = assignments;
  // The fence is cached. Otherwise every retry on a full disk would cause another membership
  // change.
  const rejoinFence = hosted.grantedFence ??= await requestRelease(context, assigned);
  if (hosting.get(assigned.raftGroupId) !== hosted) return;
  await hosting.replaceQuarantined(hosted, {
    ...assigned,
    bootstrap: null,
    assignedVersion,
    rejoinFence,
  });
}

/**
 * Sends the release request to the other replicas in turn. If one of them names the leader, the
 * leader is tried next.
 */
async function requestRelease(
  { self, caller, assignments }: BrokerContext,
  { raftGroupId, epoch, replicas }: AssignedReplica,
): Promise<LogId> {
  const addresses = replicas.filter((id) => id !== self).map((id) => assignments.addressOf(id))
    .filter((address) => address !== undefined);
  let refusal: TrilogError = new TrilogError(
    "unavailable",
    `Cannot rebuild a replica of ${raftGroupId}: this broker has no address of any other ` +
      "replica",
  );
  for (
    let attemptsLeft = addresses.length + 1;
    attemptsLeft > 0 && addresses.length > 0;
    attemptsLeft -= 1
  ) {
    const address = addresses.shift()!;
    try {
      return await callMethod(caller, address, releaseMethod, { raftGroupId, epoch }, RELEASE_MS);
    } catch (thrown) {
      refusal = toTrilogError(thrown);
      if (refusal.leader !== undefined) addresses.unshift(refusal.leader);
    }
  }
  throw refusal;
}
