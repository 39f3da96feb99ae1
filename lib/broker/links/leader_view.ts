/**
 * This module summarizes a leader's view of its Raft group, which consists of the membership and
 * the members that have caught up. The broker reports this view to the managers and uses it to plan
 * membership changes.
 */

import type { RaftStatus, ReplicaId } from "../../consensus/raft/types.ts";
import type { LeaderView } from "../replicas/reconcile.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";

/**
 * The number of entries by which a member may lag and still count as caught up. A busy partition
 * appends this many within a moment.
 */
const MAX_LAG_ENTRIES = 500;
/**
 * The number of election timeouts without a response after which a member counts as unresponsive.
 */
const UNRESPONSIVE_TIMEOUTS = 3;

/** A stable membership, which is committed and is not a joint configuration. */
interface StableMembership {
  readonly index: number;
  readonly voters: readonly ReplicaId[];
}

/**
 * Returns the leader's view of its group, or null unless this replica is the leader and has
 * committed the no-op entry of its term.
 */
export function leaderViewOf(
  partition: ServedReplica,
  nowMs: number,
  electionTimeoutMs: number,
): { readonly leaderView: LeaderView; readonly status: RaftStatus } | null {
  const { replica } = partition;
  if (!replica.isLeader) return null;
  const status = replica.status();
  if (!status.readReady) return null;
  const { membership, membershipIndex, commit } = status;
  const isResponsive = (id: ReplicaId, lastResponseMs: number | null) =>
    replica.quiescent ? replica.isQuiescentWith(id) : lastResponseMs !== null &&
      nowMs - lastResponseMs < electionTimeoutMs * UNRESPONSIVE_TIMEOUTS;
  const caughtUp = status.progress.filter(({ id, match, state, lastHeardMs: lastContactMs }) =>
    id !== status.id && state === "replicate" && isResponsive(id, lastContactMs) &&
    match + MAX_LAG_ENTRIES >= status.last.index
  ).map(({ id }) => id);
  const leaderView: LeaderView = {
    voters: membership.voters,
    outgoing: membership.outgoing,
    learners: [...membership.learners, ...membership.learnersNext],
    committed: membershipIndex <= commit,
    caughtUp,
  };
  return { leaderView, status };
}

/**
 * Returns the stable membership in a leader's status, or null during a membership change. The
 * initial membership is not stored in a log entry, and neither is a membership that comes from a
 * snapshot. In these two cases the returned index is the one before the start of the log. It is at
 * least 1, because entry 1 is always the first leader's raise of the level or its no-op.
 *
 * The managers store each higher index, so it follows the start of the log only up to
 * `membershipSince`. No earlier leader can have reported a higher index than that.
 */
export function stableMembershipOf(status: RaftStatus): StableMembership | null {
  const { membership, membershipIndex, membershipSince, commit, firstIndex } = status;
  if (membershipIndex > commit || membership.outgoing.length > 0) return null;
  const baseIndex = Math.max(1, Math.min(firstIndex - 1, membershipSince));
  return { index: membershipIndex || baseIndex, voters: membership.voters };
}
