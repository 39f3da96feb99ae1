/**
 * How a replica whose log has rotted gets a new life under its broker's identity.
 *
 * It may have forgotten its term, a vote, or entries that it acknowledged, so it must never go on
 * as what it was. A new identity for the broker would be safe, but would take all its other, sound
 * replicas out of their groups at once; with rot on a second broker some of them would lose their
 * majority. Only this one group has to forget the old life: the broker asks the group's leader,
 * which removes the replica from the membership. When that is committed, the group does not need
 * the old life any more, and the position of that entry is the rejoin fence
 * (`lib/consensus/multiraft/rejoin_fence.ts`) above which the identity may take part again: blank,
 * as a learner, until it has everything.
 *
 * Crash windows: the new directory is complete before the identity file names it instead of the old
 * one; a start sets aside or removes the one that is not named (hosting_notes.ts). An answer that got lost
 * is asked for again: removing is idempotent.
 */

import * as t from "../../base/codec.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { askMethod, type Calls } from "../protocol/calls.ts";
import type { AssignedReplica } from "../protocol/mod.ts";
import { method, partitionFields } from "../protocol/method.ts";
import type { RemoteIdentity } from "../../consensus/net/handshake.ts";
import type { LogId, NodeInfo, RaftStatus, ReplicaId } from "../../consensus/raft/types.ts";
import { settledOf } from "./leading.ts";
import type { Hosted, ServedPartition } from "./served_partition.ts";
import type { Hosting } from "./hosting.ts";
import type { LatestAssignments } from "./latest_assignments.ts";

/** What a broker has for the work that gives a replica a new beginning. */
export interface BrokerContext {
  /** This broker's replica id. */
  readonly self: ReplicaId;
  /** This broker as a member of a group. */
  readonly node: () => NodeInfo;
  readonly hosting: Hosting;
  readonly assignments: LatestAssignments;
  /** Calls to other brokers. */
  readonly caller: Calls;
  readonly clock: Clock;
}

/** A broker asks a partition's leader to remove the broker's own replica; answers the rejoin fence. */
export const releaseMethod = method(
  "broker.release",
  t.record(partitionFields),
  t.record<LogId>({ index: t.whole, term: t.whole }),
);

/** Time for a membership change; the question is repeated anyway. */
const RELEASE_MS = 5_000;

/** Only a broker itself may have its former replica removed. */
export function releaseFor(
  partition: ServedPartition,
  { role, replicaId }: RemoteIdentity,
  clock: Clock,
): Promise<LogId> {
  const { replica, label } = partition;
  if (role !== "peer" || replicaId === null) {
    const state = "only a broker may ask for its own";
    throw new TrilogError("unauthorized", `Cannot release a replica of ${label}: ${state}`);
  }
  // The asker has no replica that could lead: the others need not wait until it is silent.
  if (replica.raft.leader === replicaId) {
    replica.step({ kind: "peer_unreachable", peer: replicaId });
  }
  return release(partition, replicaId, clock);
}

/** The leader's side: removes `asker` from the group and says from where on it may return. */
async function release(
  partition: ServedPartition,
  asker: ReplicaId,
  clock: Clock,
): Promise<LogId> {
  partition.requireLeader("change the members of");
  const { replica } = partition;
  await replica.readBarrier();
  const endMs = clock.monotonicMs() + RELEASE_MS;
  if (partition.changingMembers) throw busy(partition);
  partition.changingMembers = true;
  try {
    let status = replica.status();
    if (!isSettled(status)) throw busy(partition);
    if (status.membership.nodes[asker] !== undefined) {
      await replica.changeMembers(without(partition, status, asker));
    }
    for (;;) {
      partition.requireLeader("change the members of");
      status = replica.status();
      if (isSettled(status) && status.membership.nodes[asker] === undefined) break;
      if (clock.monotonicMs() > endMs) throw busy(partition);
      await sleep(clock, 10);
    }
    return { index: settledOf(status)!.index, term: status.term };
  } finally {
    partition.changingMembers = false;
  }
}

function isSettled(status: RaftStatus): boolean {
  return status.readReady && settledOf(status) !== null;
}

function without(partition: ServedPartition, { membership }: RaftStatus, asker: ReplicaId) {
  const voters = membership.voters.filter((id) => id !== asker);
  const learners = membership.learners.filter((id) => id !== asker);
  if (voters.length === 0) {
    throw new TrilogError(
      "unavailable",
      `Cannot release a replica of ${partition.label}: it is the only one`,
    );
  }
  const { [asker]: _, ...nodes } = membership.nodes;
  return { voters, learners, nodes };
}

function busy({ label }: ServedPartition): TrilogError {
  return new TrilogError(
    "membership_change_in_progress",
    `Cannot release a replica of ${label} yet: its members are changing`,
  );
}

/** The side of the broker whose replica is quarantined: asks the group, and begins again. */
export async function rebuild(
  context: BrokerContext,
  hosted: Hosted,
  assigned: AssignedReplica,
): Promise<void> {
  const { hosting, assignments } = context;
  // A tombstone that comes while the leader is asked is about the new replica, too.
  const { version: assignedVersion } = assignments;
  // Asked again while the disk has no room, the group would change its members again and again.
  const rejoinFence = hosted.letGoAt ??= await askLeader(context, assigned);
  if (hosting.get(assigned.groupId) !== hosted) return;
  await hosting.beginAgain(hosted, { ...assigned, bootstrap: null, assignedVersion, rejoinFence });
}

/** Asks one after the other, the one that was named as the leader next. */
async function askLeader(
  { self, caller, assignments }: BrokerContext,
  { groupId, epoch, replicas }: AssignedReplica,
): Promise<LogId> {
  const addresses = replicas.filter((id) => id !== self).map((id) => assignments.addressOf(id))
    .filter((address) => address !== undefined);
  let refusal: TrilogError = new TrilogError(
    "unavailable",
    `Cannot rebuild a replica of ${groupId}: no other broker is known`,
  );
  for (let left = addresses.length + 1; left > 0 && addresses.length > 0; left -= 1) {
    const address = addresses.shift()!;
    try {
      return await askMethod(caller, address, releaseMethod, { groupId, epoch }, RELEASE_MS);
    } catch (thrown) {
      refusal = toTrilogError(thrown);
      if (refusal.leader !== undefined) addresses.unshift(refusal.leader);
    }
  }
  throw refusal;
}
